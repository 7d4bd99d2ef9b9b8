package stack

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/progress"
	"shoal/internal/api"
)

const (

	// failuresEnough is how many failures in one slot mean that the service does not run. The cluster keeps trying.
	failuresEnough = 3
	// idleFor is how long nothing may be in progress before failed tasks count as failed for good.
	idleFor = 5 * time.Second
)

var (
	// inARow matches the managers' message about a task that waits because earlier ones failed.
	inARow = regexp.MustCompile(`after (\d+) failures in a row`)
	// blamed matches Swarm's message about an update that was paused or rolled back.
	blamed = regexp.MustCompile(`due to failure or early termination of task (\w+)`)
)

// follower watches one service until its result is known.
type follower struct {
	service compose.Service
	id      string
	applied applied
	watch   *progress.Watch
	frame   progress.Frame

	started bool // at least one task has run
	met     bool // all wanted tasks run or have completed
	done    bool
	code    int
	why     string
	failed  *swarm.Task // the last task that failed, or one without a node
	culprit string      // ID of the task that ended an update
	checked *swarm.Task // a task that runs but is not healthy yet

	known map[string]bool // tasks that had failed before the deployment
	stuck time.Time       // since when tasks have no node, or zero
	idle  time.Time       // since when nothing is in progress, or zero
}

func newFollower(service compose.Service, a applied, known map[string]bool) *follower {
	return &follower{service: service, id: a.id, applied: a, watch: progress.NewWatch(service.Spec.Name), known: known}
}

// see evaluates one observation of the service.
func (f *follower) see(o progress.Observation, now time.Time) {
	if api.BeforeRuns(o.Service.UpdateStatus) { // also that of an earlier deployment decides whether the file's spec stays
		f.applied.changed, f.applied.before = true, nil
	}
	if u := o.Service.UpdateStatus; u != nil && !api.BeforeStuck(u) && !progress.Scheduled(o.Service) && f.stale(u) {
		o.Service.UpdateStatus = nil
	}
	var done bool
	var err error
	f.frame, done, err = f.watch.Observe(o, now)
	f.met = f.watch.Converged()
	counts := f.tally(o, now)
	u := o.Service.UpdateStatus
	stuck := f.unplaceable() && now.Sub(f.stuck) >= progress.UnplaceableFor
	before, _ := api.BeforeFailure(u)
	switch {
	case err != nil && before != "" && f.watch.RolledBack():
		f.end(command.ExitRolledBack, err.Error())
	case err != nil:
		f.end(command.ExitFailed, err.Error())
	case done && f.watch.RolledBack():
		f.end(command.ExitRolledBack, "rolled back: "+u.Message)
	case done && !f.met:
		f.end(command.ExitFailed, "updated, but not all of its tasks are running")
	case done, f.met && !f.applied.changed:
		f.end(0, "")
	case progress.Updating(u) && !stuck:
	case counts.most >= failuresEnough && f.failed.Status.State == swarm.TaskStateComplete:
		f.end(command.ExitFailed, fmt.Sprintf("its tasks complete again and again (%d times), and are started again; if that is all they have to do, set restart_policy.condition to on-failure", counts.most))
	case counts.most >= failuresEnough:
		f.end(command.ExitFailed, fmt.Sprintf("its tasks fail again and again (%d times); the cluster goes on trying", counts.most))
	case counts.any && !f.idle.IsZero() && now.Sub(f.idle) >= idleFor:
		f.end(command.ExitFailed, "its tasks have failed, and are not started again")
	case stuck:
		f.end(command.ExitUnplaceable, "tasks without a node; they start as soon as there is one")
	}
	if f.done && u != nil {
		if m := blamed.FindStringSubmatch(u.Message); m != nil {
			f.culprit = m[1]
		}
	}
}

// stale reports whether an update had ended before this deployment.
func (f *follower) stale(u *swarm.UpdateStatus) bool {
	if !f.applied.changed {
		return true
	}
	b := f.applied.before
	return b != nil && b.StartedAt != nil && u.StartedAt != nil && b.StartedAt.Equal(*u.StartedAt)
}

func (f *follower) end(code int, why string) { f.done, f.code, f.why = true, code, why }

// unplaceable reports whether tasks lack a node.
func (f *follower) unplaceable() bool { return !f.stuck.IsZero() }

// tally is the highest number of failures in one slot, and whether there were any at all.
type tally struct {
	most int
	any  bool
}

