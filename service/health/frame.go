package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Frame is the content of the progress display at one moment.
type Frame struct {
	// State says how far the tasks have come. Overall has it with a label, as Docker prints it, and further lines.
	State   string
	Overall []string
	Slots   []Slot
	// Note is a message about the whole service, such as the reason for a rollback.
	Note string
	// Verify is the status line of the check that the tasks are stable. It is "Waiting" while Remaining
	// counts down, and the final message afterwards.
	Verify    string
	Remaining time.Duration
	// VerifiedAt is the exact end of that countdown.
	VerifiedAt time.Time
	// Job is set if the tasks are meant to complete, so that there is nothing to verify.
	Job bool

	met bool // true if all desired tasks are running or have completed
	// none is true for a global service or job that has no tasks.
	none bool
	// again is true if the only reason for missing tasks is that they have completed and will be restarted.
	again bool
	// lost is the number of tasks that have exited and apparently will not be restarted. It is 0 while other
	// tasks are still starting. why is the error or final state of one of the exited tasks.
	lost int
	why  string
}

// Slot is the line that the progress display shows for one task.
type Slot struct {
	Label string // the slot number, such as "1/3", or a node ID
	State string
	// Step is how far the task has progressed towards the running state, on a scale from 0 to Steps.
	Step int
	// Err is the error of the task, or the error of the previous task in the same slot.
	Err string
}

// order ranks the task states in the order in which a task passes through them. Tasks in states that are not
// listed here are ignored.
var order = map[swarm.TaskState]int{
	swarm.TaskStateNew:       1,
	swarm.TaskStateAllocated: 2,
	swarm.TaskStatePending:   3,
	swarm.TaskStateAssigned:  4,
	swarm.TaskStateAccepted:  5,
	swarm.TaskStatePreparing: 6,
	swarm.TaskStateReady:     7,
	swarm.TaskStateStarting:  8,
	swarm.TaskStateRunning:   9,
	swarm.TaskStateComplete:  10,
	swarm.TaskStateShutdown:  11,
	swarm.TaskStateFailed:    12,
	swarm.TaskStateRejected:  13,
}

// Steps is the number of task states up to and including the running state.
const Steps = 9

func ended(s swarm.TaskState) bool { return order[s] > Steps }

func (w *Watch) frame(o Observation) Frame {
	mode := o.Service.Spec.Mode
	switch {
	case stopped(o.Service):
		return stopping(o)
	case o.Service.JobStatus != nil && o.Service.Spec.Labels["swarm.cronjob.enable"] != "":
		return job(o)
	case mode.Global != nil:
		return global(o)
	case mode.ReplicatedJob != nil, mode.GlobalJob != nil:
		return job(o)
	default:
		return replicated(o)
	}
}

// attempts summarizes the tasks of one slot: the current task, the task that exited last, and the latest error.
type attempts struct {
	current *swarm.Task
	last    *swarm.Task
	err     string
	errAt   time.Time
	// failedCreated is the creation time of the task with the latest error.
	failedCreated time.Time
	// workedCreated is the creation time of the newest task that has run without an error.
	workedCreated time.Time
}

func (a *attempts) add(t *swarm.Task) {
	if ended(t.Status.State) && (a.last == nil || t.Status.Timestamp.After(a.last.Status.Timestamp)) {
		a.last = t
	}
	if msg := t.Status.Err; msg != "" && !t.Status.Timestamp.Before(a.errAt) {
		a.err, a.errAt = msg, t.Status.Timestamp
		a.failedCreated = t.CreatedAt
	}
	hasWorked := t.Status.Err == "" && order[t.Status.State] >= Steps && t.Status.ContainerStatus != nil
	if hasWorked && t.CreatedAt.After(a.workedCreated) {
		a.workedCreated = t.CreatedAt
	}
	if a.current == nil || better(t, a.current) {
		a.current = t
	}
}

