package health

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Cause says in a few words why a task does not serve, for use as a headline above the full error. It returns "" if
// the cause is not known.
func Cause(t Task) string {
	container := t.Status.ContainerStatus
	switch involves := t.Reason.Involves; {
	case involves(api.ReasonOOMKilled):
		return "Out of memory"
	case involves(api.ReasonNoImage):
		return "The image is not available"
	case involves(api.ReasonPortInUse):
		return "A published port is already in use"
	case involves(api.ReasonVolumeMissing):
		return "The data of a volume is missing"
	case t.Reason.Volume:
		return "A volume is not available"
	case involves(api.ReasonNoSuitableNode):
		return "No node can run the task"
	case involves(api.ReasonWaitsForWriter):
		return "Another container still writes the data"
	case involves(api.ReasonWaitsForLease):
		return "The previous task may still be running"
	case t.DownNode != "", involves(api.ReasonStaysOnNode):
		return "The task's node is down"
	case involves(api.ReasonStartFailed), t.Status.State == swarm.TaskStateRejected:
		return "The container cannot start"
	case t.Unhealthy, involves(api.ReasonNotHealthyYet):
		return "The health check fails"
	// Higher codes mean a signal, which shoal may have sent for another reason, such as a failed health check.
	case container != nil && container.ExitCode > 0 && container.ExitCode < 128:
		return fmt.Sprintf("The program exited with code %d", container.ExitCode)
	}
	return ""
}
