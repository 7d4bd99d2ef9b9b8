package httpapi

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/records/deployments"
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
			s.must(s.deployer.Cancel(s.t.Context(), "shop", deploy.Options{}))
			if err := <-result; api.ReasonOf(err).Code != api.ReasonCanceled {
				s.t.Errorf("the waiting deployment has ended with %v", err)
			}
			s.wantImages("api=app:1 migrate=app:1 web=app:1")
		},
		"a user rolls back": func(s shop, result <-chan error) {
			s.must(s.deployer.Rollback(s.t.Context(), "shop", 0, deploy.Options{}))
			if err := <-result; api.ReasonOf(err).Code != api.ReasonSuperseded {
				s.t.Errorf("the waiting deployment has ended with %v", err)
			}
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
				result <- s.deploy(migratingApp(3), wholeStack, func(e events.Event) {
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

func TestRevertUndoesOnlyTheVariablesOfItsCommand(t *testing.T) {
	u := newEnvUser(t)
	u.write("shop/compose.yaml", strings.Replace(envProject, "depends_on: [db]", "", 1)) // A dependency without tasks excuses crashes.
	crashWeb := func() {
		web, _ := u.store.View().Services.One(store.ByName, "shop_web")
		status := swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: time.Now(), ContainerStatus: &swarm.ContainerStatus{}}
		for range 2 {
			task := &api.Task{Meta: api.Meta{ID: api.NewID()}, ServiceID: web.ID, Revision: web.Revision, Slot: 1, Status: status}
			task.DesiredState = swarm.TaskStateShutdown
			if err := u.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(task) }); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, func() bool { return deployments.Last(u.store.View(), "shop").Status.ReturnedTo != 0 })
		u.hasEnv("shop_web", "MODE=slow", "URL=db://first-host/shop")
	}
	u.run("shop", "up --pull never", 0)
	u.run("shop", "env set --no-deploy URL=db://second-host", 0)
	u.run("shop", "env set MODE=broken", 0)
	crashWeb()
	u.run("shop", "env ls --reveal", 0, "second-host", "pending", "!broken")
	u.run("shop", "up --pull never", 0)
	crashWeb()
	u.run("shop", "env ls --reveal", 0, "second-host", "pending")
}

func TestRollbackWithDataKeepsTheWritesAfterAnEarlierRevert(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	wantData := func(release uint64) {
		t.Helper()
		plan, err := s.deployer.Cluster.PlanStackRollback(t.Context(), "shop", endpoint.StackRollbackParams{WithData: true})
		if err != nil || plan.DataRelease != release {
			t.Errorf("the data is from release %d, want %d: %v", plan.DataRelease, release, err)
		}
	}
	s.succeed(1, wholeStack)
	s.succeed(2, wholeStack)
	wantRollout(t, s.crashLater("api"), api.ReleaseFailed, "job shop_migrate was not rolled back")
	wantData(1)
	s.succeed(4, wholeStack)
	wantData(3)
}
