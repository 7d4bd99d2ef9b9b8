package observe

import (
	"fmt"
	"reflect"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// slowStopWarnings says what would help a service whose tasks were killed at the end of their grace period. The advice is
// not repeated for the second such task of a replica.
func slowStopWarnings(s swarm.Service, tasks []api.TaskWithReason) []string {
	type replica struct {
		slot int
		node string
	}
	wasKilled := map[replica]bool{}
	var cause string
	for _, t := range tasks {
		notes := api.NotesWith(api.TaskWarnings(t.Status, t.Reason), api.ReasonStopTimeout)
		if len(notes) == 0 || !stopsAlike(t.Spec.ContainerSpec, s.Spec.TaskTemplate.ContainerSpec) {
			continue
		}
		key := replica{slot: t.Slot}
		if t.Slot == 0 {
			key.node = t.NodeID
		}
		if wasKilled[key] {
			return nil
		}
		wasKilled[key] = true
		cause = notes[0].Text
	}
	if cause == "" {
		return nil
	}
	return []string{SlowStopAdvice(&s.Spec, cause)}
}

// SlowStopAdvice returns the warning for a service whose task has a note with api.ReasonStopTimeout. cause is the note's text.
func SlowStopAdvice(spec *swarm.ServiceSpec, cause string) string {
	advice := "raise stop_grace_period, or set the stop_signal that the program handles"
	if hasInit := spec.TaskTemplate.ContainerSpec.Init; hasInit == nil || !*hasInit {
		advice = `set "init: true" (--init) if the program has no signal handler, or raise stop_grace_period if it needs longer`
	}
	return fmt.Sprintf("service %s: %s: %s", spec.Name, cause, advice)
}

// stopsAlike reports whether two containers have the same settings for stopping.
func stopsAlike(a, b *swarm.ContainerSpec) bool {
	if a == nil || b == nil {
		return false
	}
	return a.StopSignal == b.StopSignal && reflect.DeepEqual(a.Init, b.Init) && reflect.DeepEqual(a.StopGracePeriod, b.StopGracePeriod)
}
