package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// submit starts to deploy a file, and returns when the cluster has stored the deployment.
func (s shop) submit(file string) (result func() error) {
	s.t.Helper()
	before := s.last()
	ended := make(chan error, 1)
	go func() { ended <- s.deploy(file, wholeStack, nil) }()
	eventually(s.t, func() bool { return s.last() != nil && (before == nil || s.last().ID != before.ID) })
	return func() error { return <-ended }
}

func TestRollbackDuringADeployment(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	s.succeed(2, wholeStack)
	wantTarget := func(when string, want uint64) {
		t.Helper()
		plan, err := s.deployer.Cluster.PlanStackRollback(t.Context(), "shop", endpoint.StackRollbackParams{To: "0"})
		if err != nil || plan.To.Number != want {
			t.Errorf("%s, the target is release %d, want %d: %v", when, plan.To.Number, want, err)
		}
	}
	last := func() *api.StoredDeployment { return deployments.Last(s.node.store.View(), "shop") }
	submit := func(body string) {
		if status, _, got := s.call("POST", "/shoal/stacks/shop/deployments", body); status != http.StatusOK {
			t.Fatalf("got %d %s", status, got)
		}
	}
	s.runner.stop()
	wantTarget("before the submission", 1)
	submit(`{"ID": "a", "Stack": {}}`)
	wantTarget("after the submission", 2)
	s.must(releaseapi.Begin(t.Context(), s.node.control, last()))
	wantTarget("before the first write", 2)
	_, err := historytest.End(t.Context(), s.node.control, last(), api.ReleaseEnding{Result: api.ReleaseFailed, RevertTo: 2})
	s.must(err)
	wantTarget("during a revert", 2)
	submit(`{"ID": "b", "RollbackTo": 1}`)
	s.must(releaseapi.Begin(t.Context(), s.node.control, last()))
	wantTarget("during a rollback", 1)
}

// holdLeaderAt makes the leader's nth request for a rollback wait until the deployment is superseded.
func (s shop) holdLeaderAt(n int32) (isHeld func() bool) {
	var requests atomic.Int32
	s.runner.hook.Store(new(func(ctx context.Context, step write) {
		if strings.HasSuffix(step.path, "/rollback") && requests.Add(1) == n {
			<-ctx.Done()
		}
	}))
	return func() bool { return requests.Load() >= n }
}

func TestRevertSkipsAReleaseWhoseRevertWasSuperseded(t *testing.T) {
	for name, request := range map[string]int32{"before its plan": 1, "before its first write": 2, "after its first write": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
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

func (s shop) awaitImage(key, image string) {
	s.t.Helper()
	eventually(s.t, func() bool {
		service := s.service(key)
		return service != nil && service.Spec.TaskTemplate.ContainerSpec.Image == image
	})
}

// crashLater lets a service of a watched deployment crash twice, and returns the deployment's error.
func (s shop) crashLater(key string) error {
	s.t.Helper()
	s.crash(key, 1, 1)
	eventually(s.t, func() bool { return s.last().Status.FailedLater })
	_, err := s.log()
	return err
}

// crash adds a crashed task to a service for each slot in the list.
func (s shop) crash(key string, slots ...int) {
	s.t.Helper()
	crashing := s.service(key)
	for _, slot := range slots {
		s.must(s.node.store.Update(s.t.Context(), func(tx *store.Tx) error {
			return tx.Put(&api.Task{
				Meta: api.Meta{ID: api.NewID()}, ServiceID: crashing.ID, Revision: crashing.Revision, Slot: slot,
				NodeID: s.node.status.NodeID, DesiredState: swarm.TaskStateShutdown,
				Status: swarm.TaskStatus{
					State: swarm.TaskStateFailed, Err: "task: non-zero exit (1)", Timestamp: time.Now(),
					ContainerStatus: &swarm.ContainerStatus{ContainerID: "c", ExitCode: 1},
				},
			})
		}))
	}
}

func TestCrashesAfterARepeatedDeployment(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	file := strings.Replace(migratingApp(2), `web: {image: "app:2"`, `web: {image: "app:1"`, 1)
	superseded := s.submit(file)
	s.awaitImage("migrate", "app:2")
	repeated := s.submit(file)
	if err := superseded(); api.ReasonOf(err).Code != api.ReasonSuperseded {
		t.Errorf("the earlier deployment has ended with %v", err)
	}
	s.addJobTask(swarm.TaskStateComplete)
	s.must(repeated())
	s.wantHistory("succeeded, unfinished")

	wantRollout(t, s.crashLater("api"), api.ReleaseFailed, "rolled back to release 1")
	s.wantHistory("succeeded, failed, rolled back")
	s.must(s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{}))
	s.wantImages("api=app:1 migrate=app:1 web=app:1")
}

func TestCompletedJobDoesNotRunAgainAfterARevert(t *testing.T) {
	for name, first := range map[string]func(shop){
		"changed job": func(s shop) { s.succeed(1, wholeStack) },
		"new job": func(s shop) {
			s.must(s.deploy(`services: {api: {image: "app:1"}, web: {image: "app:1"}}`, wholeStack, nil))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			first(s)
			s.succeed(2, wholeStack)
			run := s.service("migrate").JobStatus.JobIteration
			wantRollout(t, s.crashLater("web"), api.ReleaseFailed, "job shop_migrate was not rolled back")
			s.wantImages("api=app:1 migrate=app:2 web=app:1")
			s.must(s.deploy(migratingApp(2), wholeStack, nil))
			if s.service("migrate").JobStatus.JobIteration != run {
				t.Error("the migration has run twice")
			}
		})
	}
}

