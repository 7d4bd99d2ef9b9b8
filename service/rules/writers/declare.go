package writers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// DeclareVolumes computes the settings, the home and the group of the data that a project or a single service mounts. The
// result is sorted by name, and does not depend on the order or the names of the services. It is complete even with an
// error, which names two mounts whose settings conflict.
//
// A volume gets a home node by default if a service writes it with one task at a time, unless the replicas of another
// service mount it and cannot share a node. Volumes that are only read, or only written by several replicas, are separate
// on each node, as in Swarm.
func DeclareVolumes(serviceID string, services ...*swarm.ServiceSpec) (volumes []api.VolumeSpec, err error) {
	byName, mounts := map[string]*swarm.ServiceSpec{}, make([][]api.VolumeMount, len(services))
	for i, spec := range services {
		byName[spec.Name], mounts[i] = spec, DeclaringMounts(&api.Service{Meta: api.Meta{ID: serviceID}, Spec: *spec})
	}
	users := map[string][]user{}
	for i, spec := range services {
		// The spec of a sidecar does not say how many tasks mount a volume.
		runsAs := cmp.Or(byName[spec.Labels[api.SidecarOfLabel]], spec)
		for _, m := range mounts[i] {
			users[m.Name] = append(users[m.Name], user{m, spec.Name, runsAs})
		}
	}
	groups := groupsOf(services, mounts)
	for _, name := range slices.Sorted(maps.Keys(users)) {
		labels, conflict := labelsOf(users[name])
		volumes = append(volumes, api.VolumeSpec{Name: name, Labels: labels, HasHome: getsHome(users[name]), Group: groups[name]})
		err = cmp.Or(err, conflict)
	}
	return volumes, err
}

// Shared keeps the declarations that depend on several services. A service gets the same result for its other data alone.
func Shared(volumes []api.VolumeSpec) []api.VolumeSpec {
	return slices.DeleteFunc(volumes, func(v api.VolumeSpec) bool { return len(v.Group.Data) == 0 })
}

// Find returns the declaration of a volume in a list that is sorted by name.
func Find(volumes []api.VolumeSpec, name string) (api.VolumeSpec, bool) {
	i, found := slices.BinarySearchFunc(volumes, name, func(v api.VolumeSpec, name string) int { return cmp.Compare(v.Name, name) })
	if !found {
		return api.VolumeSpec{}, false
	}
	return volumes[i], true
}

// GroupOf returns the declared group of a service's data.
func GroupOf(s *api.Service, volumes []api.VolumeSpec) api.DataGroup {
	for _, m := range DeclaringMounts(s) {
		if volume, _ := Find(volumes, m.Name); len(volume.Group.Data) > 0 {
			return volume.Group.Limited()
		}
	}
	return api.DataGroup{}
}

// DeclaringMounts returns the mounts of a service's first slot that follow the home node of their data. The other mounts
// use other data of the same name, so they declare nothing.
func DeclaringMounts(s *api.Service) []api.VolumeMount {
	return slices.DeleteFunc(api.DataMounts(s, &s.Spec, 1), func(m api.VolumeMount) bool { return !m.RunsOnHomeNode() })
}

// user is a mount with its service.
type user struct {
	api.VolumeMount
	service string
	runsAs  *swarm.ServiceSpec
}

func getsHome(users []user) bool {
	writesAlone := func(u user) bool { return IsOnlyWriter(u.runsAs, u.VolumeMount) }
	needsSeveralNodes := func(u user) bool { return !u.PerSlot && cannotShareNode(u.runsAs) }
	return slices.ContainsFunc(users, writesAlone) && !slices.ContainsFunc(users, needsSeveralNodes)
}

// Conflicts describes the settings to which the mounts of a project give different values, by the name of the volume.
func Conflicts(services ...*swarm.ServiceSpec) (conflicts map[string]string) {
	users := map[string][]user{}
	for _, spec := range services {
		for _, m := range DeclaringMounts(&api.Service{Spec: *spec}) {
			users[m.Name] = append(users[m.Name], user{VolumeMount: m, service: spec.Name})
		}
	}
	conflicts = map[string]string{}
	for name := range users {
		if _, err := labelsOf(users[name]); err != nil {
			conflicts[name] = err.Error()
		}
	}
	return conflicts
}

// labelsOf merges the labels that mounts give a volume. Of different values, the result has the one that sorts last.
func labelsOf(users []user) (labels map[string]string, err error) {
	labels = map[string]string{}
	givenBy := map[string]string{}
	for _, u := range users {
		if label := Conflict(labels, u.Labels); label != "" && err == nil {
			err = ConflictError(u.Name, label, "service "+givenBy[label], labels[label], "service "+u.service, u.Labels[label])
		}
		for label, value := range u.Labels {
			if value >= labels[label] {
				labels[label], givenBy[label] = value, u.service
			}
		}
	}
	return labels, err
}

// Conflict returns the first setting that has different values in the labels of two mounts, or "". Backup commands do not
// count, because each service runs its own.
func Conflict(a, b map[string]string) string {
	for _, label := range slices.Sorted(maps.Keys(a)) {
		isShared := strings.HasPrefix(label, api.SettingPrefix) && label != api.BeforeBackupLabel && label != api.AfterBackupLabel
		if other, isGiven := b[label]; isShared && isGiven && other != a[label] {
			return label
		}
	}
	return ""
}

// ConflictError returns the error for two services that give a setting of a volume different values.
func ConflictError(volume, label, one, value, other, otherValue string) error {
	return fmt.Errorf("volume %s has conflicting labels: %s=%s in %s, and %[2]s=%[5]s in %[6]s: "+
		"use the same value, or remove the label from one of them", volume, label, value, one, otherValue, other)
}

// IsOnlyWriter reports whether a service writes a volume with one task at a time, and keeps its data there.
func IsOnlyWriter(spec *swarm.ServiceSpec, m api.VolumeMount) bool {
	switch {
	case m.ReadOnly || api.Global(spec.Mode):
		return false
	case spec.Mode.ReplicatedJob == nil:
		return m.PerSlot || MostReplicas(spec) <= 1
	}
	// Each run of a scheduled job continues with the data of the previous run.
	total, concurrent := api.JobSize(spec.Mode)
	cronjob, _ := specs.ReadCronjob(spec.Labels) // The leader refuses invalid labels.
	return min(total, concurrent) <= 1 && (spec.Labels[api.ScheduleLabel] != "" || cronjob != nil)
}

// cannotShareNode reports whether some replicas of a service would not run if all had to be on one node.
func cannotShareNode(spec *swarm.ServiceSpec) bool {
	required := *spec
	if p := spec.TaskTemplate.Placement; p != nil {
		required.TaskTemplate.Placement = &swarm.Placement{MaxReplicas: p.MaxReplicas}
		if p.MaxReplicas >= uint64(MostReplicas(spec)) {
			required.TaskTemplate.Placement = nil
		}
	}
	return MostReplicas(spec) > 1 && scheduler.SeparatesReplicas(&required)
}
