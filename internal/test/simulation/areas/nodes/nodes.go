// Package nodes is the simulation's area for the life of nodes and of the cluster itself: joining, roles, removal, lost
// and cloned hosts, tokens, certificates, autolock, cluster backups, recovery and upgrades.
//
// The operator follows docs/reference/nodes.md and docs/reference/failures.md. A procedure that a fault interrupts is completed after
// the last step of the story.
package nodes

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// These are the names of the checkers.
const (
	quorumChecker     = "quorum"
	removalChecker    = "removed-node"
	joinChecker       = "join"
	cloneChecker      = "clone"
	lockChecker       = "autolock"
	restoreChecker    = "restore"
	continuityChecker = "maintenance"
	settingsChecker   = "cluster-settings"
)

const (
	// commandTimeout is how long the operator watches a command.
	commandTimeout = 30 * time.Second
	// calmAfter is how long after a fault the cluster may still be reacting to the fault.
	calmAfter = 30 * time.Second
	// maxHosts limits the hosts of a story, because each one costs processor time.
	maxHosts = 8
)

// area is the state of the actions and checkers in one story.
type area struct {
	planned plans

	// procedures is held exclusively by the actions that take hosts away. An operator who overlapped those with each
	// other, or with a change of roles, could lose the quorum through no fault of the product.
	procedures sync.RWMutex
	// downtimes counts the planned faults that have begun.
	downtimes atomic.Int64
	// updating is held while the operator changes the cluster's settings.
	updating sync.Mutex

	mu      sync.Mutex
	members map[*world.Host]*member
	// unlockKeys has the keys that were ever in effect, newest first.
	unlockKeys []string
	backup     *clusterBackup // the last one, or nil
	// rotatingAt is the time of the last commit during a rotation of the root CA.
	rotatingAt time.Time
	// restoring is the restore that waits for the first commit of its manager, or nil.
	restoring *restoration
	assigned  assignments
	// signaled has the IDs of the containers that were told to stop.
	signaled map[string]bool
	// tasksMovedAt is when a user last made a change that stops or moves tasks.
	tasksMovedAt time.Time
}

// New returns the area for one story.
func New() play.Area {
	a := &area{members: map[*world.Host]*member{}}
	return play.Area{
		Name: "nodes",
		Actions: slices.Concat(a.joinActions(), a.roleActions(), a.removalActions(), a.cloneActions(), a.lockActions(),
			a.recoveryActions(), a.restoreActions(), a.upgradeActions(), a.maintenanceActions(), a.settingsActions(), a.retireActions()),
		Watch:   a.watch,
		Started: a.started,
		Repair:  a.repair,
		Settled: a.settled,
	}
}

func (a *area) watch(r *play.Run) {
	r.Hooks.Change = append(r.Hooks.Change, a.noteUnlockKey)
	r.Hooks.Commit = append(r.Hooks.Commit, a.watchRestore(r), a.watchAssignments(r), a.noteRotation)
	r.Hooks.Restart = append(r.Hooks.Restart, a.restartHost(r))
	a.watchStops(r)
}

func (a *area) started(r *play.Run) {
	for _, h := range r.Hosts() {
		if n := h.Node(); n != nil {
			a.edit(h, func(m *member) { m.role = n.Spec.Role })
		}
	}
	r.Go(func(ctx context.Context) { a.keepUnlocked(ctx, r) })
}

type do = func(*play.Run, story.Args)

// exclusive returns an action that does not overlap with other procedures.
func (a *area) exclusive(action do) do {
	return func(r *play.Run, args story.Args) {
		a.procedures.Lock()
		defer a.procedures.Unlock()
		action(r, args)
	}
}

// shared returns an action that overlaps only with other shared procedures.
func (a *area) shared(action do) do {
	return func(r *play.Run, args story.Args) {
		a.procedures.RLock()
		defer a.procedures.RUnlock()
		action(r, args)
	}
}

// beginDowntime declares that the operator's work takes a host or its daemon away until end is called.
func (a *area) beginDowntime(r *play.Run, h *world.Host) (end func()) {
	a.downtimes.Add(1)
	return r.Facts.Begin(play.Fact{Kind: play.Fault, Host: h.Name, Planned: true})
}

// isCalm reports whether no fault has affected the cluster since a time, apart from the operator's own work.
func isCalm(r *play.Run, since time.Time) bool {
	return !r.Facts.UnplannedFaultSince(since.Add(-calmAfter))
}

// isUndisturbed is like isCalm, but also counts the operator's own work.
func isUndisturbed(r *play.Run, since time.Time) bool {
	since = since.Add(-calmAfter)
	return !r.Facts.HeldSince(since, play.Fact{Kind: play.Fault}) && !r.Facts.HeldSince(since, play.Fact{Kind: play.StateReplaced})
}

// run runs a command on a manager.
func run(r *play.Run, args ...string) world.Outcome { return runOn(r.Manager(), args...) }

func runOn(h *world.Host, args ...string) world.Outcome {
	return h.Run(world.Command{Args: args, Timeout: commandTimeout})
}

// retry calls attempt every two seconds, and reports whether it has succeeded within the timeout.
func retry(r *play.Run, timeout time.Duration, attempt func() bool) bool {
	for deadline := time.Now().Add(timeout); !attempt(); time.Sleep(2 * time.Second) {
		if r.Failed() || time.Now().After(deadline) {
			return false
		}
	}
	return true
}
