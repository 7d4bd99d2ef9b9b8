package httpapi

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// shop deploys a stack of that name to the real handlers. The tasks of its services run immediately.
type shop struct {
	*harness
	deployer deploy.Deployer
}

func newShop(t *testing.T) shop {
	h, recorder := recordWrites(t)
	s := shop{harness: h, deployer: deploy.Deployer{Cluster: client.NewUnix(recorder.socket)}}
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error {
		node := api.Clone(slices.Collect(tx.Nodes.All())[0])
		node.Features = api.Features()
		return tx.Put(node)
	}))
	return s
}

// deploy deploys a Compose file. onEvent may be nil.
func (s shop) deploy(file string, options deploy.Options, onEvent func(events.Event)) error {
	s.t.Helper()
	project, err := compose.Load(s.t.Context(), compose.Input{Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: s.t.TempDir()})
	s.must(err)
	stack, err := project.Stack("shop")
	s.must(err)
	for i := range stack.Services {
		spec := &stack.Services[i].Spec
		if api.Job(spec.Mode) {
			continue
		}
		spec.RollbackConfig = &swarm.UpdateConfig{Parallelism: 1, Monitor: time.Millisecond}
		update := *spec.RollbackConfig
		if spec.UpdateConfig != nil {
			update.FailureAction = spec.UpdateConfig.FailureAction
		}
		spec.UpdateConfig = &update
	}
	options.ResolveImage = planner.ResolveNever
	s.deployer.OnEvent = onEvent
	return s.deployer.Deploy(s.t.Context(), stack, options)
}

func (s shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s shop) service(key string) *api.Service {
	found, _ := s.node.store.View().Services.One(store.ByName, "shop_"+key)
	return found
}

// edit changes a stored service, as the orchestrator does.
func (s shop) edit(key string, change func(*api.Service)) {
	s.must(s.node.store.Update(s.t.Context(), func(tx *store.Tx) error {
		stored, _ := tx.Services.One(store.ByName, "shop_"+key)
		next := api.Clone(stored)
		change(next)
		return tx.Put(next)
	}))
}

// rollBack returns a service to its previous spec, as the orchestrator does after a failure.
func (s shop) rollBack(key string, why api.ReasonCode) {
	s.edit(key, func(n *api.Service) {
		tried := n.Spec
		n.Spec, n.Previous, n.Revision, n.PreviousRevision, n.Hold = *n.Previous, &tried, n.PreviousRevision, n.Revision, nil
		rollouttest.SetStatus(n, &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted, StartedAt: new(time.Now())}, &api.Reason{Code: why})
	})
}

// wantImages checks the images of all services, in the order of their names.
func (s shop) wantImages(want string) {
	s.t.Helper()
	var got []string
	for service := range s.node.store.View().Services.All() {
		got = append(got, strings.TrimPrefix(service.Spec.Name, "shop_")+"="+service.Spec.TaskTemplate.ContainerSpec.Image)
	}
	slices.Sort(got)
	if text := strings.Join(got, " "); text != want {
		s.t.Errorf("the services are %q, want %q", text, want)
	}
}

func (s shop) history() []api.Release {
	releases, err := s.deployer.Cluster.Releases(s.t.Context(), "shop")
	s.must(err)
	return releases
}

// once returns an event handler that calls do at the first event of a type.
func once(kind api.DeploymentEventType, do func()) func(events.Event) {
	done := false
	return func(e events.Event) {
		if events.EntryOf(e).Type == kind && !done {
			done = true
			do()
		}
	}
}

func appVersion(n int) string { return fmt.Sprintf("services: {web: {image: 'app:%d'}}", n) }

