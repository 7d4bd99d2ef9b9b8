package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// migratingApp has a chain of three services, whose middle is a job that the test has to end.
func migratingApp(version int) string {
	return fmt.Sprintf(`services:
  api: {image: "app:%d"}
  migrate: {image: "app:%[1]d", depends_on: [api], deploy: {mode: replicated-job}}
  web: {image: "app:%[1]d", depends_on: {migrate: {condition: service_completed_successfully}}}
`, version)
}

// wholeStack has the default options, with which a failed deployment is reverted.
var wholeStack deploy.Options

// begin starts to deploy migratingApp, and returns when its job is waiting to be ended.
func (s shop) begin(version int, options deploy.Options) (result func() error) {
	s.t.Helper()
	ended := make(chan error, 1)
	go func() { ended <- s.deploy(migratingApp(version), options, nil) }()
	eventually(s.t, func() bool {
		job := s.service("migrate")
		return job != nil && job.Spec.TaskTemplate.ContainerSpec.Image == fmt.Sprint("app:", version)
	})
	return func() error { return <-ended }
}

func (s shop) succeed(version int, options deploy.Options) {
	s.t.Helper()
	result := s.begin(version, options)
	s.addJobTask(swarm.TaskStateComplete)
	s.must(result())
}

func (s shop) failJob() {
	for range health.CrashLoopFailures {
		s.addJobTask(swarm.TaskStateFailed)
	}
}

func (s shop) last() *api.StoredDeployment { return deployments.Last(s.node.store.View(), "shop") }

func (s shop) wantHistory(want string) {
	s.t.Helper()
	var got []string
	for _, r := range slices.Backward(s.history()) {
		got = append(got, string(r.Result))
	}
	if text := strings.Join(got, ", "); text != want {
		s.t.Errorf("the releases are %q, want %q", text, want)
	}
}

// log returns what "stack watch" shows of the last deployment.
func (s shop) log() (text string, err error) {
	watcher := deploy.Deployer{Cluster: s.deployer.Cluster, OnEvent: func(e events.Event) { text += e.String() + "\n" }}
	err = watcher.Watch(s.t.Context(), s.last().Status)
	return text, err
}

func wantRollout(t *testing.T, err error, result api.ReleaseResult, text string) {
	t.Helper()
	report, ok := errors.AsType[*events.RolloutError](err)
	if !ok || report.Result != result || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %#v: %[1]v\nwant the result %q with %q", err, result, text)
	}
}

func TestNextLeaderContinuesADeployment(t *testing.T) {
	for _, state := range []swarm.TaskState{swarm.TaskStateComplete, swarm.TaskStateFailed} {
		t.Run(string(state), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.succeed(1, wholeStack)
			result := s.begin(2, wholeStack)
			run := s.service("migrate").JobStatus.JobIteration
			s.runner.stop()
			if state == swarm.TaskStateFailed {
				s.failJob()
				s.runner.start()
				// A second run of the job would never end in this test.
				wantRollout(t, result(), api.ReleaseFailed, "stack shop was rolled back to release 1")
				s.wantImages("api=app:1 migrate=app:1 web=app:1")
				return
			}
			s.addJobTask(state)
			s.runner.start()
			s.must(result())
			s.wantImages("api=app:2 migrate=app:2 web=app:2")
			s.wantHistory("succeeded, succeeded")
			if s.service("migrate").JobStatus.JobIteration != run {
				t.Error("the migration has run twice")
			}
		})
	}
}

func TestDeploymentOutlastsItsClient(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	result := s.begin(2, deploy.Options{Timeout: 300 * time.Millisecond})
	wantRollout(t, result(), api.ReleaseTimedOut, "shoal stack watch shop")
	s.addJobTask(swarm.TaskStateComplete)
	text, err := s.log()
	s.must(err)
	s.wantImages("api=app:2 migrate=app:2 web=app:2")
	for _, want := range []string{"Updating service shop_api", "Service shop_web waits for shop_migrate", "Release 2 of stack shop: succeeded"} {
		if !strings.Contains(text, want) {
			t.Errorf("the log does not have %q:\n%s", want, text)
		}
	}
}

func TestFailedDeploymentEndsWhole(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	s.succeed(2, wholeStack)
	result := s.begin(3, wholeStack)
	s.failJob()
	wantRollout(t, result(), api.ReleaseFailed, "stack shop was rolled back to release 2")
	s.wantImages("api=app:2 migrate=app:2 web=app:2")
	s.wantHistory("succeeded, succeeded, failed, rolled back")
	if d := s.last(); d.Status.ReturnedTo != 2 || d.Status.Release != 3 || len(d.RequestChunks) > 0 {
		t.Errorf("the deployment is %+v", d)
	}

	// A script that rolls back after each failure must not go back to release 1.
	s.must(s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{}))
	s.wantImages("api=app:2 migrate=app:2 web=app:2")
}

