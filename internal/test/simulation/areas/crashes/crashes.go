// Package crashes is the simulation's area that kills the leader right after a chosen commit of an operation. Its checker
// "crash-points" requires the same end state as without the crash.
//
// Random stories do not use this area. "simulate crashes" plays the stories in package points, once for each commit.
package crashes

import (
	"cmp"
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/areas/crashes/points"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const checker = "crash-points"

// cleanupTime is how long commits still count after the last step. The leader completes some operations in the background.
const cleanupTime = 12 * time.Second

// area is the state of the actions and the checker in one story.
type area struct {
	mu sync.Mutex
	// before is the cluster's state when the operation began. It is nil in a story without a crash point.
	before *store.View
	// records has the records in each volume when the operation began.
	records map[string][]string

	isCounting bool
	commits    int
	crashAfter int // 0 for no crash
	downtime   time.Duration
	hasCrashed bool
	// isDown is true from the crash until the daemon runs again.
	isDown bool

	// failed is the last command of the operation if that command has failed.
	failed *failedCommand
	// hasRepeatedMove is true if a move has failed because its node was down, and the operator has repeated the move.
	hasRepeatedMove bool
	// jobRuns counts the containers of jobs and one-off tasks that have started since the operation began, by service.
	jobRuns map[string]int
	// expected has the required text of each part of the end state.
	expected map[string]string
}

// New returns the area for one story.
func New() play.Area {
	a := &area{jobRuns: map[string]int{}, expected: map[string]string{}}
	return play.Area{
		Name: "crashes",
		Actions: []play.Action{
			{Name: points.CrashAction, Do: a.beginOperation},
			{Name: "complete-command", Do: a.completeCommand},
			{Name: points.ExpectAction, Do: a.expect},
		},
		Watch: func(r *play.Run) {
			r.Hooks.Commit = append(r.Hooks.Commit, func(_ context.Context, h *world.Host, _ *store.View) { a.committed(r, h) })
			// A continuous backup commits at its target.
			r.Hooks.TargetChange = append(r.Hooks.TargetChange, func() { a.committed(r, r.Leader()) })
			r.Hooks.Command = append(r.Hooks.Command, a.noteCommand)
			r.Hooks.Engine = append(r.Hooks.Engine, a.noteJobRun)
		},
		Repair: a.endOperation,
		Check:  a.checkEndState,
	}
}

// beginOperation begins to count commits. With "after", the leader is killed after that many, and stays down for the time in "for".
func (a *area) beginOperation(r *play.Run, args story.Args) {
	// With one manager, the operator's daemon is the one that crashes. With more, the operator's daemon forwards to it.
	for _, h := range r.Hosts() {
		if n := h.Node(); n != nil && n.Role == swarm.NodeRoleManager && h != r.Leader() && h.DaemonResponds() {
			r.PreferManager(h)
		}
	}
	before := r.State()
	records := recordsByVolume(r, before)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.before, a.records = before, records
	a.isCounting = true
	a.commits = 0
	a.crashAfter = args.Int("after")
	a.downtime = cmp.Or(args.Duration("for"), points.DefaultDowntime)
}

// committed counts a commit, and kills the leader before it learns that the chosen commit has succeeded.
func (a *area) committed(r *play.Run, leader *world.Host) {
	a.mu.Lock()
	if !a.isCounting {
		a.mu.Unlock()
		return
	}
	a.commits++
	number, downtime, isDue := a.commits, a.downtime, a.commits == a.crashAfter
	if isDue {
		a.hasCrashed, a.isDown = true, true
	}
	a.mu.Unlock()
	r.Tracef("%s: commit %d of the operation", leader.Name, number)
	if !isDue {
		return
	}
	r.SetValue(points.CrashedValue, "true")
	endFault := r.Facts.Begin(play.Fact{Kind: play.Fault, Host: leader.Name})
	leader.CrashDaemon(downtime)
	go func() {
		world.Until(downtime+time.Minute, leader.DaemonResponds)
		endFault()
		a.mu.Lock()
		defer a.mu.Unlock()
		a.isDown = false
	}()
}

// endOperation stops counting commits, and waits until a killed daemon runs again.
func (a *area) endOperation(r *play.Run) {
	if !a.hasOperation() {
		return
	}
	time.Sleep(cleanupTime)
	a.mu.Lock()
	a.isCounting = false
	r.SetValue(points.CommitsValue, strconv.Itoa(a.commits))
	a.mu.Unlock()
	a.awaitRestart()
}

func (a *area) hasOperation() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.before != nil
}

func (a *area) awaitRestart() {
	world.Until(play.ConvergeWithin, func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return !a.isDown
	})
}
