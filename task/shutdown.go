package task

import (
	"cmp"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// exitKilled is the exit code of a container that SIGKILL has ended.
const exitKilled = 137

// shutDown returns the step to the status of a task that has been stopped. It says if the stop signal did not suffice.
func (s situation) shutDown(now time.Time) step {
	next := s.become(swarm.TaskStateShutdown, "shutdown", s.hooks.preStopError, now)
	c := s.container
	if c == nil || c.ExitCode != exitKilled || c.OOMKilled {
		return next
	}
	if grace := cmp.Or(c.StopGrace, api.DefaultStopGrace); s.stopTook >= grace {
		text := fmt.Sprintf("a task was killed, because it had not exited %s after %s", grace, cmp.Or(c.StopSignal, "SIGTERM"))
		next.status.Notes = append(next.status.Notes, api.Note{Code: api.ReasonStopTimeout, Text: text})
		next.status.Message = api.WithWarning(next.status.Message, text)
	}
	return next
}
