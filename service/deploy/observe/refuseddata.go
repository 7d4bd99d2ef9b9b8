package observe

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// refusedDataHint returns the line that points to the manual if a task has failed because its database cannot read the
// files of another version. Only the task's output shows that: an image can have any name, and most failures of a new
// image on existing data have other causes.
func refusedDataHint(t swarm.Task, output []string) []string {
	log := strings.Join(output, "\n")
	byServer := strings.Contains(log, "database files are incompatible with server")
	// From version 18 on, the entrypoint of the official image refuses before the server starts. It prints the same
	// sentence for a mount at the former path that has no data.
	byEntrypoint := strings.Contains(log, "there appears to be PostgreSQL data in") && !strings.Contains(log, "(unused mount/volume)")
	if t.Status.State != swarm.TaskStateFailed || !byServer && !byEntrypoint {
		return nil
	}
	return []string{"this version of PostgreSQL refuses the existing data: " +
		"to move the data to a new major version, see docs/guides/postgresql-upgrade.md in shoal's manual"}
}
