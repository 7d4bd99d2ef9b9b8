package httpapi

import (
	"testing"

	"shoal/cluster/api"
	"shoal/cluster/endpoint"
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
