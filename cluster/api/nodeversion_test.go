package api

import "testing"

func TestShoalVersion(t *testing.T) {
	for name, test := range map[string]struct {
		features []Feature
		want     string
	}{
		"reported":                  {append(Features(), VersionFeature("1.2.3")), "1.2.3"},
		"release 0.3.0":             {[]Feature{FeatureLabels, FeatureUnderlay}, "0.3.0"},
		"joined, but not connected": {Features(), ""},
		"no features":               {nil, ""},
	} {
		if got := (&Node{Features: test.features}).ShoalVersion(); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
