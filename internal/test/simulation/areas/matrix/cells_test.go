package matrix

import (
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/known"
)

func namesOf(cells []Cell) (names []string) {
	for _, c := range cells {
		names = append(names, c.Name())
	}
	return names
}

func TestKnownFailuresNameCells(t *testing.T) {
	failures, err := known.Load()
	if err != nil {
		t.Fatal(err)
	}
	names := namesOf(Cells(failures))
	for entry := range failures {
		if name, isCell := strings.CutPrefix(entry, KnownPrefix); isCell && !slices.Contains(names, name) {
			t.Errorf("%s lists %s, which is no cell of the matrix", known.File, entry)
		}
	}
}

func TestTablesNameCellsAndSettings(t *testing.T) {
	names := namesOf(Cells(nil))
	for _, r := range refusals {
		for _, s := range r.settings {
			if !slices.Contains(names, r.operation+"/"+s) || r.message == "" || r.reason == "" {
				t.Errorf("the refusal of %s/%s needs a real cell, a message and a reason", r.operation, s)
			}
		}
	}
	for _, c := range combinations {
		if _, err := newProject(c.without); err != nil {
			t.Errorf("combination %s: %v", c.name, err)
		}
	}
}

func TestCombinationLeavesOutSettingsThatCannotPassAlone(t *testing.T) {
	cells, err := Select(Cells(known.List{"matrix/preview/sidecar": {}}), []string{"deploy/all", "preview/all"})
	if err != nil {
		t.Fatal(err)
	}
	has := func(c Cell, name string) bool {
		return slices.Contains(strings.Split(c.Story.Steps[1].Args.Get("settings"), ","), name)
	}
	for name, want := range map[string]bool{"sidecar": false, "host-path": false, "ha": true} {
		if !has(cells[0], name) || has(cells[1], name) != want {
			t.Errorf("deploy/all has %s: %t; preview/all has it: %t, want %t", name, has(cells[0], name), has(cells[1], name), want)
		}
	}
}

func TestSelect(t *testing.T) {
	all := Cells(nil)
	for patterns, want := range map[string]int{
		"":                         len(all),
		"drain/ha matrix/drain/ha": 1,
		"ha":                       len(operations),
		"drain":                    len(settings) + len(combinations),
		"preview*/git run/ha":      4,
		"drain/ha drain/typo":      0,
		"[":                        0,
	} {
		cells, err := Select(all, strings.Fields(patterns))
		if len(cells) != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %d cells and the error %v, want %d cells", patterns, len(cells), err, want)
		}
	}
}

func TestSampleHasEachOperationAndSetting(t *testing.T) {
	all := Cells(nil)
	sample := Sample(all, 1)
	if !slices.Equal(sample, Sample(all, 1)) || slices.Equal(sample, Sample(all, 2)) {
		t.Error("the seed does not determine the sample")
	}
	cells, err := Select(all, sample)
	if err != nil {
		t.Fatal(err)
	}
	operationNames, settingNames := axes(cells)
	if len(operationNames) != len(operations) || len(settingNames) != len(settings)+len(combinations) {
		t.Errorf("the sample has only %q and %q", operationNames, settingNames)
	}
}
