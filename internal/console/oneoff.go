package console

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// IsMigration reports whether the task runs the command that precedes an update.
func (s slot) IsMigration() bool { return s.Labels[api.OneOffLabel] == string(api.OneOffBefore) }

func isOneOff(t swarm.Task) bool { return t.Labels[api.OneOffLabel] != "" }

// splitOneOffs separates migrations and the commands of "shoal run" from a service's own tasks. The newest one-off
// task is first.
func splitOneOffs(all []slot) (tasks, oneOffs []slot) {
	for _, s := range all {
		if isOneOff(s.Task) {
			oneOffs = append(oneOffs, s)
		} else {
			tasks = append(tasks, s)
		}
	}
	slices.SortStableFunc(oneOffs, func(a, b slot) int { return b.CreatedAt.Compare(a.CreatedAt) })
	return tasks, oneOffs
}
