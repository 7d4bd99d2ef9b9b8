package api

import (
	"slices"
	"strings"
	"testing"
)

func TestNewerValues(t *testing.T) {
	for _, c := range []struct {
		find            func(map[string]string) []NewerValue
		label, portable string // portable is "" if older daemons read the value
	}{
		{NewerServiceValues, "shoal.idle=7d", "168h"},
		{NewerServiceValues, "shoal.idle=168h", ""},
		{NewerServiceValues, "shoal.revision=7d", ""},
		{NewerServiceValues, "shoal.stay=1", ""},
		{NewerServiceValues, "shoal.schedule=@every 1d", "@every 24h"},
		{NewerServiceValues, "shoal.schedule=0 3 * * wed", ""},
		{NewerServiceValues, "shoal.http.sticky=off", "false"},
		{NewerServiceValues, "shoal.http.sticky=session", ""},
		{NewerServiceValues, "shoal.http.tls=off", ""},
		{NewerVolumeValues, "shoal.trash=7d", ""},
		{NewerVolumeValues, "shoal.trash=1d12h", "36h"},
		{NewerVolumeValues, "shoal.pause= no", "false"},
		{NewerNodeValues, "shoal.stay=1", "true"},
		{NewerNodeValues, "shoal.stay=always", ""},
		{NewerClusterValues, "shoal.backup-every=1w", "168h"},
	} {
		label, value, _ := strings.Cut(c.label, "=")
		var want []NewerValue
		if c.portable != "" {
			want = []NewerValue{{Label: label, Value: value, Portable: c.portable}}
		}
		if got := c.find(map[string]string{label: value}); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", c.label, got, want)
		}
	}
}

// TestNewerValuesKeepTasksFromOlderNodes checks every setting that is a duration or a boolean.
func TestNewerValuesKeepTasksFromOlderNodes(t *testing.T) {
	older := slices.DeleteFunc(Features(), func(f Feature) bool { return f == FeatureValueSyntax })
	for _, s := range KnownSettings {
		labels := map[string]string{}
		switch {
		case strings.HasPrefix(s.Value, "a duration"):
			labels[s.Label] = "0.01d"
		case s.Value == "true or false":
			labels[s.Label] = "yes"
		default:
			continue
		}
		if _, err := ReadSettings(labels); err != nil {
			t.Error(err)
		}
		if UnknownLabel(labels, older) == nil || UnknownLabel(labels, Features()) != nil {
			t.Errorf("%v must need FeatureValueSyntax, and nothing else", labels)
		}
	}
}
