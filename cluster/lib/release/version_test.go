package release_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

func TestCompare(t *testing.T) {
	var ordered []release.Version
	for _, text := range []string{"b284747", "51ccca4", "fffd74c2", "0.4.0", "v0.4.1", "0.10.0+local", "1.0.0"} {
		version, err := release.ParseVersion(text)
		check(t, err)
		ordered = append(ordered, version)
	}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := a.Compare(b); got != cmp.Compare(i, j) {
				t.Errorf("%s compared with %s: %d", a, b, got)
			}
		}
	}
	for _, text := range []string{"", "dev", "abc1234", "fffd74c-dirty", "1.2", "1.2.3.4", "1.02.3", "1.-2.3", "1.2.3-rc1"} {
		_, err := release.ParseVersion(text)
		wantError(t, err, "not a release number")
	}
}

func TestChangelogHasThisVersion(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	check(t, err)
	row := fmt.Sprintf(`(?m)^\| %s \|.*\| %d \|$`, regexp.QuoteMeta(release.Number), release.DataFormat)
	if !regexp.MustCompile(row).Match(changelog) || !strings.Contains(string(changelog), "\n## "+release.Number+"\n") {
		t.Errorf("CHANGELOG.md needs a section for %s, and a row with data format %d", release.Number, release.DataFormat)
	}
}

func TestOldestPeerHasTheOldestClusterVersion(t *testing.T) {
	if want := api.OldestVersion.String() + ".0"; release.OldestPeer != want || !strings.Contains(api.TooOld, want) {
		t.Errorf("OldestPeer and api.TooOld must name %s", want)
	}
}
