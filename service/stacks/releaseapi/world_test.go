package releaseapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// world is a test cluster with a stack named shop and a clock that is controlled by the test.
type world struct {
	*controltest.World
	now time.Time
}

func newWorld(t *testing.T) *world {
	w := &world{World: controltest.New(t), now: time.Now()}
	w.Now = func() time.Time { return w.now }
	return w
}

func (w *world) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) number(a endpoint.Announcement) uint64 {
	w.T.Helper()
	answer, err := releaseapi.Announce(w.T.Context(), w.Control, "shop", a)
	w.must(err)
	return answer.Number
}

// refuse announces a deployment that is never submitted.
func (w *world) refuse() { w.number(endpoint.Announcement{}) }

// begin announces a deployment, and opens its release.
func (w *world) begin(status api.DeploymentStatus) *api.StoredDeployment {
	w.T.Helper()
	status.ID, status.Stack = api.NewID(), "shop"
	d := &api.StoredDeployment{Status: status, Number: w.number(endpoint.Announcement{IsRollback: status.RollbackTo != 0})}
	w.must(releaseapi.Begin(w.T.Context(), w.Control, d))
	return d
}

// end returns the number of the release that a deployment has made, or 0.
func (w *world) end(d *api.StoredDeployment, e api.ReleaseEnding) uint64 {
	w.T.Helper()
	made, err := historytest.End(w.T.Context(), w.Control, d, e)
	w.must(err)
	return made.Number
}

// deploy applies changes as one stack deployment with the given result, and returns the number of the
// recorded release.
func (w *world) deploy(result api.ReleaseResult, changes func()) uint64 {
	w.T.Helper()
	d := w.begin(api.DeploymentStatus{})
	changes()
	return w.end(d, api.ReleaseEnding{Result: result})
}

// deployImage deploys service web with an image.
func (w *world) deployImage(result api.ReleaseResult, image string) uint64 {
	w.T.Helper()
	return w.deploy(result, func() { w.set("web", controltest.Image(image)) })
}

// set creates or changes a service of the stack.
func (w *world) set(key string, changes ...func(*swarm.ServiceSpec)) {
	w.T.Helper()
	s := w.named(key)
	if s == nil {
		w.Create(controltest.Spec("shop_"+key, append([]func(*swarm.ServiceSpec){controltest.InStack("shop")}, changes...)...))
		return
	}
	w.Change(s.ID, func(s *swarm.ServiceSpec) {
		for _, change := range changes {
			change(s)
		}
	})
}

func (w *world) named(key string) *api.Service {
	s, _ := w.View().Services.One(store.ByName, "shop_"+key)
	return s
}

func (w *world) image() string { return w.named("web").Spec.TaskTemplate.ContainerSpec.Image }

func (w *world) remove(key string) { w.must(serviceapi.Remove(w.T.Context(), w.Control, "shop_"+key)) }

func replicas(n uint64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func label(name, value string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Labels[name] = value }
}

// secret creates or replaces a secret with the given data, and returns an option that makes a service use the
// secret. The stack argument may be empty.
func (w *world) secret(name, stack, data string) func(*swarm.ServiceSpec) {
	w.T.Helper()
	spec := controltest.Config(name, []byte(data))
	if stack != "" {
		spec.Labels = map[string]string{api.StackLabel: stack}
	}
	if _, ok := w.View().Secrets.One(store.ByName, name); ok {
		_, err := secrets.Replace(w.T.Context(), w.Control, api.KindSecret, name, spec, secrets.MoveAll)
		w.must(err)
	} else {
		_, err := secrets.CreateFile(w.T.Context(), w.Control, api.KindSecret, spec)
		w.must(err)
	}
	f, _ := w.View().Secrets.One(store.ByName, name)
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: f.ID, SecretName: name, File: &swarm.SecretReferenceFileTarget{Name: "k"}}}
	}
}

// rollBack rolls back the stack with the same calls as the CLI, and returns the number of the release that
// was restored.
func (w *world) rollBack(to uint64) (uint64, error) {
	w.T.Helper()
	ctx := w.T.Context()
	plan, err := releaseapi.PlanRollback(ctx, w.Control, "shop", to)
	if err != nil {
		return 0, err
	}
	d := w.begin(api.DeploymentStatus{RollbackTo: plan.To.Number})
	for _, name := range plan.Remove {
		w.must(serviceapi.Remove(ctx, w.Control, name))
	}
	for _, n := range plan.Networks {
		w.CreateNetwork(n)
	}
	step := func(kind api.Kind, name string) {
		_, err := releaseapi.RollBack(ctx, w.Control, "shop", releaseapi.RollbackStep{To: plan.To.Number, Kind: kind, Name: name})
		w.must(err)
	}
	for _, f := range plan.Files {
		step(f.Kind, f.Name)
	}
	for _, s := range plan.Services {
		if s.Changes {
			step(api.KindService, s.Spec.Name)
		}
	}
	w.end(d, api.ReleaseEnding{Result: ok})
	return plan.To.Number, nil
}

func (w *world) wantRollback(to, want uint64) {
	w.T.Helper()
	if got, err := w.rollBack(to); err != nil || got != want {
		w.T.Fatalf("returned to release %d (%v), want %d: %q", got, err, want, w.history())
	}
}

// history returns a short summary of each stack release, oldest first.
func (w *world) history() (out []string) {
	w.T.Helper()
	list, err := releaseapi.History(w.Control, "shop")
	w.must(err)
	for _, r := range slices.Backward(list) {
		text := fmt.Sprintf("%d %s: %s", r.Number, r.Result, strings.Join(r.Changes, "; "))
		if r.Outside {
			text += " (outside)"
		}
		out = append(out, text)
	}
	return out
}

func (w *world) wantHistory(want ...string) {
	w.T.Helper()
	if got := w.history(); !slices.Equal(got, want) {
		w.T.Fatalf("history:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// check runs the leader's check of the stack, and returns the delay until the next check.
func (w *world) check() time.Duration {
	w.T.Helper()
	again, err := releaseapi.CheckStack(w.T.Context(), w.Control, "shop")
	w.must(err)
	return again
}

// lead runs one of the leader's background loops until a condition is true.
func (w *world) lead(run func(context.Context, *control.Control) error, until func() bool) {
	w.T.Helper()
	ctx, cancel := context.WithTimeout(w.T.Context(), time.Minute)
	ended := make(chan error)
	go func() { ended <- run(ctx, w.Control) }()
	for !until() && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	cancel()
	if <-ended; !until() {
		w.T.Fatal("the leader never got there")
	}
}
