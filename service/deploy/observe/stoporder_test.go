package observe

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
	leader := fakeCluster{tasks: `[
		{"ServiceID": "worker", "NodeID": "n", "Status": {"State": "running"}},
		{"ServiceID": "db", "NodeID": "n", "Status": {"State": "running"}, "Spec": {"ContainerSpec": {"StopGracePeriod": 30000000000}}}]`}
	var services []api.StackObject
	for _, name := range []string{"db", "pooler", "worker"} {
		services = append(services, api.StackObject{Name: name, ID: name})
	}
	for timeout, want := range map[time.Duration]time.Duration{35 * time.Second: 0, time.Minute: 20 * time.Second, time.Hour: 80 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			var order []string
			wait := func(context.Context) error {
				time.Sleep(100 * time.Millisecond)
				return nil
			}
			stops := Stops{Services: leader, Down: func(context.Context) map[string]bool { return nil }, Wait: wait}
			after := map[string][]api.Dependency{"worker": {{Service: "db"}}}
			err := stops.InOrder(ctx, services, after, func(stage []api.StackObject) error {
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