// better reports whether task a rather than task b should be shown for a slot. Tasks that are supposed to run
// are preferred, then tasks that have not exited, then tasks in a more advanced state. If both tasks have
// exited, the newer task is preferred.
func better(a, b *swarm.Task) bool {
	if x, y := ended(a.DesiredState), ended(b.DesiredState); x != y {
		return y
	}
	if x, y := ended(a.Status.State), ended(b.Status.State); x != y {
		return y
	} else if x && !a.CreatedAt.Equal(b.CreatedAt) {
		return a.CreatedAt.After(b.CreatedAt)
	}
	if order[a.DesiredState] != order[b.DesiredState] {
		return order[a.DesiredState] > order[b.DesiredState]
	}
	if order[a.Status.State] != order[b.Status.State] {
		return order[a.Status.State] > order[b.Status.State]
	}
	return a.CreatedAt.After(b.CreatedAt)
}

func (a *attempts) slot(label string) Slot {
	s := Slot{Label: label}
	if a == nil || a.current == nil {
		return s
	}
	s.State = string(a.current.Status.State)
	s.Step = min(order[a.current.Status.State], Steps)
	hasRecovered := a.workedCreated.After(a.failedCreated) && a.current.Status.Err == ""
	if !a.running() && !hasRecovered {
		s.Err = a.err
	}
	if ended(a.current.Status.State) && a.current.Status.State != swarm.TaskStateComplete {
		s.Step = 0
	}
	return s
}

func (a *attempts) running() bool {
	return a.current.Status.State == swarm.TaskStateRunning && !ended(a.current.DesiredState)
}

// over reports whether the slot's latest task has exited without being shut down and has not been replaced yet.
func (a *attempts) over() bool {
	return ended(a.current.Status.State) && a.current.Status.State != swarm.TaskStateShutdown
}

// completed reports whether the slot's task has completed successfully and is not about to be restarted.
func (a *attempts) completed(s swarm.Service) bool {
	if !MeantToEnd(s) || a.last == nil || a.last.Status.State != swarm.TaskStateComplete {
		return false
	}
	return a.over() || a.current.DesiredState == swarm.TaskStateReady && restartsLater(s.Spec.TaskTemplate.RestartPolicy)
}

// timer is the shortest restart delay at which a service is treated as periodic. The tasks of a periodic
// service run, complete, and run again later.
const timer = time.Minute

func restartsLater(p *swarm.RestartPolicy) bool {
	return p != nil && (p.Condition == "" || p.Condition == swarm.RestartPolicyConditionAny) && p.Delay != nil && *p.Delay >= timer
}

// MeantToEnd reports whether a service's tasks are expected to complete.
func MeantToEnd(s swarm.Service) bool {
	if s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil {
		return true
	}
	p := s.Spec.TaskTemplate.RestartPolicy
	staysExited := p != nil && (p.Condition == swarm.RestartPolicyConditionNone || p.Condition == swarm.RestartPolicyConditionOnFailure)
	return restartsLater(p) || staysExited && !MustKeepRunning(s.Spec)
}

// count compares the number of running or completed slots of a service with the desired number, and records
// the result in the frame.
func (f *Frame) count(s swarm.Service, slots []*attempts, want int) {
	there, failed := 0, false
	for _, a := range slots {
		if a.running() || a.completed(s) {
			there++
			continue
		}
		if a.over() {
			f.lost, f.why = f.lost+1, cmp.Or(a.err, string(a.current.Status.State))
		}
		if a.last != nil {
			complete := a.last.Status.State == swarm.TaskStateComplete
			f.again, failed = f.again || complete, failed || !complete
		}
	}
	f.again = f.again && !failed
	if there+f.lost < want {
		f.lost = 0 // Other tasks have yet to start, so do not report failed tasks yet.
	}
	f.setState(fmt.Sprintf("%d out of %d tasks", there, want))
	f.met = there >= want
}

