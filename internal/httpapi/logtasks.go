package httpapi

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	loggedTaskTime = 15 * time.Minute
	maxLoggedTasks = 100_000
)

// loggedTasks remembers the tasks whose lines were recently sent through Docker's API. "docker service logs"
// inspects the task of each line, and stops with an error if that fails.
type loggedTasks struct {
	mu     sync.Mutex
	byID   map[string]loggedTask
	expiry *time.Timer
}

type loggedTask struct{ serviceID, nodeID, name string }

// addAll remembers the tasks in a node's answer.
func (l *loggedTasks) addAll(a *nodeLog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil || len(l.byID) > maxLoggedTasks {
		l.byID = map[string]loggedTask{}
	}
	for _, t := range a.index.Tasks {
		if t.ID != "" {
			l.byID[t.ID] = loggedTask{t.ServiceID, a.node.NodeID, t.Name}
		}
	}
	if l.expiry == nil {
		l.expiry = time.AfterFunc(loggedTaskTime, l.clear)
	}
	l.expiry.Reset(loggedTaskTime)
}

func (l *loggedTasks) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byID = nil
}

// find describes a removed task, if its service exists and the caller may read it.
func (l *loggedTasks) find(c *control.Control, id string) (swarm.Task, bool) {
	l.mu.Lock()
	t, isKnown := l.byID[id]
	l.mu.Unlock()
	if _, isVisible := c.Visible().Services.Get(t.serviceID); !isKnown || !isVisible {
		return swarm.Task{}, false
	}
	out := swarm.Task{
		ID: id, ServiceID: t.serviceID, NodeID: t.nodeID, DesiredState: swarm.TaskStateRemove,
		Spec:   swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}},
		Status: swarm.TaskStatus{State: swarm.TaskStateRemove, Message: "removed from the task history; only its log is kept"},
	}
	place := t.name[strings.LastIndexByte(t.name, '.')+1:]
	if slot, err := strconv.Atoi(place); err == nil {
		out.Slot = slot
	} else if place != t.nodeID {
		out.Labels = map[string]string{api.OneOffLabel: place}
	}
	return out, true
}
