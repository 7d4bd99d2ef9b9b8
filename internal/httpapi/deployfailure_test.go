package httpapi

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/service/deploy"
)

// setTaskStates changes the state of a service's tasks that have another state, as a report of their node would.
func (s shop) setTaskStates(key string, from, to swarm.TaskState) {
	id := s.service(key).ID
	s.must(s.node.store.Update(s.t.Context(), func(tx *store.Tx) (err error) {
		for _, t := range slices.Collect(tx.Tasks.By(store.ByService, id)) {
			if t.Status.State == from {
				t = api.Clone(t)
				t.Status.State = to
				err = errors.Join(err, tx.Put(t))
			}
		}
		return err
	}))
}

func TestNextDeploymentWaitsForAMigration(t *testing.T) {
	for name, end := range map[string]func(s shop, result <-chan error){
		"the migration completes": func(s shop, result <-chan error) {
			s.setTaskStates("migrate", swarm.TaskStateRunning, swarm.TaskStateComplete)
			s.awaitImage("migrate", "app:3")
			s.addJobTask(swarm.TaskStateComplete)
			s.must(<-result)
			s.wantImages("api=app:3 migrate=app:3 web=app:3")
		},
		"a user cancels": func(s shop, result <-chan error) {
			_, err := s.deployer.Cancel(s.t.Context(), "shop", deploy.Options{})
			s.must(err)
			<-result
			s.wantImages("api=app:1 migrate=app:1 web=app:1")
		},
		"a user rolls back": func(s shop, result <-chan error) {
			s.must(s.deployer.Rollback(s.t.Context(), "shop", 0, deploy.Options{}))
			<-result
			s.wantImages("api=app:1 migrate=app:1 web=app:1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.succeed(1, wholeStack)
			superseded := s.begin(2, wholeStack)
			s.addJobTask(swarm.TaskStateRunning)
			var waits atomic.Bool
			result := make(chan error, 1)
			go func() {
				result <- s.deploy(migratingApp(3), wholeStack, func(e deploy.Event) {
					if strings.Contains(e.String(), "running migration of shop_migrate") {
						waits.Store(true)
					}
				})
			}()
			eventually(t, waits.Load)
			if err := superseded(); api.ReasonOf(err).Code != api.ReasonSuperseded {
				t.Errorf("the earlier deployment has ended with %v", err)
			}
			s.wantImages("api=app:2 migrate=app:2 web=app:1")
			end(s, result)
		})
	}
}

func TestRevertAfterASuccessNeedsEvidence(t *testing.T) {
	for name, slots := range map[string]struct{ before, after []int }{
		"two replicas crash once":        {nil, []int{1, 2}},
		"the service has crashed before": {[]int{1}, []int{1, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.succeed(1, wholeStack)
			s.crash("api", slots.before...)
			s.succeed(2, wholeStack)
			s.crash("api", slots.after...)
			// The deployment fails only once, so this shows that the earlier crashes have not counted.
			wantRollout(t, s.crashLater("web"), api.ReleaseFailed, "service shop_web: its new tasks have crashed twice")
		})
	}
}
