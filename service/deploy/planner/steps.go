package planner

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// A step is a job, or a service whose tasks have done their work and exited. Docker Compose runs it on every "up". Here
// it runs again only if its work may be gone, because something that it depends on is new.

// stepReason returns why an unchanged service is a step that must run again, or "".
func (p *planner) stepReason(op Operation, seen health.Observation) string {
	ran, isDone := health.CompletedAt(seen)
	if !isDone {
		return ""
	}
	for _, name := range dependenciesOf(p.stack, op.Service) {
		if p.renewed[name] {
			return "its dependency " + name + " gets new tasks"
		}
		if had, exists := p.had[name]; !exists || !api.WritesMounts(&had.Spec) {
			continue
		}
		// An earlier deployment may have left this step out, as "shoal up db" does.
		if volume := volumeSince(p.state.Volumes, name, ran); volume != "" {
			return "its dependency " + name + " has the new volume " + volume
		}
	}
	return ""
}

// volumeSince returns the name of a volume that a service mounts and that was created after a time, or "".
// Host paths and project files do not count: the cluster records them after an upgrade or a first write, although their
// data is older.
func volumeSince(volumes []api.VolumeStatus, service string, since time.Time) string {
	for _, v := range volumes {
		if v.Type == api.DataVolume && slices.Contains(v.Services, service) && v.CreatedAt.After(since) {
			return v.Name
		}
	}
	return ""
}

// dependenciesOf returns the names of the services that a service depends on, directly or through others: a migration may
// reach its database through a connection pool.
func dependenciesOf(stack *compose.Stack, of *compose.Service) (names []string) {
	byKey := map[string]*compose.Service{}
	for i := range stack.Services {
		byKey[stack.Services[i].Key] = &stack.Services[i]
	}
	delete(byKey, of.Key)
	for todo := []*compose.Service{of}; len(todo) > 0; todo = todo[1:] {
		for _, d := range todo[0].After {
			if s := byKey[d.Key]; s != nil && d.Condition != compose.Applied {
				delete(byKey, d.Key)
				todo, names = append(todo, s), append(names, s.Spec.Name)
			}
		}
	}
	return names
}
