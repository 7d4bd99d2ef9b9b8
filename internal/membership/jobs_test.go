package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// TestFailedJobRestartsAlone checks that when one of the leader's background jobs fails, only that job is
// restarted, and the manager remains the leader.
func TestFailedJobRestartsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		m := &Manager{cfg: ManagerConfig{Log: zap.New(core)}}
		var steadyRuns, finishedRuns int
		var contexts []context.Context
		steady := func(ctx context.Context) error {
			steadyRuns++
			<-ctx.Done()
			return ctx.Err()
		}
		finished := func(context.Context) error {
			finishedRuns++
			return nil
		}
		failing := func(ctx context.Context) error {
			contexts = append(contexts, ctx)
			switch len(contexts) {
			case 9:
				time.Sleep(time.Minute)
			case 10:
				<-ctx.Done()
			}
			return errors.New("disk full")
		}
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error)
		go func() {
			jobs := []reconcile.Job{{Name: "steady", Run: steady}, {Name: "finished", Run: finished}, {Name: "failing", Run: failing}}
			served <- m.Serve(ctx, jobs...)
		}()
		time.Sleep(time.Hour)
		if !m.Leading() {
			t.Error("the manager does not lead any more")
		}
		synctest.Wait()
		if contexts[0].Err() == nil {
			t.Error("the context of a failed run goes on")
		}
		cancel()
		if err := <-served; err != nil || m.Leading() {
			t.Errorf("after the leadership: error %v, leading %v", err, m.Leading())
		}
		if steadyRuns != 1 || finishedRuns != 1 {
			t.Errorf("the other jobs ran %d and %d times, want once each", steadyRuns, finishedRuns)
		}
		if want := map[string]uint64{"steady": 0, "finished": 0, "failing": 9}; !maps.Equal(m.JobFailures(), want) {
			t.Errorf("counted the failures %v, want %v", m.JobFailures(), want)
		}
		var waits []int64
		for _, entry := range logs.All() {
			fields := entry.ContextMap()
			if fields["job"] != "failing" || fields["error"] != "disk full" {
				t.Errorf("logged %v", fields)
			}
			waits = append(waits, fields["backoff"].(time.Duration).Milliseconds())
		}
		if want := []int64{100, 200, 400, 800, 1600, 3200, 5000, 5000, 100}; !slices.Equal(waits, want) {
			t.Errorf("backoff in ms: %v, want %v", waits, want)
		}
	})
}
