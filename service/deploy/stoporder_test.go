package deploy

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The worker never exits, and the database needs 30 s.
func TestStopOrderLeavesTimeBeforeTheDeadline(t *testing.T) {
	leader := cannedLeader{"/nodes": "[]", "/tasks": `[
		{"ServiceID": "worker", "NodeID": "n", "Status": {"State": "running"}},
		{"ServiceID": "db", "NodeID": "n", "Status": {"State": "running"}, "Spec": {"ContainerSpec": {"StopGracePeriod": 30000000000}}}]`}
	var services []Object
	for _, name := range []string{"db", "pooler", "worker"} {
		services = append(services, Object{api.KindService, name, name})
	}
	for timeout, want := range map[time.Duration]time.Duration{35 * time.Second: 0, time.Minute: 20 * time.Second, time.Hour: 80 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			var order []string
			err := leader.planner(t).stopInOrder(ctx, services, map[string][]api.Dependency{"worker": {{Service: "db"}}}, func(stage []Object) error {
				for _, s := range stage {
					order = append(order, s.Name)
				}
				return nil
			})
			waited := time.Since(began).Truncate(time.Second)
			if err != nil || waited != want || !slices.Equal(order, []string{"worker", "db", "pooler"}) {
				t.Errorf("with a timeout of %s: stopped %v in %s, want %s: %v", timeout, order, waited, want, err)
			}
		})
	}
}
