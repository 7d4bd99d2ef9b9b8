package api

import (
	"strconv"
	"strings"
)

// StartingTask is a task that has its IP addresses, but is not ready yet. Members of a clustered application become ready
// only after they have reached each other, so the names of such a task resolve already.
type StartingTask struct {
	TaskID   string
	NodeID   string
	Slot     int
	Networks []Attachment
	Hosts    []string `json:",omitempty"` // See Backend.Hosts.
	// Started is true if the task's container runs. It then gets the clients of the virtual IPs while no task is ready.
	Started bool `json:",omitempty"`
}

// MaxStartingTasks limits Endpoint.Starting, which is sent again whenever one of its tasks changes.
const MaxStartingTasks = 128

// ReplicaName returns the name that Docker Compose gives to the container in a slot of a project's service:
// PROJECT-SERVICE-NUMBER. It returns "" if the service belongs to no stack, or if the slot has no number.
func (e *Endpoint) ReplicaName(project string, slot int) string {
	key, inStack := strings.CutPrefix(e.ServiceName, e.Stack+"_")
	if e.Stack == "" || !inStack || slot == 0 {
		return ""
	}
	return project + "-" + key + "-" + strconv.Itoa(slot)
}
