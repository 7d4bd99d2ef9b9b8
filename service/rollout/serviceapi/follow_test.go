package serviceapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// registry mocks a registry with tags for the repository "app". Each digest is a single letter repeated 64 times.
type registry struct {
	*controltest.World
	depose func()

	mu    sync.Mutex
	tags  map[string]string
	err   error
	asked int
}

type tooOften struct{ error }

func (tooOften) RetryAfter() time.Duration { return 2 * time.Hour }

func digestOf(letter string) string { return "sha256:" + strings.Repeat(letter, 64) }

func (r *registry) Current(_ context.Context, image string, _ []string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked++
	return digestOf(r.tags[strings.TrimPrefix(image, "app:")]), r.err
}

func (r *registry) Tags(context.Context, string, []string) (tags []string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked++
	for tag := range r.tags {
		tags = append(tags, tag)
	}
	return tags, r.err
}

func (r *registry) push(tag, letter string) { r.set(func() { r.tags[tag] = letter }) }

func (r *registry) set(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *registry) lead() {
	ctx, cancel := context.WithCancel(r.T.Context())
	var done sync.WaitGroup
	done.Go(func() { _ = serviceapi.FollowImages(ctx, r.Control, r) })
	r.depose = func() { cancel(); done.Wait() }
}

// after waits for the given duration, and then checks that a service has the expected image tag and digest.
func (r *registry) after(wait time.Duration, id, tag, letter string) {
	r.T.Helper()
	time.Sleep(wait)
	synctest.Wait()
	if s := r.Service(id); s.Spec.TaskTemplate.ContainerSpec.Image != "app:"+tag+"@"+digestOf(letter) {
		r.T.Fatalf("image %s, want %s of %s; %+v", s.Spec.TaskTemplate.ContainerSpec.Image, tag, letter, s.Followed)
	}
}

// rollBack simulates a user rolling the service back to its previous image.
func (r *registry) rollBack(id string) {
	r.T.Helper()
	if err := serviceapi.Update(r.T.Context(), r.Control, id, serviceapi.UpdateRequest{Version: r.Service(id).Version, Rollback: true}); err != nil {
		r.T.Fatal(err)
	}
	s := api.Clone(r.Service(id))
	rollouttest.SetStatus(s, &swarm.UpdateStatus{State: swarm.UpdateStateRollbackCompleted}, nil)
	r.Put(s)
}

func withRegistry(t *testing.T, test func(*registry)) {
	synctest.Test(t, func(t *testing.T) {
		r := &registry{World: controltest.New(t), tags: map[string]string{"1.4.2": "a"}}
		r.Upgraded("node1", true)
		r.lead()
		defer func() { r.depose() }()
		test(r)
	})
}

// following returns the spec of a service with automatic image updates, as "stack deploy" sends it.
func following(name, rule string) swarm.ServiceSpec {
	return controltest.Spec(name, controltest.Image("app:1.4.2@"+digestOf("a")), controltest.InStack("shop", api.FollowLabel, rule, api.StackImageLabel, "app:1.4.2"))
}

func TestFollowDigest(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id, other := r.Create(following("shop_a", "digest")).ID, r.Create(following("shop_b", "digest")).ID
		version := r.Service(id).Version
		if r.after(time.Hour-time.Minute, id, "1.4.2", "a"); r.asked != 12 || r.Service(id).Version != version {
			t.Errorf("two services have asked %d times in an hour, and one has gone from version %d to %d", r.asked, version, r.Service(id).Version)
		}
		r.push("1.4.2", "b")
		r.after(6*time.Minute, other, "1.4.2", "b")
		r.rollBack(id)
		r.depose()
		r.lead()
		r.after(time.Hour, id, "1.4.2", "a")
		r.push("1.4.2", "c")
		r.after(6*time.Minute, id, "1.4.2", "c")
		r.push("1.4.2", "b") // Move the tag back to the earlier digest.
		r.after(6*time.Minute, other, "1.4.2", "b")
		r.after(time.Hour, id, "1.4.2", "c")
	})
}

func TestFollowWaitsForADeployment(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id := r.Create(following("shop_a", "digest")).ID
		submission := deployments.Submission{Stack: "shop", Request: api.DeploymentRequest{ID: "first"}, Now: time.Now()}
		if _, err := deployments.Submit(t.Context(), r.Store, submission); err != nil {
			t.Fatal(err)
		}
		r.push("1.4.2", "b")
		r.after(20*time.Minute, id, "1.4.2", "a")
		err := r.Store.Update(t.Context(), func(tx *store.Tx) error {
			done := api.Clone(deployments.Last(&tx.View, "shop"))
			done.Status.Result = api.ReleaseSucceeded
			return deployments.Finish(tx, done, time.Now())
		})
		if err != nil {
			t.Fatal(err)
		}
		r.after(time.Minute, id, "1.4.2", "b")
	})
}

func TestFollowRange(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id := r.Create(following("shop_a", "^1.4")).ID
		r.push("1.4.3", "b")
		r.push("1.5.0", "c")
		r.push("2.0.0", "d")
		r.after(time.Minute, id, "1.5.0", "c")
		r.rollBack(id)
		r.after(time.Hour, id, "1.4.3", "b")

		// Deploy the stack file again, first unchanged and then with a different image.
		deploy := func(spec swarm.ServiceSpec) {
			if err := serviceapi.Update(t.Context(), r.Control, id, serviceapi.UpdateRequest{Version: r.Service(id).Version, Spec: spec}); err != nil {
				t.Fatal(err)
			}
		}
		revision := r.Service(id).Revision
		deploy(following("shop_a", "^1.4"))
		if r.after(time.Hour, id, "1.4.3", "b"); r.Service(id).Revision != revision {
			t.Error("the same file has replaced the tasks")
		}
		deploy(following("shop_a", "1.4.2"))
		r.after(time.Hour, id, "1.4.2", "a")
	})
}