// group groups tasks by a key. It skips tasks on nodes that are down.
func group[K comparable](o Observation, key func(swarm.Task) (K, bool)) map[K]*attempts {
	groups := map[K]*attempts{}
	for i := range o.Tasks {
		t := &o.Tasks[i]
		k, ok := key(*t)
		if !ok || o.Down[t.NodeID] || o.stays(*t) || order[t.Status.State] == 0 {
			continue
		}
		waits := t.Status.State == swarm.TaskStateRunning && o.Task(*t).Reason.Code == api.ReasonWaitsForGroup
		if waits && o.Update().InProgress() {
			t = new(*t)
			t.Status.State = swarm.TaskStateStarting // The update waits for the task's sidecars, and may still fail.
		}
		if groups[k] == nil {
			groups[k] = &attempts{}
		}
		groups[k].add(t)
	}
	return groups
}

func replicated(o Observation) Frame {
	want := 1
	if m := o.Service.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		want = int(*m.Replicas)
	}
	away := staying(o)
	want = max(0, want-away)
	slots := group(o, func(t swarm.Task) (int, bool) { return t.Slot, t.DesiredState != swarm.TaskStateRemove })
	// Slots that are being removed are not displayed. After scaling down, the removed slots may have lower
	// numbers than the remaining slots, so the displayed lines are renumbered.
	var numbers, over []int
	for _, number := range slices.Sorted(maps.Keys(slots)) {
		if a := slots[number]; !ended(a.current.DesiredState) {
			numbers = append(numbers, number)
		} else if a.over() {
			over = append(over, number) // The slot's task has exited and has not been replaced so far.
		}
	}
	if missing := want - len(numbers); missing > 0 {
		numbers = append(numbers, over[:min(missing, len(over))]...)
		slices.Sort(numbers)
	}

	var f Frame
	var counted []*attempts
	for i := range want {
		var a *attempts
		if i < len(numbers) {
			a = slots[numbers[i]]
			counted = append(counted, a)
		}
		f.Slots = append(f.Slots, a.slot(fmt.Sprintf("%d/%d", i+1, want)))
	}
	f.count(o.Service, counted, want)
	if away > 0 {
		f.setState(fmt.Sprintf("%s, and %d on nodes that are down (%s)", f.State, away, api.StayLabel))
	}
	return f
}

// staying counts the tasks that are not replaced while their nodes are down. The progress display does not
// wait for such tasks, because that could take days.
func staying(o Observation) (n int) {
	for _, t := range o.Tasks {
		if o.stays(t) {
			n++
		}
	}
	return n
}

// stays reports whether a task is not replaced although its node is down.
func (o Observation) stays(t swarm.Task) bool {
	return api.TaskStatusReason(t.Status, o.TaskReasons[t.ID]).Code == api.ReasonStaysOnNode
}

func global(o Observation) Frame {
	nodes := group(o, func(t swarm.Task) (string, bool) { return t.NodeID, t.NodeID != "" })
	var f Frame
	var counted []*attempts
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		// Skip a task that was stopped and not replaced: its node is no longer eligible for the service.
		if a := nodes[id]; !ended(a.current.DesiredState) || a.over() {
			counted = append(counted, a)
			f.Slots = append(f.Slots, a.slot(id[:min(len(id), 12)]))
		}
	}
	if len(counted) == 0 {
		empty := frameWith("waiting for new tasks")
		empty.none = true
		return empty
	}
	f.count(o.Service, counted, len(counted))
	return f
}

