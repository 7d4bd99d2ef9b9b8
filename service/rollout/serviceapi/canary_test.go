package serviceapi

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestJudge(t *testing.T) {
	one := 1.0
	for _, c := range []struct {
		name   string
		limits api.CanaryLimits
		saw    api.CanaryMetrics
		age    time.Duration
		want   canaryVerdict
		why    string
	}{
		{"no limit", api.CanaryLimits{}, api.CanaryMetrics{Requests: 100, Failed: 100}, time.Hour, keepCanary, ""},
		{"errors", api.CanaryLimits{Errors: &one}, api.CanaryMetrics{Requests: 100, Failed: 2}, time.Second, endCanary, "2 of 100 requests failed"},
		{"few errors", api.CanaryLimits{Errors: &one}, api.CanaryMetrics{Requests: 100, Failed: 1}, time.Second, keepCanary, ""},
		{"errors of too few requests", api.CanaryLimits{Errors: &one}, api.CanaryMetrics{Requests: 5, Failed: 5}, time.Second, keepCanary, ""},
		{"slow", api.CanaryLimits{Latency: time.Second}, api.CanaryMetrics{Requests: 100, Slow: 6}, time.Second, endCanary, "6 of 100 requests took longer than 1s"},
		{"its time has come", api.CanaryLimits{Errors: &one, For: time.Minute}, api.CanaryMetrics{Requests: 100}, time.Minute, promoteCanary, "100 requests"},
		{"not yet", api.CanaryLimits{Errors: &one, For: time.Minute}, api.CanaryMetrics{Requests: 100}, 59 * time.Second, keepCanary, ""},
		{"nobody has used it", api.CanaryLimits{Errors: &one, For: time.Minute}, api.CanaryMetrics{}, time.Hour, keepCanary, ""},
		{"by time alone", api.CanaryLimits{For: time.Minute}, api.CanaryMetrics{}, time.Hour, promoteCanary, ""},
	} {
		if got, why := evaluateCanary(c.limits, c.saw, c.age); got != c.want || !strings.Contains(why, c.why) {
			t.Errorf("%s: %v, %q, want %v, %q", c.name, got, why, c.want, c.why)
		}
	}
}

// TestTrial checks that a canary is evaluated only on the requests since its metrics were first read, even
// after a reverse proxy has restarted.
func TestTrial(t *testing.T) {
	var x Trial
	x.since(map[string]api.CanaryMetrics{"a": {Requests: 100, Failed: 50}})
	got := x.since(map[string]api.CanaryMetrics{"a": {Requests: 110, Failed: 51}, "b": {Requests: 7}})
	if want := (api.CanaryMetrics{Requests: 17, Failed: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	if got := x.since(map[string]api.CanaryMetrics{"a": {Requests: 3, Failed: 1}}); got != (api.CanaryMetrics{Requests: 3, Failed: 1}) {
		t.Errorf("after a restart: %+v", got)
	}
}