func TestLaterDeploymentWins(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for several deployments")
	}
	t.Parallel()
	for name, c := range map[string]struct {
		later func(s shop) error
		want  string
	}{
		"nothing to change": {func(s shop) error { return s.deploy(appVersion(2), deploy.Options{}, nil) }, "web=app:2"},
		"another version":   {func(s shop) error { return s.deploy(appVersion(4), deploy.Options{}, nil) }, "web=app:4"},
		"rollback":          {func(s shop) error { return s.deployer.Rollback(s.t.Context(), "shop", 1, deploy.Options{}) }, "web=app:1"},
		"removal":           {func(s shop) error { return s.deployer.Remove(s.t.Context(), "shop", deploy.Removal{}) }, ""},
	} {
		for _, while := range []string{"building", "writing", "waiting"} {
			t.Run(name+" while "+while, func(t *testing.T) {
				s := newShop(t)
				s.must(s.deploy(appVersion(1), deploy.Options{}, nil))
				s.must(s.deploy(appVersion(2), deploy.Options{}, nil))
				laterEnded := make(chan struct{})
				later := func() {
					defer close(laterEnded)
					s.must(c.later(s))
				}
				var options deploy.Options
				switch while {
				case "building":
					options.Number = s.deployer.Announce(t.Context(), "shop")
					later()
				case "writing":
					s.runner.interruptAt(updatesService, later)
				default:
					s.runner.interruptAt(beginsToWait, later)
				}
				// The client of the earlier deployment gets its result after the later deployment has ended.
				onEvent := once(api.EventWriting, func() { <-laterEnded })
				if err := s.deploy(appVersion(3), options, onEvent); !errdefs.IsConflict(err) {
					t.Fatalf("the earlier deployment ended with %v", err)
				}
				<-laterEnded // A client whose deployment was removed at once has got no event to wait in.
				s.wantImages(c.want)
				if c.want == "" {
					return
				}
				if releases := s.history(); releases[0].Result != api.ReleaseSucceeded {
					t.Errorf("history: %+v", releases)
				}
				// A script that rolls back after the error must not undo the winner.
				s.must(s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{}))
				s.wantImages(c.want)
			})
		}
	}
}

func TestRefusedDeploymentStopsNoOther(t *testing.T) {
	s := newShop(t)
	s.must(s.deploy(appVersion(1), deploy.Options{}, nil))
	wait := s.runner.interruptAt(updatesService, func() {
		if s.deploy("services: {web: {image: 'app:3', deploy: {mode: global}}}", deploy.Options{}, nil) == nil {
			t.Error("a change of the mode was accepted")
		}
		if s.deployer.Rollback(t.Context(), "shop", 7, deploy.Options{}) == nil {
			t.Error("a rollback to a missing release was accepted")
		}
		_, err := s.deployer.PlanRollback(t.Context(), "shop", 1, deploy.Options{})
		s.must(err)
	})
	s.must(s.deploy(appVersion(2), deploy.Options{}, nil))
	wait()
	s.wantImages("web=app:2")
	if releases := s.history(); len(releases) != 2 || releases[0].Result != api.ReleaseSucceeded {
		t.Errorf("history: %+v", releases)
	}
}

func TestFailedCommandKeepsOldVersions(t *testing.T) {
	t.Parallel()
	file := func(n int) string {
		return strings.ReplaceAll(`
services:
  a-worker: {image: "app:N", configs: [key]}
  api: {image: "api:N", depends_on: [web]}
  front: {image: "front:N", depends_on: [api]}
  optional: {image: "optional:N", depends_on: {web: {condition: service_started, required: false}}}
  other: {image: "other:N"}
  web: {image: "app:N", deploy: {labels: {shoal.before: migrate}, update_config: {failure_action: pause}}}
configs:
  key: {content: "keyN"}
`, "N", fmt.Sprint(n))
	}
	for _, detach := range []bool{false, true} {
		t.Run(fmt.Sprint("detach=", detach), func(t *testing.T) {
			s := newShop(t)
			succeed := func() {
				s.edit("web", func(n *api.Service) {
					n.Hold = nil
					n.SetRollouts(nil)
				})
			}
			s.must(s.deploy(file(1), deploy.Options{}, once(api.EventProgress, succeed)))
			key := s.service("a-worker").Spec.TaskTemplate.ContainerSpec.Configs[0].ConfigID

			err := s.deploy(file(2), deploy.Options{Detach: detach}, once(api.EventProgress, func() { s.rollBack("web", api.ReasonBeforeFailed) }))
			if failure, ok := errors.AsType[*events.RolloutError](err); !ok || failure.Result != api.ReleaseRolledBack || len(failure.Skipped) != 4 {
				t.Fatalf("the deployment ended with %v", err)
			}
			s.wantImages("a-worker=app:1 api=api:1 front=front:1 optional=optional:1 other=other:2 web=app:1")
			if s.service("a-worker").Spec.TaskTemplate.ContainerSpec.Configs[0].ConfigID != key {
				t.Error("a service that keeps its old version got the new config")
			}
			if last := s.history()[0]; last.Result != api.ReleaseRolledBack || !strings.Contains(last.Problem, "shop_a-worker") {
				t.Errorf("the last release is %+v", last)
			}

			s.must(s.deploy(file(3), deploy.Options{Detach: detach}, once(api.EventProgress, succeed)))
			s.wantImages("a-worker=app:3 api=api:3 front=front:3 optional=optional:3 other=other:3 web=app:3")
		})
	}
}

