package session

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Outbox queues the data that a node must send to the leader until a session picks it up. This includes the
// node's Hello and the latest status report for each of its tasks.
type Outbox struct {
	mu      sync.Mutex
	hello   Hello
	greeted bool                      // greeted is true once hello has been set.
	latest  map[string]api.TaskReport // latest holds the latest status report for each task in the node's desired state.
	unsent  map[string]bool           // unsent is the set of tasks whose latest report still has to be sent.
	rehello bool                      // rehello is true if hello still has to be sent.
	// applied is the number of the latest commit to acknowledge in this session, or 0 if there is none.
	applied uint64
	answers []nodeAnswer    // answers holds the unsent replies to the leader's requests in this session.
	asked   int             // asked is the number of requests from the leader that have not been answered yet.
	usage   []api.TaskUsage // usage holds the resource usage reports that still have to be sent.
	wake    []string        // wake lists the services that should be scaled up from zero.
	clients []string        // clients lists the services that clients have connected to through this node.
	reached bool            // reached is true if the clients list still has to be sent.
	// held is the latest list of ports in use on the host. It is nil until the first list is set.
	held *api.HeldPorts
	// unsentHeld is true if the port list in held still has to be sent.
	unsentHeld bool
	renewal    *pendingRenewal // renewal is nil if no lease renewal is pending.
	renewals   uint64          // renewals counts the lease renewal requests.
	ready      notify.Chan
}

func NewOutbox() *Outbox {
	return &Outbox{latest: map[string]api.TaskReport{}, unsent: map[string]bool{}, ready: notify.NewChan()}
}

// Hello sets the node's description. Nothing is sent before the first call.
func (o *Outbox) Hello(h Hello) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h.WrittenFiles = o.hello.WrittenFiles
	if o.greeted && reflect.DeepEqual(o.hello, h) {
		return
	}
	o.hello, o.greeted, o.rehello = h, true, true
	o.ready.Notify()
}

// WrittenFiles sets Hello.WrittenFiles. The leader stores the list before any task status that is reported later.
func (o *Outbox) WrittenFiles(folders []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.hello.WrittenFiles, folders) {
		return
	}
	o.hello.WrittenFiles = folders
	o.rehello = o.greeted
	o.ready.Notify()
}

// Report queues task status reports to be sent to the leader.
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
		// If a Hello is being sent, the client list goes into the same frame, because the first Hello must
		// include it.
		if len(out) == 0 {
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

// Wake asks the leader to start a task for each of the given services, which are scaled to zero.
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

// Clients tells the leader which services clients have connected to through this node, so that the leader
// sends this node every task of those services. The argument is a sorted list of service IDs, or AnyService.
func (o *Outbox) Clients(services []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if slices.Equal(o.clients, services) {
		return
	}
	o.clients, o.reached = services, true
	o.ready.Notify()
}

// acknowledge queues an acknowledgment that the node has applied the given commit.
func (o *Outbox) acknowledge(number uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.applied = number
	o.ready.Notify()
}

// question records that a request from the leader has arrived and that a reply will follow.
func (o *Outbox) question() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.asked++
}

// answerDelay is how long a reply may wait so that it can be batched with replies to other requests. Reading
// one message costs the leader less than reading several.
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

// resendAll marks all queued state to be sent again in a new session, because a new leader knows only what was
// committed to the store. Usage reports are dropped instead, because the leader would mistake old reports for
// current ones.
func (o *Outbox) resendAll() (greeted bool) {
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

// forget drops the reports for tasks that are no longer in the node's desired state.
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
