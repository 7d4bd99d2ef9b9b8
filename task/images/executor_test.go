package images

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
)

// registry is a fake registry that pulls images into a fake engine.
type registry struct {
	task.Executor
	engine *fakeEngine
	has    *fakeImage
	login  bool // the registry refuses the task's credentials
	asked  int
}

func (r *registry) Pull(_ context.Context, a *api.Assignment, _ func(string)) error {
	r.asked++
	name := a.Revision.Spec.TaskTemplate.ContainerSpec.Image
	r.engine.mu.Lock()
	defer r.engine.mu.Unlock()
	if r.login {
		return errors.Join(errdefs.ErrNotFound, errdefs.ErrUnauthenticated)
	}
	if r.has == nil && r.engine.names[name] == "" {
		return task.NoImage(name, "denied", errdefs.ErrNotFound)
	}
	if r.has != nil {
		r.engine.images[r.has.id()], r.engine.names[name] = *r.has, r.has.id()
	}
	return nil
}

func taskOf(name string, images ...fakeImage) *api.Assignment {
	r := &api.Revision{Images: api.ImageSet{IDs: want(images...).IDs}}
	r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: name}
	return &api.Assignment{Revision: r}
}

// builtOf is like taskOf, for images that were built on a node.
func builtOf(name string, images ...fakeImage) *api.Assignment {
	a := taskOf(name, images...)
	a.Revision.Images.Built = true
	return a
}

// TestWhereFrom checks the order in which image sources are tried: the local engine, other nodes, and then
// the registry.
func TestWhereFrom(t *testing.T) {
	const name = "app:latest"
	named := func(e *fakeEngine, i fakeImage) *fakeEngine { e.names[name] = i.id(); return e }
	pinned := taskOf("app@" + next.id())
	pinned.Revision.Images.IDs = nil
	for what, tt := range map[string]struct {
		here, there *fakeEngine
		registry    *fakeImage
		task        *api.Assignment
		asked       int    // how often the registry is asked
		err         string // a part of the expected error
	}{
		"this node has it":        {here: newFakeEngine(next), there: newFakeEngine(next), task: taskOf(name, next)},
		"another node has it":     {here: newFakeEngine(), there: newFakeEngine(next), task: taskOf(name, next)},
		"it was built again here": {here: named(newFakeEngine(first), first), there: newFakeEngine(next), task: taskOf(name, next)},
		"a registry has the name, too": {
			here: fromRegistry(named(newFakeEngine(first), first)), there: newFakeEngine(next), registry: &first, task: taskOf(name, next),
		},
		"the tag may have moved":   {here: fromRegistry(named(newFakeEngine(next), next)), there: newFakeEngine(next), registry: &next, task: taskOf(name, next), asked: 1},
		"only the registry has it": {here: newFakeEngine(), there: newFakeEngine(), registry: &next, task: taskOf(name, next), asked: 1},
		"nobody has it": {
			here: newFakeEngine(), there: newFakeEngine(first), task: taskOf(name, next), asked: 1,
			err: "No such image: app:latest: build it on any node, then deploy the service again (no node that can be reached has it; denied)",
		},
		"this node has another one": {
			here: named(newFakeEngine(first), first), there: newFakeEngine(), task: taskOf(name, next), asked: 1,
			err: "No such image: app:latest: build it on any node, then deploy the service again (no node that can be reached has it; this node has a different image of that name than the service was deployed with)",
		},
		"a registry has an older push": {
			here: fromRegistry(named(newFakeEngine(first), first)), there: newFakeEngine(), registry: &first, task: builtOf(name, next), asked: 1,
			err: "this node has a different image of that name than the service was deployed with",
		},
		"the build was pushed": {here: newFakeEngine(), there: newFakeEngine(), registry: &next, task: builtOf(name, next), asked: 1},
		"nobody ever had it": {
			here: newFakeEngine(), there: newFakeEngine(), task: taskOf(name), asked: 1,
			err: "No such image: app:latest: check the name, or build it on any node, then deploy the service again (denied)",
		},
		"a digest names it":        {here: newFakeEngine(), there: newFakeEngine(next), registry: &next, task: pinned, asked: 1},
		"no node had it at first":  {here: newFakeEngine(), there: newFakeEngine(next), registry: &next, task: taskOf(name), asked: 1},
		"from a registry, once":    {here: newFakeEngine(), there: fromRegistry(newFakeEngine(next)), registry: &next, task: taskOf(name, next), asked: 1},
		"the registry is lost now": {here: newFakeEngine(), there: fromRegistry(newFakeEngine(next)), task: taskOf(name, next), asked: 1},
	} {
		t.Run(what, func(t *testing.T) {
			c := newCluster(t, tt.here, tt.there)
			r := &registry{engine: tt.here, has: tt.registry}
			err := Executor{Executor: r, Fetcher: c.fetcher(0)}.Pull(t.Context(), tt.task, ignore)
			if tt.err == "" && err != nil || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
				t.Errorf("%v", err)
			}
			if r.asked != tt.asked {
				t.Errorf("the registry was asked %d times, not %d", r.asked, tt.asked)
			}
			if ids := tt.task.Revision.Images.IDs; err == nil && len(ids) > 0 && tt.here.images[ids[0]].layers == nil {
				t.Error("the engine lacks the image")
			}
		})
	}
}

// TestLogin checks that a task that is not authorized to pull an image from its registry does not get the
// image from other nodes.
func TestLogin(t *testing.T) {
	here := newFakeEngine()
	x := Executor{Executor: &registry{engine: here, login: true}, Fetcher: newCluster(t, here, fromRegistry(newFakeEngine(next))).fetcher(0)}
	if err := x.Pull(t.Context(), taskOf("app:latest", next), ignore); !errdefs.IsUnauthorized(err) || len(here.images) > 0 {
		t.Errorf("%v, and %d images", err, len(here.images))
	}
}

func fromRegistry(e *fakeEngine) *fakeEngine {
	e.registry = true
	return e
}

// TestNoLeader checks that a node retries if it cannot ask the leader which nodes have an image.
func TestNoLeader(t *testing.T) {
	for _, lost := range []error{errors.New("no manager is known"), errdefs.ErrNotFound.WithMessage("404 page not found")} {
		e := newFakeEngine()
		f := newCluster(t, e).fetcher(0)
		f.cfg.Find = func(context.Context, Wanted) ([]api.ImageSource, error) { return nil, lost }
		r := &registry{engine: e, has: &next}
		err := Executor{Executor: r, Fetcher: f}.Pull(t.Context(), taskOf("app:latest", next), ignore)
		if !errdefs.IsUnavailable(err) {
			t.Errorf("%v: %v", lost, err)
		}
	}
}