func TestRevertKeepsWhatAKeptServiceNeeds(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.deploy(dataWithoutHome+"\n"+`services: {web: {image: "app:1", volumes: ["data:/data"]}}`, wholeStack, nil))
	result := s.submit(dataWithoutHome + `
services:
  web: {image: "app:2", volumes: ["data:/data"], depends_on: [redis]}
  redis: {image: "redis:1", depends_on: [proxy]}
  proxy: {image: "proxy:1"}
  unneeded: {image: "app:2"}
  migrate: {image: "app:2", depends_on: [web, unneeded], deploy: {mode: replicated-job}}
`)
	s.awaitImage("migrate", "app:2")
	s.failJob()
	wantRollout(t, result(), api.ReleaseFailed, "service shop_redis was not removed, because shop_web depends on it")
	s.wantImages("proxy=proxy:1 redis=redis:1 web=app:2")
}

func TestRevertLeavesRemovedServicesRemoved(t *testing.T) {
	for removed, want := range map[string]string{
		"api migrate":     "web=app:1",
		"api web migrate": "",
	} {
		t.Run(removed, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.succeed(1, wholeStack)
			result := s.begin(2, wholeStack)
			for key := range strings.FieldsSeq(removed) {
				if status, _, body := s.call("DELETE", "/services/shop_"+key, ""); status != http.StatusOK {
					t.Fatalf("removing %s: %d %s", key, status, body)
				}
			}
			wantRollout(t, result(), api.ReleaseFailed, "removed during the deployment")
			s.wantImages(want)
		})
	}
}

func TestRevertCreatesPrunedServicesAgain(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.deploy(`services: {api: {image: "app:1"}, old: {image: "app:1"}}`, wholeStack, nil))
	s.must(s.deploy(`services: {api: {image: "app:2"}}`, deploy.Options{Prune: true}, nil))
	wantRollout(t, s.crashLater("api"), api.ReleaseFailed, "rolled back to release 1")
	s.wantImages("api=app:1 old=app:1")
}

func TestRedactionIsLimited(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	large := strings.Repeat("x", events.MaxRedaction)
	for _, redaction := range []string{
		fmt.Sprintf(`{"Values": [%q]}`, large),
		fmt.Sprintf(`{"Parsed": [%s"a"]}`, strings.Repeat(`"a",`, 20000)),
		fmt.Sprintf(`{"Public": %q}`, large+"x"),
	} {
		status, _, got := s.call("POST", "/shoal/stacks/shop/deployments", `{"ID": "a", "Stack": {}, "Redaction": `+redaction+"}")
		if status != http.StatusBadRequest || !strings.Contains(got, "at most 4 MiB") {
			t.Fatalf("%.20s: got %d %.200s", redaction, status, got)
		}
	}

	const password = "correct-horse-battery"
	secrets := &redact.Redactor{}
	secrets.Add(secret.New(large))
	secrets.AddParsed(secret.New(password))
	secrets.AddPublic(large)
	var shown string
	s.must(s.deploy(appVersion(1), deploy.Options{Decrypted: secrets}, func(e events.Event) { shown += e.String() }))
	if !strings.Contains(shown, "the longest values (1) are not redacted") {
		t.Errorf("the output has no warning: %s", shown)
	}
	request, err := deployments.RequestOf(s.node.store.View(), s.last())
	if r := request.Redaction; err != nil || len(r.Parsed) != 1 || r.Parsed[0].Reveal() != password {
		t.Errorf("the leader has not got the short value: %v", err)
	}
}

func TestRecoveryEndsDeployments(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	recoverCluster := func() {
		s.runner.stop()
		s.must(deployments.AfterRecovery(t.Context(), s.node.store, time.Now()))
		s.runner.start()
	}
	s.succeed(1, wholeStack)
	recoverCluster()
	if status := s.last().Status; status.Phase != api.DeploymentFinished || status.Result != api.ReleaseSucceeded {
		t.Errorf("the watched deployment is %+v", status)
	}

	result := s.begin(2, wholeStack)
	recoverCluster()
	s.addJobTask(swarm.TaskStateComplete)
	if err := result(); err == nil || !strings.Contains(err.Error(), "restored from a backup") {
		t.Errorf("the deployment has ended with %v", err)
	}
	s.wantImages("api=app:2 migrate=app:2 web=app:1")
	s.must(s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{}))
	s.wantImages("api=app:1 migrate=app:1 web=app:1")
}

func TestALaterDeploymentContinuesTheWatch(t *testing.T) {
	for name, web := range map[string]string{"no change": "app:2", "another service": "app:3"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.succeed(1, wholeStack)
			s.succeed(2, wholeStack)
			s.must(s.submit(strings.Replace(migratingApp(2), `web: {image: "app:2"`, `web: {image: "`+web+`"`, 1))())

			wantRollout(t, s.crashLater("api"), api.ReleaseFailed, "rolled back to release 1")
			s.wantImages("api=app:1 migrate=app:2 web=app:1")
			for _, r := range s.history() {
				if r.Number == 2 && r.Result != api.ReleaseFailed {
					t.Errorf("release 2 is %s", r.Result)
				}
			}
		})
	}
}