// TestFollowProblems checks the error handling of automatic image updates. Errors are shown to the user, a
// registry that asks for a pause is not polled, and no update happens after the service's token has been
// removed.
func TestFollowProblems(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id := controltest.MustCreate(t, r.WithToken(api.TokenRequest{Role: "deploy", Stacks: []string{"shop"}}), following("shop_a", "digest"))
		explained := func(want string) {
			t.Helper()
			if e, err := serviceapi.Explain(r.Control, id); err != nil || !strings.Contains(strings.Join(e.Notes, "\n"), want) {
				t.Errorf("want %q: %q, %v", want, e.Notes, err)
			}
		}
		r.set(func() { r.err = tooOften{errors.New("429")} })
		if r.after(110*time.Minute, id, "1.4.2", "a"); r.asked != 1 {
			t.Errorf("asked %d times", r.asked)
		}
		explained("automatic image updates fail: app:1.4.2: 429; the next attempt is at")
		r.set(func() { r.err, r.tags["1.4.2"] = nil, "b" })
		if r.after(15*time.Minute, id, "1.4.2", "b"); r.Service(id).Followed.Problem != "" {
			t.Errorf("%+v", r.Service(id).Followed)
		}
		if err := clusterapi.RemoveToken(t.Context(), r.Control, r.Service(id).Requester.Name); err != nil {
			t.Fatal(err)
		}
		r.push("1.4.2", "c")
		r.after(time.Hour, id, "1.4.2", "b")
		explained("was removed: ask an administrator")
	})
}

func TestFollowRefused(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	for want, c := range map[string][3]string{
		"must be digest, or a range":      {"app:1", api.FollowLabel, "latest"},
		"tag latest is not a version":     {"app", api.FollowLabel, "v1.*"},
		"tag 2.0 is not in this":          {"app:2.0", api.FollowLabel, "v1.*"},
		"has no tag to check for updates": {"app@" + digestOf("a"), api.FollowLabel, "digest"},
		"has no effect without":           {"app", api.FollowEveryLabel, "1h"},
		"must be a duration":              {"app", api.FollowEveryLabel, "5"},
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("web", controltest.Image(c[0]), controltest.InStack("shop", c[1], c[2])), "")
		controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
	}
}

func TestImageThatADeploymentTriedIsNotFollowed(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id := r.Create(following("shop_a", "digest")).ID
		r.push("1.4.2", "b")
		r.Change(id, controltest.Image("app:1.4.2@"+digestOf("b")))
		r.rollBack(id)
		r.after(time.Hour, id, "1.4.2", "a")
		given, err := serviceapi.NewRefresher(r.Control, r).Refresh(r.T.Context(), "webhook", []*api.Service{r.Service(id)}, nil)
		if given[id] != "" || err == nil {
			t.Errorf("a webhook has got %q, %v", given[id], err)
		}
	})
}

// TestFollowGivesUp checks that automatic image updates eventually stop for a service that fails with every
// newer version.
func TestFollowGivesUp(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id := r.Create(following("shop_a", "^1.4")).ID
		for i := range 30 {
			r.push(fmt.Sprintf("1.5.%d", i), "b")
		}
		for _, tag := range []string{"1.5.29", "1.5.28", "1.5.27"} {
			r.after(10*time.Minute, id, tag, "b")
			r.rollBack(id)
		}
		r.after(time.Hour, id, "1.4.2", "a")
	})
}

// TestFollowAndUsers checks that an automatic image update does not roll out a user's broken update to more
// tasks, and that a deployment without an image digest does not count as a rollback.
func TestFollowAndUsers(t *testing.T) {
	withRegistry(t, func(r *registry) {
		id := r.Create(following("shop_a", "digest")).ID
		r.push("1.4.2", "b")
		r.after(time.Minute, id, "1.4.2", "b")
		r.Change(id, controltest.Image("app:1.4.2"))
		r.after(time.Minute, id, "1.4.2", "b")
		broken := api.Clone(r.Change(id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Env = []string{"BROKEN=1"} }))
		rollouttest.SetStatus(broken, &swarm.UpdateStatus{State: swarm.UpdateStatePaused}, nil)
		r.Put(broken)
		r.push("1.4.2", "c")
		r.after(time.Hour, id, "1.4.2", "b")
	})
}

func TestFollowIgnoresNewIndexWithSameImage(t *testing.T) {
	withRegistry(t, func(r *registry) {
		facts := &controltest.Facts{Indexes: map[string]map[string]string{
			digestOf("a"): {"": "first"},
			digestOf("b"): {"": "first", "linux/s390x/": "added"},
			digestOf("c"): {"": "second"},
		}}
		r.depose()
		r.Facts = facts
		r.lead()
		id := r.Create(following("shop_a", "digest")).ID
		r.push("1.4.2", "b")
		r.after(time.Hour, id, "1.4.2", "a")
		if len(facts.Asked) != 2 {
			t.Errorf("the registry was asked for %q, want each index once", facts.Asked)
		}
		r.push("1.4.2", "c")
		r.after(time.Hour, id, "1.4.2", "c")
	})
}
