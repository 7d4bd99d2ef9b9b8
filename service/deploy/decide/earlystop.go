package decide

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/stoporder"
)

// EarlyStops returns the names of the services whose only task may have to stop before the deployment takes one of their
// dependencies down. replaced has the present specs of the services that get new tasks, by name. The orchestrator makes the
// final decision, because that depends on the tasks.
func (p *Progress) EarlyStops(replaced map[string]*swarm.ServiceSpec) (names []string) {
	noPorts := &api.Listening{NoPorts: true}
	goingDown := slices.DeleteFunc(slices.Clone(p.Pending), func(step Step) bool {
		spec := &step.Service.Spec
		mayStopFirst := stoporder.StopsFirst(spec, noPorts) || api.WritesMounts(spec) // A volume may allow only one writer.
		return replaced[spec.Name] == nil || api.Job(spec.Mode) || !mayStopFirst
	})
	for _, step := range p.Pending {
		s := step.Service
		isNeeded := func(other Step) bool {
			return other.Service.Key != s.Key && waitsFor(p.Pending, s.Key, other.Service.Key)
		}
		had := replaced[s.Spec.Name]
		if had != nil && len(s.After) > 0 && stoporder.StopsEarly(had, &s.Spec, noPorts) && slices.ContainsFunc(goingDown, isNeeded) {
			names = append(names, s.Spec.Name)
		}
	}
	return names
}

// IsOver reports whether the update of a service has ended, or will not begin because a dependency has failed.
func (p *Progress) IsOver(name string) bool {
	if f := p.FollowerOf(name); f != nil {
		return f.Done()
	}
	i := slices.IndexFunc(p.Pending, func(step Step) bool { return step.Service.Spec.Name == name })
	return i < 0 || slices.ContainsFunc(p.Pending, func(step Step) bool {
		isBlocked := slices.ContainsFunc(step.Service.After, p.HasFailed)
		return isBlocked && waitsFor(p.Pending, p.Pending[i].Service.Key, step.Service.Key)
	})
}
