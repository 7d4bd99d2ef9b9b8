package usageview

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// silence returns the reason why a task has no metrics. It returns "" if the task has metrics or does not use
// any resources yet.
func silence(t api.TaskFigures, node api.NodeFigures) string {
	switch {
	case t.Usage != nil || t.Node == "":
		return ""
	case node.Usage == nil && node.Error != "":
		return node.Name + ": " + node.Error
	case t.State == string(swarm.TaskStateRunning):
		return node.Name + ": no metrics for this task yet"
	}
	return ""
}

// partial returns a note that says how many tasks are missing from a total, so that the total is not mistaken
// for complete. reasons has one entry for each task without metrics.
func partial(tasks int, reasons []string) string {
	if len(reasons) == 0 {
		return ""
	}
	missing := len(reasons)
	slices.Sort(reasons)
	reasons = slices.Compact(reasons)
	more := ""
	if n := len(reasons) - 1; n > 0 {
		more = fmt.Sprintf("; and %d more", n)
	}
	return fmt.Sprintf("excludes %d of %d tasks (%s%s)", missing, tasks, reasons[0], more)
}
