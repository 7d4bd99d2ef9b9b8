package health

import "fmt"

// LostVolume is a volume for which tasks wait because its home node is down. It is the cause of an outage, of which 5xx
// responses and waiting tasks are only symptoms.
type LostVolume struct {
	Name, Node string
	// Service is set if the tasks that wait belong to another service of the stack.
	Service string
}

// Why returns the reason that lists show for a service.
func (l LostVolume) Why() string {
	if l.Service != "" {
		return fmt.Sprintf("requests fail while volume %s of %s is on node %s, which is down", l.Name, l.Service, l.Node)
	}
	return fmt.Sprintf("volume %s is on node %s, which is down", l.Name, l.Node)
}

// Cause returns the headline for the service's problem.
func (l LostVolume) Cause() string { return "Volume " + l.Name + " is not available" }
