package specs

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// SameButScale reports whether two service specs are equal apart from the fields that change when a service
// is scaled, restarted, stopped or started.
func SameButScale(a, b *swarm.ServiceSpec) bool {
	still := func(s swarm.ServiceSpec) swarm.ServiceSpec {
		s.Labels = api.SetStopped(s.Labels, false)
		s.TaskTemplate.ForceUpdate = 0
		if s.Mode.Replicated != nil {
			s.Mode.Replicated = &swarm.ReplicatedService{}
		}
		return s
	}
	return Same(still(*a), still(*b))
}

// Inputs is the parsed form of all parts of a workload that a running task depends on, as defined by
// api.ServiceFields and api.KnownSettings. As long as the inputs do not change, the service keeps its
// revision and no task is replaced.
type Inputs struct {
	Template swarm.TaskSpec
	api.TaskPorts
	Container api.Settings
}

// InputsOf returns the parts of a service spec that running tasks depend on. It treats a missing field as
// equal to its default, because some clients, such as docker-py, read a spec with all defaults filled in and
// send it back.
func InputsOf(spec *swarm.ServiceSpec) Inputs {
	tasks := WorkloadOf(spec).Tasks
	return Inputs{
		Template:  WithDefaults(withoutVolumeSettings(swarm.ServiceSpec{TaskTemplate: tasks.Template})).TaskTemplate,
		TaskPorts: api.TaskPortsOf(spec),
		Container: api.SelectSettings(tasks.Labels, func(s api.Setting) bool { return s.Tasks == api.Replaced }),
	}
}

// EffectOf returns what the change of a field does to running tasks, in an update from these inputs to the next ones.
// path is as for api.EffectOf. Unlike that function, it knows whether a label or port has changed any input.
func (in Inputs) EffectOf(path string, next Inputs) api.Effect {
	effect := api.EffectOf(path)
	label, isLabel := strings.CutPrefix(path, "Labels.")
	switch {
	case effect == api.Published && !Same(in.TaskPorts, next.TaskPorts):
		return api.Replaced
	case isLabel && effect == api.Replaced && Same(in.Container, next.Container):
		return api.Adopted
	case strings.HasPrefix(path, "TaskTemplate.ContainerSpec.Mounts[") && Same(in.mounts(), next.mounts()):
		return api.Adopted
	case isLabel && strings.HasPrefix(label, CronjobPrefix) && !slices.Equal(in.capabilities(), next.capabilities()):
		return api.Replaced
	}
	return effect
}

func (in Inputs) mounts() []mount.Mount {
	return MountsOf(&swarm.ServiceSpec{TaskTemplate: in.Template})
}

func (in Inputs) capabilities() []string {
	if c := in.Template.ContainerSpec; c != nil {
		return c.CapabilityAdd
	}
	return nil
}

// withoutPlacement returns the task inputs without the placement settings. A change to any of the remaining
// inputs requires replacing the task.
func (in Inputs) withoutPlacement() Inputs {
	in.Template.Placement = nil
	return in
}

// SameButPlacement reports whether the tasks of two service specs are identical apart from their placement settings.
func SameButPlacement(a, b *swarm.ServiceSpec) bool {
	return Same(InputsOf(a).withoutPlacement(), InputsOf(b).withoutPlacement())
}
