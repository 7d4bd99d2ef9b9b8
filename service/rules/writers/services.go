package writers

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Repository returns a service's image without its tag and digest.
func Repository(spec *swarm.ServiceSpec) string {
	if spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	image, _, _ := strings.Cut(spec.TaskTemplate.ContainerSpec.Image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		return image[:colon]
	}
	return image
}

// SameProgram reports whether two services run the same command, in any version of the same image.
func SameProgram(a, b *swarm.ServiceSpec) bool {
	x, y := a.TaskTemplate.ContainerSpec, b.TaskTemplate.ContainerSpec
	return x != nil && y != nil && Repository(a) == Repository(b) && slices.Equal(x.Command, y.Command) && slices.Equal(x.Args, y.Args)
}

// IsActive reports whether a service has tasks, or gets them without a change of its spec.
func IsActive(spec *swarm.ServiceSpec) bool {
	settings, _ := api.ReadSettings(spec.Labels) // The leader refuses invalid labels.
	return !settings.Stopped && (spec.Mode.Replicated == nil || MostReplicas(spec) > 0)
}

// SharedData names the data that two services both write, unless several writers are allowed for that data.
func SharedData(a, b *swarm.ServiceSpec) (names []string) {
	others := writtenMounts(b)
	for _, m := range writtenMounts(a) {
		isSame := func(o namedMount) bool { return api.SameData(m.written(), o.written(), SameProgram(a, b)) }
		if slices.ContainsFunc(others, isSame) && !slices.Contains(names, m.name) {
			names = append(names, m.name)
		}
	}
	return names
}

// WithoutHome names the data of a service that api.NoHomeLabel lists, in the same way as SharedData.
func WithoutHome(spec *swarm.ServiceSpec) (names []string) {
	for _, m := range writtenMounts(spec) {
		if api.HasNoHome(spec.Labels, m.target) {
			names = append(names, m.name)
		}
	}
	return names
}

type namedMount struct {
	source, target string
	name           string // name is for messages.
}

func (m namedMount) written() api.WrittenMount {
	return api.WrittenMount{Source: m.source, Target: m.target}
}

// writtenMounts includes data without a home node, because two databases also corrupt a network share.
func writtenMounts(spec *swarm.ServiceSpec) (mounts []namedMount) {
	if spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range api.VolumeMounts(spec.Name, spec, 1) {
		source := m.Name
		if m.HostPath != "" {
			source = path.Clean(m.HostPath)
		}
		if !m.ReadOnly && !m.AllowsOverlap(nil) && !strings.Contains(source, "{{") {
			mounts = append(mounts, namedMount{source, m.Target, Describe(m)})
		}
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		source := path.Clean(m.Source)
		if m.Type == mount.TypeBind && !m.ReadOnly && api.MayHoldData(source) && !api.PathContains("/dev", source) {
			mounts = append(mounts, namedMount{source, m.Target, source})
		}
	}
	for _, m := range api.ProjectMounts(spec.Labels) {
		if !m.ReadOnly && !m.Unwritten && !api.HasNoHome(spec.Labels, m.Target) {
			mounts = append(mounts, namedMount{spec.Labels[api.StackLabel] + ":" + m.Source, m.Target, m.Source})
		}
	}
	return mounts
}
