package alert

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestScheduledVerificationAlertsForEachFailedStack(t *testing.T) {
	status := &api.VerificationStatus{Every: time.Hour, Stacks: []api.StackVerification{
		{Stack: "blog", Result: api.VerifyPartial},
		{Stack: "shop", Result: api.VerifyFailed, Problems: []string{"damaged"}},
		{Stack: "wiki", Result: api.VerifyUnhealthy, Problems: []string{"db exits"}},
	}}
	var got []string
	for _, c := range verificationConditions(api.FullBackupStatus{Target: "/mnt", Verification: status}) {
		got = append(got, c.Kind+": "+c.Reason)
	}
	if diff := cmp.Diff([]string{"backup-verify: damaged; db exits"}, got); diff != "" {
		t.Errorf("alerts (-want +got):\n%s", diff)
	}
}
