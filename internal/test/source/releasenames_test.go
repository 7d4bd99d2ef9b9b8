package source

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// releaseName matches the number of a release of shoal, but not an IP address or a fraction.
var releaseName = regexp.MustCompile(`(^|[^\d.])0\.[1-9]\.0($|[^\d.]|\.($|\D))|(?i)(release|cluster version|shoal) 0\.[1-9]\b`)

// mayNameReleases lists the packages that know the earlier releases.
var mayNameReleases = []string{"service/migration/", "cluster/lib/release/"}

// TestOnlyTheMigrationNamesReleases keeps the history in one place. Other code reads only today's data, and names the
// constant of a cluster version where nodes of the last release differ.
func TestOnlyTheMigrationNamesReleases(t *testing.T) {
	t.Chdir(repositoryTop)
	_, files := parseProduct(t)
	for file := range files {
		if slices.ContainsFunc(mayNameReleases, func(dir string) bool { return strings.HasPrefix(file, dir) }) {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(text), "\n") {
			if strings.Contains(line, "0.") && releaseName.MatchString(line) {
				t.Errorf("%s:%d names a release: %s", file, i+1, strings.TrimSpace(line))
			}
		}
	}
}
