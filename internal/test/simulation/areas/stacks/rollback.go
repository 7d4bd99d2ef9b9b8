package stacks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// releases predicts where a rollback without --to returns to, in the cases in which the operator can be sure of it.
type releases struct {
	// current is the last file that has worked, and previous the one before it. Each is nil if it is not known.
	current, previous *file
	// failedSince is set if a deployment has failed after current.
	failedSince bool
	// since is when the older of the two files was deployed.
	since time.Time
}

func (h releases) afterDeployment(f file, succeeded, isCertain bool) releases {
	f.readme = 0
	switch {
	case !isCertain || f.has(withCanary) || f.has(withLatest):
		return releases{}
	case !succeeded:
		h.failedSince = true
		return h
	case h.current == nil || h.failedSince:
	case f == *h.current:
		return h // A deployment that changes nothing is no release.
	case f.version != h.current.version:
		return releases{current: &f, previous: h.current, since: h.since}
	}
	return releases{current: &f, since: time.Now()}
}

// target returns the file that a rollback returns to, or nil if that is not known.
func (h releases) target() *file {
	if h.failedSince {
		return h.current
	}
	return h.previous
}

func (a *area) rollbackActions() []play.Action {
	return []play.Action{{Name: "stack-rollback", Weight: 5, Draw: a.drawRollback, Do: a.rollBack}}
}

func (a *area) drawRollback(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, nil)
	if !ok {
		return nil, false
	}
	// Most rollbacks follow deployments that ran alone, because only then is the target of the rollback known.
	if isDeployedByHand(name) && d.Chance(0.6) {
		a.addRebuiltRelease(d, a.drawNextFile(d, name))
	}
	args := story.NewArgs("stack", name)
	switch d.IntN(10) {
	case 0, 1:
		args = args.With("to", 1+d.IntN(len(a.drafts[name])))
	case 2:
		args = args.With("detach", true)
	case 3:
		args = args.With("interrupt", d.Between(100*time.Millisecond, 4*time.Second))
	}
	return args, true
}

func (a *area) rollBack(r *play.Run, args story.Args) {
	name := args.Get("stack")
	command := []string{"stack", "rollback", "--timeout", convergeTimeout, name}
	if args.Has("to") {
		command = append(command, "--to", args.Get("to"))
	}
	if args.Bool("detach") {
		command = append(command, "--detach")
	}
	op := a.beginOperation(name, operation{ordered: true, retries: true})
	var known releases
	a.edit(name, func(s *stack) {
		known, s.releases, s.rolledBackAt = s.releases, releases{}, time.Now()
	})
	before := a.takeSnapshot(r, name, op)
	outcome := r.Manager().Run(world.Command{Args: command, Timeout: args.Duration("interrupt")})
	a.endOperation(op)

	claim := fmt.Sprintf("the rollback of %s has exited with %d", name, outcome.Code)
	if strings.Contains(outcome.Stderr, "nothing was changed") || strings.Contains(outcome.Stderr, "has no release") {
		a.checkUnchanged(r, claim, before)
	}
	a.checkLaterWins(r, op)
	if a.isExcused(r, op) || outcome.Interrupted {
		return
	}
	if !args.Has("to") { // Only the default target is known to have worked.
		a.checkNoMigrationRepeated(r, op)
	}
	v, waited := r.State(), outcome.OK() && !args.Bool("detach")
	if waited {
		a.checkServing(r, claim, a.wantsOfSpecs(slices.Collect(v.Services.By(store.ByStack, name))), false)
	}
	target := known.target()
	if target == nil || args.Has("to") || a.status(op).overlapped || a.isDisturbed(r, name, known.since) || a.updatesAutomatically(v, name, known.since) {
		return
	}
	r.Reach("check: a rollback returns to the last release that worked")
	switch {
	case waited:
		a.checkServing(r, claim, a.wantsOfFile(v, *target, name), false)
	case hasFailingLeftover(v, name, *target) && strings.Contains(outcome.Stderr, "service "+name+"_worker: its tasks keep failing"):
		// The release includes that service, although its file does not.
	case !outcome.OK() && a.isCalm(r, name):
		r.Violationf(deploymentChecker, "%s, although %s has worked and nothing has interfered: %s", claim, target.version, outcome)
	}
}
