package stacks

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// spareCopyTimeout is the time after which shoal itself reports a missing copy of an image as a problem.
const spareCopyTimeout = time.Minute

func (a *area) spareCopyActions() []play.Action {
	return []play.Action{{Name: "stack-await-copies", Weight: 1, Do: a.awaitSpareCopies, Draw: func(d *play.Draft) (story.Args, bool) {
		name, ok := a.drawStack(d, func(name string) bool { return a.lastDraft(name).has(withBuild) })
		return story.NewArgs("stack", name), ok
	}}}
}

// awaitSpareCopies requires that a second node gets the built images of a stack that nothing has disturbed. At the end of a
// story, tasks that have moved have often taken the images to a second node anyway.
func (a *area) awaitSpareCopies(r *play.Run, args story.Args) {
	name := args.Get("stack")
	last := a.known(name).last
	var err error
	world.Until(spareCopyTimeout, func() bool {
		err = nil
		if a.isCalm(r, name) && a.known(name).last == last {
			r.Reach("check: a built image has a spare copy")
			err = checkSpareCopies(r, r.State().Services.By(store.ByStack, name))
		}
		return err == nil
	})
	if err != nil {
		r.Violationf(deploymentChecker, "after %s without a fault, %v", spareCopyTimeout, err)
	}
}

func spareCopiesSettled(r *play.Run) error { return checkSpareCopies(r, r.State().Services.All()) }

// checkSpareCopies returns an error while a built image that runs is on only one of several nodes that could run it.
func checkSpareCopies(r *play.Run, services iter.Seq[*api.Service]) error {
	for s := range services {
		placement := cmp.Or(s.Spec.TaskTemplate.Placement, &swarm.Placement{})
		if !api.IsBuilt(imageOf(s)) || len(placement.Constraints) > 0 || s.UpdateStatus != nil && s.UpdateStatus.State != swarm.UpdateStateCompleted {
			continue
		}
		running := containersOf(r, s.Spec.Name)
		if len(running) == 0 {
			continue
		}
		eligible, copies := 0, 0
		for _, h := range r.Hosts() {
			if !isRetired(r, h) && h.IsOn() && hasImage(h, running[0].ImageID) {
				copies++
			}
			if takesCopies(r, h) {
				eligible++
			}
		}
		if eligible >= 2 && copies < 2 {
			return fmt.Errorf("the built image of %s is on only one node, although %d nodes could run it", s.Spec.Name, eligible)
		}
	}
	return nil
}

func takesCopies(r *play.Run, h *world.Host) bool {
	n := h.Node()
	return n != nil && !isRetired(r, h) && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive && !n.Metered()
}

func hasImage(h *world.Host, id string) bool {
	answer := httptest.NewRecorder()
	h.Engine.Handler().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/images/"+id+"/json", nil))
	return answer.Code == http.StatusOK
}
