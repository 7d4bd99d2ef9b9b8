package api

import "testing"

func TestShoalVersion(t *testing.T) {
	for name, test := range map[string]struct {
		features []Feature
		want     string
	}{
		"reported":                  {append(Features(), VersionFeature("1.2.3")), "1.2.3"},
		"joined, but not connected": {Features(), ""},
		"no features":               {nil, ""},
	} {
		if got := (&Node{Features: test.features}).ShoalVersion(); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestVersionOf(t *testing.T) {
	for _, version := range []ClusterVersion{OldestVersion, CurrentVersion, NewClusterVersion(0, 10), NewClusterVersion(2, 1)} {
		if got := VersionOf(FeaturesOf(version)); got != version {
			t.Errorf("a node of %s counts as %s", version, got)
		}
	}
	if got := VersionOf([]Feature{"labels", "underlay"}); got >= OldestVersion {
		t.Errorf("a node that reports no version counts as %s", got)
	}
}