func TestServiceThatRanOnItsDataIsNotDowngraded(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	deployWithDB := func(version int, end func()) error {
		file := dataWithoutHome + "\n" + strings.Replace(migratingApp(version), "[api]", "[api, db]", 1) +
			fmt.Sprintf(`  db: {image: "db:%d", volumes: ["data:/data"]}`, version)
		return s.deploy(file, wholeStack, func(e events.Event) {
			if w := events.EntryOf(e); w.Type == api.EventWriting && w.Name == "shop_migrate" && w.Verb != string(planner.VerbRestore) {
				eventually(t, func() bool {
					job := s.service("migrate")
					return job != nil && job.Spec.TaskTemplate.ContainerSpec.Image == fmt.Sprint("app:", version)
				})
				end()
			}
		})
	}
	s.must(deployWithDB(1, func() { s.addJobTask(swarm.TaskStateComplete) }))
	wantRollout(t, deployWithDB(2, s.failJob), api.ReleaseFailed, "service shop_db was not rolled back")
	s.wantImages("api=app:1 db=db:2 migrate=app:1 web=app:1")
}

func TestCancelAndSupersede(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, deploy.Options{})
	if err := s.deployer.Cancel(t.Context(), "shop", deploy.Options{}); err == nil || !strings.Contains(err.Error(), "is in progress") {
		t.Errorf("canceling a finished deployment: %v", err)
	}
	superseded := s.begin(2, deploy.Options{})
	canceled := s.begin(3, deploy.Options{})
	if err := superseded(); !errdefs.IsConflict(err) || api.ReasonOf(err).Code != api.ReasonSuperseded {
		t.Errorf("the earlier deployment has ended with %v", err)
	}
	s.must(s.deployer.Cancel(t.Context(), "shop", deploy.Options{}))
	all, err := s.deployer.Cluster.Deployments(t.Context(), "shop")
	s.must(err)
	status := all[0]
	if err := canceled(); api.ReasonOf(err).Code != api.ReasonCanceled || status.Result != api.ReleaseCanceled {
		t.Errorf("the canceled deployment has ended with %v, and has the status %+v", err, status)
	}
	// The state that the superseded deployment has left is no release to return to.
	s.wantImages("api=app:1 migrate=app:1 web=app:1")
	s.wantHistory("succeeded, unfinished, canceled, rolled back")
}

func TestCrashesAfterASuccess(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	s.succeed(2, wholeStack)
	wantRollout(t, s.crashLater("api"), api.ReleaseFailed, "crashed twice")
	s.wantImages("api=app:1 migrate=app:2 web=app:1")
	s.wantHistory("succeeded, failed, rolled back")
}

func TestEachStepNeedsTheSubmittersRights(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	token := &api.Token{Meta: api.Meta{ID: api.NewID()}, Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}}
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(token) }))
	admin := s.deployer.Cluster
	asToken := OnBehalf(s.handler, access.Caller{Means: access.Token, ID: token.ID, Name: token.Name})
	s.deployer.Cluster = client.New("http://shoal", inprocess.Transport{Handler: asToken})
	result := s.begin(2, wholeStack)
	if by := s.service("api").Requester; by.ID != token.ID {
		t.Errorf("the service was updated by %+v", by)
	}
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindToken, token.ID) }))
	s.addJobTask(swarm.TaskStateComplete)
	if err := result(); err == nil {
		t.Error("the deployment has succeeded without a token")
	}
	s.deployer.Cluster = admin
	if text, err := s.log(); err == nil || !strings.Contains(err.Error(), "ci was removed") {
		t.Errorf("the deployment has ended with %v:\n%s", err, text)
	}
	s.wantImages("api=app:2 migrate=app:2 web=app:1")
	s.wantHistory("succeeded, failed")
}

func TestDeploymentShowsNoSecrets(t *testing.T) {
	const password = "correct-horse-battery"
	t.Parallel()
	s := newShop(t)
	secrets := &redact.Redactor{}
	secrets.Add(secret.New(password))
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: "shop_migrate", Labels: map[string]string{api.StackLabel: "shop"}},
		Mode:         swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "app:1", Env: []string{"PASSWORD=" + password}}},
	}
	stack := &compose.Stack{Name: "shop", Services: []compose.Service{{Key: "migrate", Spec: spec}}}
	ended := make(chan error, 1)
	go func() {
		ended <- s.deployer.Deploy(t.Context(), stack, deploy.Options{ResolveImage: planner.ResolveNever, Decrypted: secrets})
	}()
	eventually(t, func() bool { return s.service("migrate") != nil })
	job := s.service("migrate")
	for range health.CrashLoopFailures {
		s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Put(&api.Task{
				Meta: api.Meta{ID: api.NewID()}, ServiceID: job.ID, Revision: job.Revision, Iteration: new(job.JobStatus.JobIteration.Index),
				Status: swarm.TaskStatus{State: swarm.TaskStateFailed, Err: "wrong password " + password},
			})
		}))
	}
	wantRollout(t, <-ended, api.ReleaseFailed, "wrong password")
	for _, path := range []string{"/shoal/stacks/shop/deployments", "/shoal/stacks/shop/releases", "/shoal/deployments/" + s.last().Status.ID} {
		if status, _, body := s.call("GET", path, ""); status != http.StatusOK || strings.Contains(body, password) {
			t.Errorf("GET %s: %d %s", path, status, body)
		}
	}
	for chunk := range s.node.store.View().Chunks.All() {
		if chunk.FileID == s.last().ID {
			t.Error("the request is still stored")
		}
	}
}

