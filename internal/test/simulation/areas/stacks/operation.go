package stacks

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
)

const (
	// orderedAfter is how much later than another a command must begin for the cluster to know their order.
	orderedAfter = 500 * time.Millisecond
	// faultsLastFor is how long a fault, or a change of a node, can disturb a deployment after it has ended.
	faultsLastFor = 30 * time.Second
	// changesLastFor is how long it may take until the cluster's status shows a change of a service or the exit of a container.
	changesLastFor = 2 * time.Second
)

// stack is what the operator knows about a stack, or about a service that belongs to no stack.
type stack struct {
	running []*operation
	// last is the operation that began last.
	last *operation
	// changedAt is when another area last changed the stack, and crashedAt when one of its servers last exited by itself.
	changedAt, crashedAt time.Time
	// pushedAt is when an image of the stack was last pushed, and calledAt when a call of its webhook last ended without a result.
	pushedAt, calledAt time.Time
	// rolledBackAt is when the operator last began a rollback of the stack.
	rolledBackAt time.Time
	// retriedAt is when an operation that may deploy a rolled-back image last ended. The cluster may continue with it.
	retriedAt time.Time
	// wasRemoved is set once the operator has begun to remove the stack.
	wasRemoved bool
	releases   releases
	// lastGood is the last file that was deployed successfully, or nil after the stack's removal.
	lastGood *file
	// undoingCommit is the last commit whose deployment has failed because it undid a canary's promotion.
	undoingCommit string
}

// operation is a command of this area that changes a stack.
type operation struct {
	// ordered is set for deployments, rollbacks and removals by hand, of which the one that began later wins.
	ordered bool
	// retries is set if the operation may deploy an image that was rolled back.
	retries bool

	stack string
	began time.Time
	// The following fields are guarded by area.mu.
	overlapped bool // another operation ran at the same time
	overtaken  bool // that operation may have won
	// deployed is the file that the operation has successfully deployed and waited for, or nil.
	deployed *file
}

// edit changes what is known about a stack.
func (a *area) edit(name string, change func(*stack)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stacks[name] == nil {
		a.stacks[name] = &stack{}
	}
	change(a.stacks[name])
}

// known returns a copy of what is known about a stack.
func (a *area) known(name string) (known stack) {
	a.edit(name, func(s *stack) { known = *s })
	return known
}

// status returns a copy of an operation.
func (a *area) status(op *operation) operation {
	a.mu.Lock()
	defer a.mu.Unlock()
	return *op
}

func (a *area) beginOperation(name string, op operation) *operation {
	op.stack, op.began = name, time.Now()
	a.edit(name, func(s *stack) {
		for _, earlier := range s.running {
			earlier.overlapped, earlier.overtaken, op.overlapped = true, true, true
			if !earlier.ordered || !op.ordered || op.began.Sub(earlier.began) < orderedAfter {
				op.overtaken = true
			}
		}
		s.running, s.last = append(slices.Clip(s.running), &op), &op
	})
	return &op
}

func (a *area) endOperation(op *operation) {
	a.edit(op.stack, func(s *stack) {
		s.running = slices.DeleteFunc(slices.Clone(s.running), func(other *operation) bool { return other == op })
		if op.retries {
			s.retriedAt = time.Now()
		}
	})
}

// isDisturbed reports whether a fault, or a command of another area, may have affected a stack since a time.
func (a *area) isDisturbed(r *play.Run, name string, since time.Time) bool {
	s := a.known(name)
	a.mu.Lock()
	disturbedAt := a.disturbedAt
	a.mu.Unlock()
	long, short := since.Add(-faultsLastFor), since.Add(-changesLastFor)
	return r.Facts.HeldSince(long, play.Fact{Kind: play.Fault}) || r.Facts.HeldSince(long, play.Fact{Kind: play.StateReplaced}) ||
		disturbedAt.After(long) || s.changedAt.After(short) || s.crashedAt.After(short)
}

// isCalm reports whether nothing but this area has ever affected a stack.
func (a *area) isCalm(r *play.Run, name string) bool {
	return !a.isDisturbed(r, name, time.Unix(0, 0))
}

// updatesAutomatically reports whether the cluster may have updated a stack since a time because of an earlier webhook call,
// a new image, or crashes after a deployment.
func (a *area) updatesAutomatically(v *store.View, name string, since time.Time) bool {
	s := a.known(name)
	follows := anyService(v, name, func(s *api.Service) bool { return s.Spec.Labels[api.FollowLabel] != "" })
	return deploysInBackground(v, name, since, true) || s.calledAt.After(since.Add(-faultsLastFor)) || follows && s.pushedAt.After(since.Add(-3*followEvery))
}

// deploysFromGit reports whether the leader has been deploying a commit to a stack since a time.
func deploysFromGit(v *store.View, name string, since time.Time) bool {
	g, ok := v.GitStacks.One(store.ByName, name)
	return ok && (g.Last == nil || g.Last.State == api.GitDeploying || g.Last.EndedAt.After(since))
}

// isExcused reports whether anything but the operation itself may explain the state of its stack.
func (a *area) isExcused(r *play.Run, op *operation) bool {
	v := r.State()
	return a.status(op).overtaken || a.isDisturbed(r, op.stack, op.began) || a.updatesAutomatically(v, op.stack, op.began) ||
		op.ordered && deploysFromGit(v, op.stack, op.began) || !op.ordered && deploysInBackground(v, op.stack, op.began, false)
}

func anyService(v *store.View, stack string, accept func(*api.Service) bool) bool {
	return slices.ContainsFunc(slices.Collect(v.Services.By(store.ByStack, stack)), accept)
}

func imageOf(s *api.Service) string {
	if s.Spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	return s.Spec.TaskTemplate.ContainerSpec.Image
}
