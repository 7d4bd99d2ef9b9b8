package gitapi

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRetriesAfterAnOutageEnd(t *testing.T) {
	began := time.Now()
	last := outcome(api.GitDeployment{}, api.GitResult{ExitCode: 1}, began)
	if isRetryDue(&last, Every, began.Add(time.Hour)) {
		t.Error("a commit with a fault of its own is tried again")
	}
	outage := api.GitResult{ExitCode: 1, IsOutage: true}
	last = outcome(last, outage, began)
	for now := began; now.Sub(began) < 24*time.Hour; now = now.Add(Every) {
		if isRetryDue(&last, Every, now) {
			last = outcome(last, outage, now)
		}
	}
	if took := last.EndedAt.Sub(began); last.Outages != 10 || took != 151*time.Minute {
		t.Errorf("got %d attempts in %s", last.Outages, took)
	}
}
