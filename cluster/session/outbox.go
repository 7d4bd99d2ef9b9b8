package session

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Outbox has what a node must send until a session takes it: its Hello, and the
// last report on each of its tasks.
type Outbox struct {
	mu      sync.Mutex
	hello   Hello
	greeted bool                      // hello is set
	latest  map[string]api.TaskReport // last report on each task in the state
	unsent  map[string]bool           // tasks whose last report must be sent
	rehello bool                      // hello must be sent
	applied uint64                    // the last commit to acknowledge in this session; 0 if none
	answers []nodeAnswer              // to questions in this session
	asked   int                       // questions that are not answered yet
	usage   []api.TaskUsage           // to be sent
	wake    []string                  // services to wake
	clients []string                  // services that clients have reached through this node
	reached bool                      // clients must be sent
	held    *api.HeldPorts            // the last list; nil before the first
	// unsentHeld says that held must be sent.
	unsentHeld bool
	renewal    *pendingRenewal // nil if no lease waits for one
	renewals   uint64          // counts the requests
	ready      notify.Chan
}

func NewOutbox() *Outbox {
	return &Outbox{latest: map[string]api.TaskReport{}, unsent: map[string]bool{}, ready: notify.NewChan()}
}

// Hello sets the node's description. Nothing is sent before the first call.
func (o *Outbox) Hello(h Hello) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.greeted && reflect.DeepEqual(o.hello, h) {
		return
	}
	o.hello, o.greeted, o.rehello = h, true, true
	o.ready.Notify()
}

// Report adds reports on tasks.
func (o *Outbox) Report(reports []api.TaskReport) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range reports {
		o.latest[r.TaskID] = r
		o.unsent[r.TaskID] = true
	}
	o.ready.Notify()
}

// take returns the frames to send now.
func (o *Outbox) take() []nodeFrame {
	o.mu.Lock()
	defer o.mu.Unlock()
	var out []nodeFrame
	if o.rehello {
		h := o.hello
		out = append(out, nodeFrame{Hello: &h})
		o.rehello = false
	}
	if o.reached {
		if len(out) == 0 { // the first Hello must have them
			out = append(out, nodeFrame{})
		}
		out[0].Clients, o.reached = &clients{o.clients}, false
	}
	for id := range o.unsent {
		r := o.latest[id]
		out = append(out, nodeFrame{Report: &r})
	}
	clear(o.unsent)
	for i := range o.answers {
		out = append(out, nodeFrame{Answer: &o.answers[i]})
	}
	o.answers = nil
	if o.applied > 0 {
		out = append(out, nodeFrame{Applied: o.applied})
		o.applied = 0
	}
	if len(o.wake) > 0 {
		out = append(out, nodeFrame{Wake: o.wake})
		o.wake = nil
	}
	if o.unsentHeld {
		out = append(out, nodeFrame{HeldPorts: o.held})
		o.unsentHeld = false
	}
	return append(append(out, o.takeRenewal()...), o.takeUsage()...)
}

// Wake asks for a task of each of these services, which have none.
func (o *Outbox) Wake(services []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, id := range services {
		if !slices.Contains(o.wake, id) {
			o.wake = append(o.wake, id)
		}
	}
	o.ready.Notify()
}

// Clients tells the leader which services clients have reached through this node, by ID, in
// order, or AnyService: of these, it is to know every task.
func (o *Outbox) Clients(services []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.clients, services) {
		return
	}
	o.clients, o.reached = services, true
	o.ready.Notify()
}

// acknowledge records that a commit was applied.
func (o *Outbox) acknowledge(number uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.applied = number
	o.ready.Notify()
}

// question announces an answer.
func (o *Outbox) question() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.asked++
}

// answerDelay is how long an answer may wait for those to other questions: to read one
// message costs the leader less than to read several.
const answerDelay = 10 * time.Millisecond

func (o *Outbox) answered(a nodeAnswer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answers = append(o.answers, a)
	if o.asked--; o.asked > 0 {
		time.AfterFunc(answerDelay, o.ready.Notify)
		return
	}
	o.ready.Notify()
}

// again marks everything to be sent again: a new leader knows only what was
// committed. It would take old reports on usage for present ones.
func (o *Outbox) again() (greeted bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reached = len(o.clients) > 0
	o.rehello, o.applied, o.answers, o.usage, o.unsentHeld = o.greeted, 0, nil, nil, o.held != nil
	for id := range o.latest {
		o.unsent[id] = true
	}
	if o.renewal != nil {
		o.renewal.sent = false
	}
	return o.greeted
}

// forget drops reports on tasks that are not in the state any more.
func (o *Outbox) forget(s *api.NodeState) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range o.latest {
		if s.Tasks[id] == nil {
			delete(o.latest, id)
			delete(o.unsent, id)
		}
	}
}
