package httpapi

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"shoal/cluster/access"
	"shoal/cluster/api"
	"shoal/cluster/endpoint"
	"shoal/service/stacks/deployapi"
)

// submit starts to deploy a file, and returns when the cluster has stored the deployment.
func (s *ledShop) submit(file string) (result func() error) {
	s.t.Helper()
	before := s.last()
	ended := make(chan error, 1)
	go func() { ended <- s.deploy(file, wholeStack, nil) }()
	eventually(s.t, func() bool { return s.last() != nil && (before == nil || s.last().ID != before.ID) })
	return func() error { return <-ended }
}

func TestRollbackDuringADeployment(t *testing.T) {
	s := newLedShop(t)
	s.succeed(1, wholeStack)
	s.succeed(2, wholeStack)
	wantTarget := func(when string, want uint64) {
		t.Helper()
		plan, err := s.deployer.Cluster.PlanStackRollback(t.Context(), "shop", endpoint.StackRollbackParams{To: "0"})
		if err != nil || plan.To.Number != want {
			t.Errorf("%s, the target is release %d, want %d: %v", when, plan.To.Number, want, err)
		}
	}
	open := func(d api.Deployment) {
		d.Result = api.ReleaseDeploying
		_, err := s.deployer.Cluster.RecordRelease(t.Context(), "shop", d)
		s.must(err)
	}
	s.stopLeader()
	result := s.submit(migratingApp(2))
	wantTarget("after the submission", 2)
	s.startLeader()
	s.must(result())
	wantTarget("after the success", 1)
	open(api.Deployment{ID: "a"})
	wantTarget("before the first write", 2)
	open(api.Deployment{ID: "a" + api.RevertSuffix, RollbackTo: 2})
	wantTarget("during a revert", 2)
	open(api.Deployment{ID: "b", RollbackTo: 1})
	wantTarget("during a rollback", 1)
}

// holdLeaderAt restarts the leader. Its nth request for a rollback waits until the deployment is superseded.
func (s *ledShop) holdLeaderAt(n int32) (isHeld func() bool) {
	s.stopLeader()
	var requests atomic.Int32
	holding := func(c access.Caller) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/rollback") && requests.Add(1) == n {
				<-r.Context().Done()
				return
			}
			OnBehalf(s.handler, c).ServeHTTP(w, r)
		})
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = deployapi.Run(ctx, s.node.control, holding) })
	s.stopLeader = func() {
		cancel()
		running.Wait()
	}
	return func() bool { return requests.Load() >= n }
}

func TestRevertSkipsAReleaseWhoseRevertWasSuperseded(t *testing.T) {
	for name, request := range map[string]int32{"before its plan": 1, "before its first write": 2, "after its first write": 3} {
		t.Run(name, func(t *testing.T) {
			s := newLedShop(t)
			s.succeed(1, wholeStack)
			isHeld := s.holdLeaderAt(request)
			superseded := s.begin(2, wholeStack)
			s.failJob()
			eventually(t, isHeld)
			result := s.begin(3, wholeStack)
			if err := superseded(); api.ReasonOf(err).Code != api.ReasonSuperseded {
				t.Errorf("the earlier deployment has ended with %v", err)
			}
			s.failJob()
			wantRollout(t, result(), api.ReleaseFailed, "rolled back to release 1")
			s.wantImages("api=app:1 migrate=app:1 web=app:1")
		})
	}
}