func TestOldTasksSatisfyNoDependency(t *testing.T) {
	const file = `services: {db: {image: "db:%d"}, web: {image: "app:%[1]d", depends_on: [db]}}`
	s := newShop(t)
	s.must(s.deploy(fmt.Sprintf(file, 1), deploy.Options{}, nil))
	wait := s.runner.interruptAt(beginsToWait, func() { s.rollBack("db", api.ReasonTaskFailed) })
	err := s.deploy(fmt.Sprintf(file, 2), deploy.Options{}, nil)
	wait()
	if failure, ok := errors.AsType[*events.RolloutError](err); !ok || failure.Result != api.ReleaseRolledBack {
		t.Errorf("the deployment ended with %v", err)
	}
	s.wantImages("db=db:1 web=app:1")
}

func TestNewBuildReceiptIsNoUpdate(t *testing.T) {
	const file = `services: {web: {image: "app:%d", deploy: {labels: {` + api.BuildInputsLabel + `: %s}}}}`
	s := newShop(t)
	s.must(s.deploy(fmt.Sprintf(file, 1, "first"), deploy.Options{}, nil))
	s.must(s.deploy(fmt.Sprintf(file, 2, "second"), deploy.Options{}, nil))
	was := s.service("web")
	s.must(s.deploy(fmt.Sprintf(file, 2, "third"), deploy.Options{}, func(e events.Event) {
		if events.EntryOf(e).Type == api.EventWriting {
			t.Errorf("the deployment reports: %s", e)
		}
	}))
	is := s.service("web")
	if is.Spec.Labels[api.BuildInputsLabel] != "third" || is.Revision != was.Revision || is.PreviousRevision != was.PreviousRevision {
		t.Errorf("the service is %+v", is)
	}
	if releases := s.history(); len(releases) != 2 {
		t.Errorf("history: %+v", releases)
	}
	s.must(s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{}))
	s.wantImages("web=app:1")
}

func TestCanaryEndsDuringDeployment(t *testing.T) {
	const file = `
services:
  web: {image: "app:1"}
  next: {image: "app:2", deploy: {labels: {shoal.canary.of: shop_web, shoal.canary: 50%}}}
`
	for _, promote := range []bool{true, false} {
		t.Run(fmt.Sprint("promote=", promote), func(t *testing.T) {
			s := newShop(t)
			wait := s.runner.interruptAt(beginsToWait, func() {
				canary := s.service("next")
				if canary.CanaryBase == nil {
					t.Error("the canary was created before its stable service")
				}
				if promote {
					_, err := s.deployer.Cluster.PromoteCanary(t.Context(), "shop_web", endpoint.PromoteParams{Canary: canary.ID})
					s.must(err)
				}
				s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindService, canary.ID) }))
			})
			err := s.deploy(file, deploy.Options{}, nil)
			wait()
			failure, ok := errors.AsType[*events.RolloutError](err)
			if promote && err != nil || !promote && (!ok || failure.Result != api.ReleaseRolledBack) {
				t.Errorf("the deployment ended with %v", err)
			}
		})
	}
}
