package deployments

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxLog limits the size of a log's events in JSON. A log must fit into one Raft entry together with its deployment.
const maxLog = 96 << 10

// positionsPerRun separates the positions of a deployment's runs. A leader may be lost with events that a client has seen
// and the store has not. The events of the next leader must still come after those.
const positionsPerRun = 1 << 32

// Logs holds the logs of the deployments that this manager is running. Clients read them from here without a delay, while
// the store gets a copy only now and then. The zero value is ready to use, and all methods are safe for concurrent use.
type Logs struct {
	mu      sync.Mutex
	open    map[string]*Log
	changed chan struct{}
}

// Log is the bounded log of one running deployment.
type Log struct {
	all *Logs
	id  string
	// The fields below are guarded by all.mu.
	entries []entry
	size    int
	last    uint64
}

type entry struct {
	api.DeploymentEvent
	size int
}

// Open begins the log of a deployment's run with the events of earlier runs. The caller must close the log.
func (l *Logs) Open(d *api.StoredDeployment, earlier []api.DeploymentEvent) *Log {
	log := &Log{all: l, id: d.ID, last: d.Runs * positionsPerRun}
	for _, e := range earlier {
		log.append(e)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[string]*Log{}
	}
	l.open[d.ID] = log
	return log
}

// Read returns the events of a deployment if its log is open. changed is closed at the next change of any log.
func (l *Logs) Read(id string) (events []api.DeploymentEvent, isOpen bool, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	if log := l.open[id]; log != nil {
		return log.events(), true, l.changed
	}
	return nil, false, l.changed
}

func (l *Logs) notify() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Add appends an event, and drops the oldest events if the log gets too large.
func (l *Log) Add(e api.DeploymentEvent) {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	l.last++
	e.Position = l.last
	l.append(e)
	l.all.notify()
}

func (l *Log) append(e api.DeploymentEvent) {
	raw, _ := json.Marshal(storedForm(e)) // An event has only types that can be encoded.
	if len(raw) > maxLog {
		return
	}
	if e.Type == api.EventProgress {
		l.drop(slices.IndexFunc(l.entries, func(old entry) bool { return old.Type == api.EventProgress }))
	}
	l.entries = append(l.entries, entry{e, len(raw)})
	l.size += len(raw)
	for l.size > maxLog {
		// The history of the tasks goes first, because a large update would otherwise displace builds and migrations.
		l.drop(max(0, slices.IndexFunc(l.entries, func(old entry) bool { return old.Type == api.EventTasks })))
	}
}

func (l *Log) drop(i int) {
	if i >= 0 {
		l.size -= l.entries[i].size
		l.entries = slices.Delete(l.entries, i, i+1)
	}
}

// Events returns a copy of the events to store, the oldest first.
func (l *Log) Events() []api.DeploymentEvent {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	events := l.events()
	for i, e := range events {
		events[i] = storedForm(e)
	}
	return events
}

// maxStoredStates limits the services in a stored progress event. Clients of a running deployment get all services.
const maxStoredStates = 100

// storedForm leaves out the unfinished services, which are only valid while this run lasts. Of many services, it keeps
// those that have not succeeded.
func storedForm(e api.DeploymentEvent) api.DeploymentEvent {
	all := e.Progress
	if all == nil {
		return e
	}
	kept := *all
	kept.Unfinished, e.Progress = nil, &kept
	if len(all.States) <= maxStoredStates || len(all.States) != len(all.Services) {
		return e
	}
	kept.Services, kept.States = nil, nil
	for i, state := range all.States {
		if state.Result != api.ReleaseSucceeded && len(kept.States) < maxStoredStates {
			kept.Services, kept.States = append(kept.Services, all.Services[i]), append(kept.States, state)
		}
	}
	kept.Services = append(kept.Services, fmt.Sprintf("%d more services are not listed", len(all.States)-len(kept.States)))
	return e
}

func (l *Log) events() []api.DeploymentEvent {
	events := make([]api.DeploymentEvent, len(l.entries))
	for i, e := range l.entries {
		events[i] = e.DeploymentEvent
	}
	return events
}

// Close makes readers use the stored copy of the log again.
func (l *Log) Close() {
	l.all.mu.Lock()
	defer l.all.mu.Unlock()
	if l.all.open[l.id] == l {
		delete(l.all.open, l.id)
	}
	l.all.notify()
}
