// Package volumeapi has the operations of the cluster's API on volumes that have a home. They check what
// can be known beforehand, and store what is asked for; package volumes carries it out.
package volumeapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/volumes"
)

// Homes returns a service's Homes for its new spec, or why the labels of a volume are refused. old is nil for
// a new service. Earlier releases ignored these labels, so only those that change can be wrong.
func Homes(v *store.View, s, old *api.Service) (homes []string, err error) {
	var before []api.VolumeMount
	if old != nil {
		before = api.VolumeMounts(old.ID, &old.Spec, 1)
	}
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		had := slices.IndexFunc(before, func(o api.VolumeMount) bool { return o.Source == m.Source })
		settings, err := api.ReadVolumeSettings(m.Labels)
		if err != nil {
			err = control.Invalid("volume %s: %v", m.Source, err)
		} else if settings.Home {
			err = mayHaveHome(v, s, m)
		}
		switch {
		case err != nil && (had < 0 || !maps.Equal(before[had].Labels, m.Labels)):
			return nil, err
		case !m.Follows() || slices.Contains(homes, m.Source):
		case old != nil && slices.Contains(old.Homes, m.Source), settings.Home && err == nil,
			had < 0 && suitsHome(&s.Spec, m) && v.Cluster() != nil && v.Cluster().GivesHomes() && mayHaveHome(v, s, m) == nil:
			homes = append(homes, m.Source)
		}
	}
	return homes, nil
}

// suitsHome reports whether a volume gets a home without asking for it: one task writes it. Replicas that
// mount the same name on several nodes, or only read it, rely on each node having its own.
func suitsHome(spec *swarm.ServiceSpec, m api.VolumeMount) bool {
	switch {
	case m.ReadOnly:
		return false
	case spec.Mode.Replicated != nil:
		return m.PerSlot || service.RunsOneTask(spec)
	}
	return service.RunsOneTask(spec) && service.Scheduled(spec) // each run continues with the data of the last one
}

func spreads(spec *swarm.ServiceSpec) bool {
	return spec.Mode.Replicated != nil && !service.RunsOneTask(spec)
}

// mayHaveHome returns why a volume that a service mounts cannot have a home.
func mayHaveHome(v *store.View, s *api.Service, m api.VolumeMount) error {
	if m.Homeless != "" {
		return control.Invalid("volume %s cannot have a home, copies or backups, as %s: remove its labels that begin with %q", m.Source, m.Homeless, api.SettingPrefix)
	}
	if _, has := v.Volumes.One(store.ByName, m.Name); has {
		return nil
	}
	return mayGetHome(v, m.Name, s)
}

// mayGetHome returns why a volume that has no home cannot get one. s asks for it; nil if a user does.
func mayGetHome(v *store.View, name string, s *api.Service) error {
	if n := control.Without(v, api.FeatureVolumes); n != nil {
		return refuse("volume %s cannot have a home while node %s runs an older version of shoal: upgrade it first, or remove it if it is gone: shoal node rm %[2]s", name, control.NodeName(v, n.ID))
	}
	for other := range v.Services.By(store.ByVolume, name) {
		if s != nil && other.ID == s.ID || !spreads(&other.Spec) {
			continue
		}
		if slices.ContainsFunc(api.VolumeMounts(other.ID, &other.Spec, 1), func(m api.VolumeMount) bool {
			return m.Name == name && !m.PerSlot && m.Follows() && !slices.Contains(other.Homes, m.Source)
		}) {
			return refuse("volume %s cannot have a home: the replicas of %s each use the one of their node; give the volume another name in one of them, or the label %s=true in that service first", name, serviceName(other, s), api.HomeLabel)
		}
	}
	return nil
}

// Warnings returns what users should know about the volumes of a service, though it is no error.
func Warnings(v *store.View, s *api.Service) (out []string) {
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		if !m.Follows() || m.PerSlot || !stored && !slices.Contains(s.Homes, m.Source) || stored && vol.State == api.VolumeShared {
			continue
		}
		if settings, _ := api.ReadVolumeSettings(m.Labels); spreads(&s.Spec) && !settings.Home {
			out = append(out, fmt.Sprintf("volume %s has a home, so all replicas run on one node and share it: write {{.Task.Slot}} in its name for one each, or give it the label %s=false for one on each node", m.Name, api.HomeLabel))
		}
		if others := otherWriters(v, s, m.Name); len(others) > 0 && !m.ReadOnly {
			out = append(out, fmt.Sprintf("volume %s is also written by %s: they run on the same node, and at the same time", m.Name, strings.Join(others, ", ")))
		}
	}
	return slices.Concat(out, startFirstWarnings(v, s), imageVolumeWarnings(v, s))
}

// Notes returns which data of a service does not follow its tasks, and what can be done about its volumes whose
// home is down.
func Notes(v *store.View, s *api.Service) []string {
	out := imageVolumeWarnings(v, s)
	if left := leftBehind(v, s); len(left) > 0 {
		out = append(out, api.LeftBehindPrefix+strings.Join(left, ", "))
	}
	return append(out, downHomeNotes(v, s)...)
}

func downHomeNotes(v *store.View, s *api.Service) (out []string) {
	if v.Volumes.Len() == 0 {
		return nil
	}
	survey := volumes.NewSurvey(v)
	for _, u := range survey.Volumes {
		if u.Home != "" && u.Operation == nil && !survey.Up(u.Home) && slices.Contains(u.Services, s.ID) {
			out = append(out, fmt.Sprintf("volume %s: %s; %s", u.Name, survey.Away(u.Home), survey.Remedy(volumes.GroupOf(u))))
		}
	}
	return out
}

func otherWriters(v *store.View, s *api.Service, name string) (names []string) {
	for other := range v.Services.By(store.ByVolume, name) {
		writes := func(m api.VolumeMount) bool { return m.Name == name && !m.ReadOnly && m.Follows() }
		if other.ID != s.ID && slices.ContainsFunc(api.VolumeMounts(other.ID, &other.Spec, 1), writes) {
			names = append(names, serviceName(other, s))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// serviceName names a service to the author of another one, who may not be allowed to see other stacks.
// Without that other one, the caller may see all.
func serviceName(s, to *api.Service) string {
	if to != nil && s.Spec.Labels[api.StackLabel] != to.Spec.Labels[api.StackLabel] {
		return "a service of another stack"
	}
	return "service " + s.Spec.Name
}

// refuse returns the error for a request that the state of the cluster does not allow.
func refuse(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}