func TestInvalidDeployments(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for body, want := range map[string]string{
		`{"Stack": {}}`: "ID",
		`{"ID": "a"}`:   "either Stack or RollbackTo",
		`{"ID": "a", "Stack": {}, "RollbackTo": 1}`:              "either Stack or RollbackTo",
		`{"ID": "a", "Images": {"shop_web": "app:2"}}`:           "only for automatic image updates",
		`{"ID": "a", "Stack": {}, "Number": 99}`:                 "number 99",
		`{"ID": "a", "Stack": {}, "Checkout": {"Commit": "xy"}}`: "Checkout.Commit",
		`{"ID": "a", "Stack": {}, "Options": {"IfIndex": 1}}`:    "since the plan was made",
		`{"ID": "a", "Stack": {}, "Color": "red"}`:               "Color",
		`{"ID": "a", "Stack": {"Services": [{}]}}`:               "needs a ContainerSpec",
		`{"ID": "a", "Stack": {"External": ["lan"]}}`:            "declared as external",
	} {
		if status, _, got := s.call("POST", "/shoal/stacks/shop/deployments", body); status != http.StatusBadRequest || !strings.Contains(got, want) {
			t.Errorf("%s: got %d %s, want an error about %s", body, status, got, want)
		}
	}
	for range 2 { // The second request is a repetition.
		if status, _, got := s.call("POST", "/shoal/stacks/shop/deployments", `{"ID": "a", "Stack": {}}`); status != http.StatusOK {
			t.Fatalf("got %d %s", status, got)
		}
	}
	if _, err := s.log(); err != nil || s.last().Sequence != 1 {
		t.Errorf("the deployment %+v has ended with %v", s.last(), err)
	}
}

func TestDeploymentsNeedUpgradedManagers(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error {
		node := api.Clone(slices.Collect(tx.Nodes.All())[0])
		node.Description.Hostname, node.Features = "old", api.FeaturesOf(api.OldestVersion)
		return tx.Put(node)
	}))
	for _, path := range []string{"/shoal/stacks/shop/deployments", "/shoal/stacks/shop/deployments/preview"} {
		status, _, got := s.call("POST", path, `{"ID": "a", "Stack": {}}`)
		if status != http.StatusBadRequest || !strings.Contains(got, "manager old runs an older version") {
			t.Errorf("%s: got %d %s", path, status, got)
		}
	}
}

func TestDeploymentMayBeLargerThanOtherRequests(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	body := `{"ID": "a",` + strings.Repeat(" ", api.MaxBody) + `"Stack": {}}`
	if status, _, got := s.call("POST", "/shoal/stacks/shop/deployments", body); status != http.StatusOK {
		t.Errorf("got %d %s", status, got)
	}
}

func TestRightsToCancelAndToReadTheLog(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	result := s.begin(1, wholeStack)
	for name, c := range map[string]struct {
		token   api.Token
		mayRead bool
	}{
		"reader":      {api.Token{Role: access.View}, true},
		"other-stack": {api.Token{Role: access.Deploy, Stacks: []string{"blog"}}, false},
	} {
		c.token.ID, c.token.Name = api.NewID(), name
		s.must(s.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(&c.token) }))
		handler := OnBehalf(s.handler, access.Caller{Means: access.Token, ID: c.token.ID, Name: name})
		cluster := client.New("http://shoal", inprocess.Transport{Handler: handler})
		if _, err := cluster.CancelDeployment(t.Context(), "shop"); !errdefs.IsPermissionDenied(err) {
			t.Errorf("%s: canceling has ended with %v", name, err)
		}
		if _, err := cluster.DeploymentEvents(t.Context(), s.last().Status.ID, endpoint.DeploymentEventsParams{}); (err == nil) != c.mayRead {
			t.Errorf("%s: reading the log has ended with %v", name, err)
		}
	}
	s.addJobTask(swarm.TaskStateComplete)
	s.must(result())
}
