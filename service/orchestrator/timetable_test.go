package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// TestSyntaxByLabel checks that the same cron expression can have a different meaning in swarm-cronjob's
// label than in shoal's own schedule label.
func TestSyntaxByLabel(t *testing.T) {
	after := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC) // a Monday
	job := swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	for _, tt := range []struct{ schedule, addon, own string }{
		{"0 3 */2 * 1", "2026-01-07", "2026-01-19"},
		{"*/90 3 * * *", "2026-01-06", "refused"},
	} {
		for i, labels := range []map[string]string{
			{"swarm.cronjob.enable": "true", "swarm.cronjob.schedule": tt.schedule}, {"shoal.schedule": tt.schedule},
		} {
			got := "refused"
			if s, err := readJobSchedule(&swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: labels}, Mode: job}); err == nil {
				got = s.Next(after).Format(time.DateOnly)
			}
			if want := []string{tt.addon, tt.own}[i]; got != want {
				t.Errorf("%v: %s, want %s", labels, got, want)
			}
		}
	}
}
