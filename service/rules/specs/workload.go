package specs

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Workload is what a service runs. Rollbacks to a revision and promotions copy this value, and never choose labels
// themselves: api.PartOf says which labels it has. The rest of a spec says how the service is operated.
//
// Labels are kept as the user wrote them, because clients compare a restored spec with their files.
type Workload struct {
	Tasks    Tasks
	Exposure Exposure
}

// Tasks is the part of a workload that defines the tasks.
type Tasks struct {
	// Template includes the Linux capabilities that the labels of swarm-cronjob add.
	Template swarm.TaskSpec
	Labels   map[string]string
}

// Exposure is the part of a workload that defines how clients reach the tasks: published ports and routes.
type Exposure struct {
	Endpoint *swarm.EndpointSpec
	Labels   map[string]string
}

// WorkloadOf returns the workload of a spec. It shares memory with the spec, except for the labels.
func WorkloadOf(spec *swarm.ServiceSpec) Workload {
	w := Workload{
		Tasks:    Tasks{Template: WithCronjobCapabilities(*spec).TaskTemplate, Labels: map[string]string{}},
		Exposure: Exposure{Endpoint: spec.EndpointSpec, Labels: map[string]string{}},
	}
	for label, value := range spec.Labels {
		switch partOf(label) {
		case api.PartTasks:
			w.Tasks.Labels[label] = value
		case api.PartExposure:
			w.Exposure.Labels[label] = value
		}
	}
	// While this label has no effect, its author needs no privilege. So it must not get into a spec in which it has one.
	if !hasCronjobCapabilities(spec.Labels) {
		delete(w.Tasks.Labels, CronjobCapabilitiesLabel)
	}
	return w
}

// WorkloadOfRevision returns what a service ran last while it had a revision. If the revision has no record of later
// changes, that is the workload with which the revision was created.
func WorkloadOfRevision(r *api.Revision) Workload {
	if r.Adopted == nil {
		return WorkloadOf(&r.Spec)
	}
	spec := swarm.ServiceSpec{TaskTemplate: r.Spec.TaskTemplate, EndpointSpec: r.Adopted.EndpointSpec}
	spec.Labels = replaceLabels(r.Spec.Labels, r.Adopted.Labels, api.PartTasks, api.PartExposure)
	return WorkloadOf(&spec)
}

// Adopted returns the part of a workload that can differ from the spec of its revision.
func (w Workload) Adopted() api.AdoptedSettings {
	labels := maps.Clone(w.Tasks.Labels)
	maps.Copy(labels, w.Exposure.Labels)
	return api.AdoptedSettings{EndpointSpec: w.Exposure.Endpoint, Labels: labels}
}

// ApplyTo returns a copy of a spec that runs this workload.
func (w Workload) ApplyTo(spec swarm.ServiceSpec) swarm.ServiceSpec {
	spec.TaskTemplate, spec.EndpointSpec = w.Tasks.Template, w.Exposure.Endpoint
	spec.Labels = replaceLabels(spec.Labels, w.Tasks.Labels, api.PartTasks)
	spec.Labels = replaceLabels(spec.Labels, w.Exposure.Labels, api.PartExposure)
	return Copy(withoutCronjobCapabilities(spec))
}

// partOf adds the only label of another tool that changes tasks to api.PartOf.
func partOf(label string) api.Part {
	if label == CronjobCapabilitiesLabel {
		return api.PartTasks
	}
	return api.PartOf(label)
}

// replaceLabels returns a copy of labels in which the labels of some parts are replaced.
func replaceLabels(labels, replacement map[string]string, parts ...api.Part) map[string]string {
	out := map[string]string{}
	for label, value := range labels {
		if !slices.Contains(parts, partOf(label)) {
			out[label] = value
		}
	}
	maps.Copy(out, replacement)
	return out
}

// KeepLabels returns a copy of a spec in which the selected labels are as in the present spec, whether set or not.
func KeepLabels(spec swarm.ServiceSpec, present *swarm.ServiceSpec, isSelected func(label string) bool) swarm.ServiceSpec {
	labels := map[string]string{}
	for label, value := range spec.Labels {
		if !isSelected(label) {
			labels[label] = value
		}
	}
	for label, value := range present.Labels {
		if isSelected(label) {
			labels[label] = value
		}
	}
	spec.Labels = labels
	return spec
}
