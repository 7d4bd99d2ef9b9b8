package comparecompose

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestManualListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/up.md")
	must(t, err)
	var rows, rules []string
	for _, row := range regexp.MustCompile(`(?m)^\| \*\*(.+?)\*\* \|`).FindAllStringSubmatch(string(page), -1) {
		rows = append(rows, row[1])
	}
	for _, d := range differences {
		rules = append(rules, d.name)
	}
	if !slices.Equal(rows, rules) {
		t.Errorf("the manual has the rows %q, and the comparison has the rules %q", rows, rules)
	}
	module, err := os.ReadFile("tool/go.mod")
	must(t, err)
	if !strings.Contains(string(module), "/compose/v5 "+composeVersion) || !strings.Contains(string(page), composeVersion) {
		t.Errorf("tool/go.mod and the manual must both name Docker Compose %s", composeVersion)
	}
}

func TestFixedRecordingsAreUpToDate(t *testing.T) {
	for _, seed := range fixedSeeds {
		if _, err := readRecording(os.DirFS("testdata"), generate(seed)); err != nil {
			t.Errorf("%v: run make compare-compose UPDATE=1", err)
		}
	}
}
