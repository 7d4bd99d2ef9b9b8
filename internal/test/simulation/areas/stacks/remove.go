package stacks

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func (a *area) removeActions() []play.Action {
	return []play.Action{{Name: "stack-rm", Weight: 1, Draw: a.drawRemoval, Do: a.remove}}
}

func (a *area) drawRemoval(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, nil)
	if !ok {
		return nil, false
	}
	args := story.NewArgs("stack", name)
	if isStackFile(name) && d.Chance(0.3) {
		return args.With("preview", previewName), true
	}
	d.Forget(func(s play.Service) bool { return s.Stack == name })
	if name == projectStack {
		return withIf(args, d.Chance(0.5), "volumes", true), true
	}
	return withIf(args, d.Chance(0.5), "wait", true), true
}

// remove removes a stack with "stack rm", or the Compose project with "down".
func (a *area) remove(r *play.Run, args story.Args) {
	name := args.Get("stack")
	if args.Has("preview") {
		name = api.PreviewStack(name, args.Get("preview"))
	}
	command := []string{"stack", "rm", name}
	switch {
	case name == projectStack && args.Bool("volumes"):
		command = []string{"down", "--project-name", name, "--volumes"}
		defer r.Facts.Begin(play.Fact{Kind: play.LossAccepted, Volume: name + "_data"})()
	case name == projectStack:
		command = []string{"down", "--project-name", name}
	case args.Bool("wait"):
		command = append(command, "--detach=false")
	}
	a.edit(name, func(s *stack) { s.wasRemoved = true })
	op := a.beginOperation(name, operation{ordered: true})
	outcome := r.Shoal(command...)
	a.endOperation(op)
	a.edit(name, func(s *stack) {
		s.releases, s.lastGood = releases{}, nil
	})
	a.checkLaterWins(r, op)
	if left := slices.Collect(r.State().Services.By(store.ByStack, name)); outcome.OK() && len(left) > 0 && !a.isExcused(r, op) {
		r.Violationf(deploymentChecker, "the removal of %s has succeeded, but the service %s still exists", name, left[0].Spec.Name)
	}
}