// tally finds the tasks that show why the service has not converged.
func (f *follower) tally(o progress.Observation, now time.Time) tally {
	type slot struct {
		number int
		node   string
	}
	failures := map[slot]int{}
	var out tally
	var last, before, pending *swarm.Task
	active, mayComplete := false, progress.MeantToEnd(o.Service)
	f.checked = nil
	for i := range o.Tasks {
		t := &o.Tasks[i]
		switch t.Status.State {
		case swarm.TaskStateFailed, swarm.TaskStateRejected, swarm.TaskStateComplete:
			if t.Status.State == swarm.TaskStateComplete {
				f.started = true
				if mayComplete {
					continue
				}
			}
			if f.known[t.ID] {
				if before == nil || t.Status.Timestamp.After(before.Status.Timestamp) {
					before = t
				}
				continue
			}
			s := slot{number: t.Slot}
			if t.Slot == 0 {
				s.node = t.NodeID
			}
			failures[s]++
			out.any = true
			out.most = max(out.most, failures[s])
			if last == nil || t.Status.Timestamp.After(last.Status.Timestamp) {
				last = t
			}
		case swarm.TaskStatePending:
			active = true
			// A task whose restart waits after failures is pending, too.
			if strings.Contains(t.Status.Err, progress.NoNode) && t.DesiredState != swarm.TaskStateShutdown && t.DesiredState != swarm.TaskStateRemove {
				pending = t
			}
			// Failures before the deployment count: as many new ones would take minutes, due to the backoff.
			if m := inARow.FindStringSubmatch(t.Status.Err); m != nil {
				if n, err := strconv.Atoi(m[1]); err == nil {
					out.most = max(out.most, n)
				}
			}
		case swarm.TaskStateRunning:
			f.started = true
		default:
			active = active || !api.Terminal(t.Status.State)
			if t.Status.State == swarm.TaskStateStarting && t.Status.ContainerStatus != nil && t.Status.ContainerStatus.PID > 0 {
				f.started, f.checked = true, t
			}
		}
	}
	if f.failed = last; last == nil && out.most > 0 {
		f.failed = before
	}
	if pending != nil && !f.met {
		f.failed = pending
	}
	stuck := pending != nil && !f.met
	if u := o.Service.UpdateStatus; progress.Updating(u) { // old tasks may be about to make room
		stuck = strings.Contains(u.Message, progress.WaitsForNode)
	}
	f.stuck = progress.Since(f.stuck, stuck, now)
	f.idle = progress.Since(f.idle, !active && !f.met, now)
	return out
}

// defaultInterval is the engine's default between two health checks.
const defaultInterval = 30 * time.Second

// healthWait returns why a running task is not ready: its own reason, or else that its health check has not passed.
func healthWait(t *swarm.Task, now time.Time) string {
	if t == nil {
		return ""
	}
	if t.Status.Err != "" {
		return ": " + t.Status.Err
	}
	first := defaultInterval
	if c := t.Spec.ContainerSpec; c != nil && c.Healthcheck != nil && c.Healthcheck.Interval != 0 {
		first = c.Healthcheck.Interval
	}
	if now.Sub(t.Status.Timestamp) < first {
		return fmt.Sprintf("; a task runs whose first health check is still due: they are %s apart (healthcheck.interval)", first)
	}
	return "; a task runs, and no health check of it has passed yet"
}

// combine merges the frames of all services: one line for each, then the tasks that are not running yet.
func combine(followers []*follower) progress.Frame {
	var all progress.Frame
	width := 0
	for _, f := range followers {
		width = max(width, len(f.service.Spec.Name))
	}
	for _, f := range followers {
		state := ""
		switch {
		case f.done && f.code == command.ExitRolledBack:
			state = "rolled back"
		case f.done && f.code != 0:
			state = f.why
		case f.done:
			state = "converged"
		case len(f.frame.Overall) > 0:
			state = strings.TrimPrefix(f.frame.Overall[0], "overall progress: ")
			if f.frame.Remaining > 0 {
				state += ", verifying that they are stable"
			}
		}
		all.Overall = append(all.Overall, fmt.Sprintf("%-*s  %s", width, f.service.Spec.Name, state))
		if note := f.frame.Note; note != "" && !f.done {
			if f.watch.RolledBack() {
				note = "rolling back" // the report has the reason
			}
			all.Note = strings.TrimPrefix(all.Note+"; "+f.service.Spec.Name+": "+note, "; ")
		}
		if f.done {
			continue
		}
		for _, slot := range f.frame.Slots {
			if slot.State != "running" && (slot.State != "" || slot.Err != "") {
				slot.Label = f.service.Spec.Name + " " + slot.Label
				all.Slots = append(all.Slots, slot)
			}
		}
	}
	return all
}