// job returns the progress frame for a job. Running and failed tasks get a line each, while completed tasks
// are only counted.
func job(o Observation) Frame {
	f := Frame{Job: true}
	if o.Service.JobStatus == nil {
		f.setJobState("waiting for the job to start")
		return f
	}
	iteration := o.Service.JobStatus.JobIteration.Index
	tasks := group(o, func(t swarm.Task) (string, bool) {
		if t.JobIteration == nil || t.JobIteration.Index != iteration {
			return "", false
		}
		if m := o.Service.Spec.Mode; m.GlobalJob != nil || m.Global != nil {
			return t.NodeID, t.NodeID != ""
		}
		return strconv.Itoa(t.Slot), true
	})
	total, concurrent := len(tasks), len(tasks)
	if m := o.Service.Spec.Mode.ReplicatedJob; m != nil {
		total, concurrent = 1, 1
		if m.MaxConcurrent != nil {
			total, concurrent = int(*m.MaxConcurrent), int(*m.MaxConcurrent)
		}
		if m.TotalCompletions != nil {
			total = int(*m.TotalCompletions)
		}
	}
	complete, active, lost := 0, 0, 0
	shorterFirst := func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
	for _, key := range slices.SortedFunc(maps.Keys(tasks), shorterFirst) {
		a := tasks[key]
		switch {
		case a.current.Status.State == swarm.TaskStateComplete:
			complete++
			continue
		case !ended(a.current.Status.State):
			active++
		default:
			lost++
		}
		label := key
		if n, err := strconv.Atoi(key); err == nil {
			label = fmt.Sprintf("%d/%d", n+1, total)
		}
		f.Slots = append(f.Slots, a.slot(label[:min(len(label), 12)]))
	}
	f.setJobState(fmt.Sprintf("%d out of %d complete", complete, total))
	f.Overall = append(f.Overall, fmt.Sprintf("active tasks: %d out of %d tasks", active, min(concurrent, total-complete)))
	f.met = complete >= total && (total > 0 || o.Service.Spec.Mode.ReplicatedJob != nil)
	f.none = total == 0 && !f.met
	if active == 0 && complete+lost >= total {
		f.lost = lost
	}
	return f
}

// Scheduled reports whether a service is a scheduled job that currently has no run for a client to wait for.
// The status of such a service says when the next run is due.
func Scheduled(s swarm.Service) bool {
	return s.JobStatus != nil && !stopped(s) && s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStateCompleted
}

// RunNote returns the status message of a scheduled job, which says when the next run is due and gives the
// progress or result of the last run. It returns "" for other services.
func RunNote(s swarm.Service) string {
	if u := s.UpdateStatus; Scheduled(s) || s.JobStatus != nil && !stopped(s) && u != nil && u.State == "" {
		return u.Message
	}
	return ""
}

// scheduled returns the final frame for a scheduled job. If the Watch has seen a run in progress, the frame
// shows the result of that run. Otherwise, the frame shows when the next run is due.
func (w *Watch) scheduled(f Frame, u Update) (Frame, bool, error) {
	if w.ran && f.lost > 0 {
		return f, true, fmt.Errorf("job failed: %s", u.Message)
	}
	w.completed = true
	f.Verify = "job complete"
	if !w.ran {
		f.State = "job is waiting for its next scheduled run"
		if u.Reason.Code == api.ReasonNoSchedule {
			f.State = "job was not started"
		}
		f.Overall, f.Slots, f.Verify = []string{f.State}, nil, u.Message
	}
	return f, true, nil
}

func stopped(s swarm.Service) bool {
	settings, _ := api.ReadSettings(s.Spec.Labels)
	return settings.Stopped
}

// stopping returns the progress frame for a stopped service. The frame shows how many tasks are still running.
func stopping(o Observation) Frame {
	left := 0
	for _, t := range o.Tasks {
		if !ended(t.Status.State) && order[t.Status.State] != 0 && !o.Down[t.NodeID] {
			left++
		}
	}
	if left == 1 {
		return frameWith("1 task still to stop")
	}
	return frameWith(fmt.Sprintf("%d tasks still to stop", left))
}

func frameWith(state string) (f Frame) {
	f.setState(state)
	return f
}

func (f *Frame) setState(state string) {
	f.State, f.Overall = state, []string{"overall progress: " + state}
}

func (f *Frame) setJobState(state string) {
	f.State, f.Overall = state, []string{"job progress: " + state}
}
