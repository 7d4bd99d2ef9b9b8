// Package volumeapi implements the cluster API for volumes that have a home node (the node with the primary
// data). Its functions validate a request as far as possible and store it. Package volumes then carries out
// the request.
package volumeapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/standing"
	"github.com/shoal-cluster/shoal/service/rules/writers"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Declare stores the volumes that a changed service declares, in the transaction that writes the service. project has the
// declarations of the deployment that the change belongs to, if any. old is nil for a new service.
func Declare(tx *store.Tx, s, old *api.Service, project []api.VolumeSpec) error {
	v := &tx.View
	var before []api.VolumeMount
	if old != nil {
		before = namedMounts(old)
	}
	if err := checkLabels(v, s, before); err != nil {
		return err
	}
	changed := orchestrator.ChangedVolumes(v, s, old, project)
	if group := writers.GroupOf(s, project); len(group.Data)+len(changed) > 0 {
		s.DataGroup = group
	}
	if err := checkConflicts(v, s, changed); err != nil {
		return err
	}
	for _, m := range namedMounts(s) {
		isNew := !slices.ContainsFunc(before, func(o api.VolumeMount) bool {
			return o.Source == m.Source && !api.HasNoHome(old.Spec.Labels, o.Target)
		})
		volume, isChanged := writers.Find(changed, m.Name)
		if !isChanged || !needsRecord(v, s, m, isNew && volume.HasHome) {
			continue
		}
		if err := tx.Put(api.NewVolume(m.Name, volume.Labels)); err != nil {
			return err
		}
	}
	return orchestrator.DeclareLabels(tx, s, changed)
}

// needsRecord reports whether the volume of a mount gets a home node now. The volume of a slot gets it with the slot's first
// task. Replicas that already have separate volumes may not fit on one node, so only a label moves them, and no default.
func needsRecord(v *store.View, s *api.Service, m api.VolumeMount, hasHomeByDefault bool) bool {
	if _, stored := v.Volumes.One(store.ByName, m.Name); stored || m.PerSlot || !m.RunsOnHomeNode() {
		return false
	}
	settings, _ := api.ReadVolumeSettings(m.Labels)
	isDefault := hasHomeByDefault && v.Cluster() != nil && v.Cluster().AssignsVolumeHomes()
	return (settings.Home || isDefault && len(replicatedReaders(v, s, m.Name)) == 0) && mayGetHome(v, m.Name, s) == nil
}

// checkLabels returns an error if the labels of a service's volumes are rejected. before has the mounts of the service's old
// spec. A stored service may have invalid labels, so only labels that change can cause an error. For the same reason, an
// unknown or invalid label on a volume without a home node is left to NewIgnoredLabels and Warnings.
func checkLabels(v *store.View, s *api.Service, before []api.VolumeMount) error {
	for _, m := range namedMounts(s) {
		if why := whyNotFenced(s.Spec.Labels); why != "" && api.IsHA(m.Labels) && !m.ReadOnly {
			return control.Invalid("volume %s: label %s=true: service %s must stop when its node is cut off, but %s",
				m.Source, api.HALabel, s.Spec.Name, why)
		}
		if slices.ContainsFunc(before, func(o api.VolumeMount) bool { return o.Source == m.Source && maps.Equal(o.Labels, m.Labels) }) {
			continue
		}
		if err := cmp.Or(checkNewLabels(v, m, before), checkHomeRequest(v, s, m)); err != nil {
			return err
		}
	}
	return checkGroupPauses(v, s, before)
}

// checkConflicts refuses changed settings to which another mount gives other values, because the result would depend on the
// order of the requests.
func checkConflicts(v *store.View, s *api.Service, changed []api.VolumeSpec) error {
	if _, err := writers.DeclareVolumes(s.ID, &s.Spec); err != nil && len(changed) > 0 {
		return control.Invalid("%v", err)
	}
	for _, volume := range changed {
		for _, other := range orchestrator.OtherDeclarations(v, s, volume) {
			if label := writers.Conflict(volume.Labels, other.Labels); label != "" {
				return refuse("%v", writers.ConflictError(volume.Name, label,
					serviceName(s, s), volume.Labels[label], serviceName(other.Service, s), other.Labels[label]))
			}
		}
	}
	return nil
}

// namedMounts returns the named volumes of a service's first slot.
func namedMounts(s *api.Service) []api.VolumeMount {
	return api.WithNoHome(api.VolumeMounts(s.ID, &s.Spec, 1), s.Spec.Labels)
}

// noHomeWarnings warns about a host path in api.NoHomeLabel, which lists paths in the container.
func noHomeWarnings(s *api.Service) (out []string) {
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		if m.RunsOnHomeNode() && api.HasNoHome(s.Spec.Labels, m.HostPath) {
			out = append(out, fmt.Sprintf("the label %s lists paths in the container: write %s instead of %s", api.NoHomeLabel, m.Target, m.HostPath))
		}
	}
	return out
}

// checkNewLabels refuses new label problems where ignoring the label would do harm. A typo in the label of a volume
// that has a home node would reset the setting to its default, and for example remove the volume's replicas. Labels
// that contradict each other would leave a volume without the replicas that the user asked for.
func checkNewLabels(v *store.View, m api.VolumeMount, before []api.VolumeMount) error {
	vol, stored := v.Volumes.One(store.ByName, m.Name)
	settings, err := api.ReadVolumeSettings(m.Labels)
	if _, mentionsHA := m.Labels[api.HALabel]; mentionsHA && err != nil {
		return control.Invalid("volume %s: %v", m.Source, err)
	}
	if contradictory := settings.Home && settings.NoHome; !stored && !contradictory {
		return nil
	}
	var known []error
	if stored { // The volume outlives its service, so the same stack file must deploy again after "stack rm".
		known = api.VolumeLabelProblems(vol.Declared)
	}
	for _, earlier := range before {
		if earlier.Source == m.Source {
			known = append(known, api.VolumeLabelProblems(earlier.Labels)...)
		}
	}
	for _, problem := range api.VolumeLabelProblems(m.Labels) {
		if !slices.ContainsFunc(known, func(had error) bool { return had.Error() == problem.Error() }) {
			return control.Invalid("volume %s: %v", m.Source, problem)
		}
	}
	return nil
}

func runsSeveralReplicas(spec *swarm.ServiceSpec) bool {
	return spec.Mode.Replicated != nil && !orchestrator.RunsOneTask(spec)
}

// checkHomeRequest returns an error if the labels of a mount ask for a home node that its volume cannot have.
func checkHomeRequest(v *store.View, s *api.Service, m api.VolumeMount) error {
	if settings, _ := api.ReadVolumeSettings(m.Labels); !settings.Home || settings.NoHome {
		return nil
	}
	if m.Homeless != "" {
		return control.Invalid("volume %s cannot have a home node, volume replicas or backups, because %s: "+
			"remove its labels that begin with %q", m.Source, m.Homeless, api.SettingPrefix)
	}
	if _, has := v.Volumes.One(store.ByName, m.Name); has {
		return nil
	}
	return mayGetHome(v, m.Name, s)
}

// mayGetHome returns an error if a volume without a home node cannot be given a home node. The argument s is
// the service that requests the home node, or nil if a user requests it directly. Replicas that only read may move,
// because they leave no data behind.
func mayGetHome(v *store.View, name string, s *api.Service) error {
	for other := range v.Services.By(store.ByVolume, name) {
		if s != nil && other.ID == s.ID || !runsSeveralReplicas(&other.Spec) {
			continue
		}
		if slices.ContainsFunc(api.VolumeMounts(other.ID, &other.Spec, 1), func(m api.VolumeMount) bool {
			return m.Name == name && !m.PerSlot && m.RunsOnHomeNode() && !m.ReadOnly
		}) {
			return refuse("volume %s cannot have a home node: each replica of %s uses the volume on its own node; "+
				"rename the volume in one of the services, or first give it the label %s=true in that service", name, serviceName(other, s), api.HomeLabel)
		}
	}
	return nil
}

// Warnings returns warnings about the volumes of a service, for configurations that are valid but may
// surprise the user.
func Warnings(v *store.View, s *api.Service) (out []string) {
	for _, m := range namedMounts(s) {
		out = append(out, ignoredLabels(m)...)
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		if !m.RunsOnHomeNode() || m.PerSlot || !stored || vol.State == api.VolumeShared {
			continue
		}
		// Under Docker Compose, all replicas share their volumes.
		settings, _ := api.ReadVolumeSettings(m.Labels)
		if runsSeveralReplicas(&s.Spec) && !settings.Home && !api.HasComposeRules(s.Spec.Labels) {
			out = append(out, replicasOnHomeWarning(v, s, m))
		}
		if !m.ReadOnly && !s.Settings().Stopped {
			out = append(out, sharingWarnings(v, s, m, vol)...)
		}
	}
	out = slices.Concat(out, secondWriterWarnings(v, s), startFirstWarnings(v, s), haWarningsOf(v, s), separateReaderWarnings(v, s))
	return slices.Concat(out, imageVolumeWarnings(v, s), failoverWarnings(v, s), noHomeWarnings(s), volumes.FileWarningsOf(v, s))
}

// replicasOnHomeWarning says that a volume keeps all replicas on one node. It suggests separate volumes only to replicas
// that write their own data, because the others would start with empty volumes and miss what another service writes.
func replicasOnHomeWarning(v *store.View, s *api.Service, m api.VolumeMount) string {
	advice := fmt.Sprintf("put {{.Task.Slot}} in its name to get one volume per replica, "+
		"or give it the label %s=false to get one volume per node", api.HomeLabel)
	if m.ReadOnly || len(otherWriters(v, s, m.Name)) > 0 {
		advice = fmt.Sprintf("if that is intended, give the volume the label %s=true", api.HomeLabel)
	}
	return fmt.Sprintf("volume %s has a home node, so all replicas run on that node and share the volume: %s", m.Name, advice)
}

// Notes returns notes for the user about a service's data: which data does not move with the tasks, and what
// to do about volumes whose home node is down.
func Notes(v *store.View, s *api.Service) (notes []api.Note) {
	for _, found := range imageVolumesOfService(v, s) {
		note := found.Note()
		note.Text = imageVolumeWarning(found)
		notes = append(notes, note)
	}
	if left := leftBehind(v, s); len(left) > 0 {
		notes = append(notes, api.Note{Text: api.LeftBehindPrefix + strings.Join(left, ", "), Code: api.ReasonDataLeftBehind})
	}
	return append(notes, api.NewNotes(api.ReasonVolumeHomeDown, downHomeNotes(v, s)...)...)
}

func downHomeNotes(v *store.View, s *api.Service) (out []string) {
	if v.Volumes.Len() == 0 {
		return nil
	}
	survey := volumes.NewSurvey(v)
	for _, u := range survey.Volumes {
		if u.Home != "" && u.Operation == nil && !survey.Nodes.Up(u.Home) && slices.Contains(u.Services, s.ID) {
			out = append(out, fmt.Sprintf("volume %s: %s; %s", u.Name, survey.Nodes.WhyUnavailable(u.Home), survey.Failover.Remedy(volumes.GroupOf(u))))
		}
	}
	return out
}

// sharingWarnings returns the warning about other services that write to a service's volume. All services of a stack get the
// same text, so that a deployment prints it once. The stored volume may be nil.
func sharingWarnings(v *store.View, s *api.Service, m api.VolumeMount, stored *api.Volume) []string {
	others := otherWriters(v, s, m.Name)
	switch {
	case len(others) == 0:
		return nil
	case s.Spec.Labels[api.StackLabel] == "" || slices.Contains(others, serviceOfOtherStack):
		return []string{fmt.Sprintf("volume %s is also written by %s: they run on the same node, and at the same time", m.Name, strings.Join(others, ", "))}
	case m.AllowsOverlap(stored):
		return nil
	}
	return []string{"volume " + m.Name + standing.SharedVolume + ", on one node: if that is safe, " + writers.HowToAllow(m)}
}

const serviceOfOtherStack = "a service of another stack"

func otherWriters(v *store.View, s *api.Service, name string) (names []string) {
	for other := range v.Services.By(store.ByVolume, name) {
		writes := func(m api.VolumeMount) bool { return m.Name == name && !m.ReadOnly && m.RunsOnHomeNode() }
		if other.ID != s.ID && !other.Settings().Stopped && slices.ContainsFunc(api.VolumeMounts(other.ID, &other.Spec, 1), writes) {
			names = append(names, serviceName(other, s))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// serviceName returns the name to use for the service s in a message. The message is for the owner of another
// service (the "to" parameter), who may not be allowed to see other stacks, so names from other stacks are
// hidden. If "to" is nil, the name is always shown.
func serviceName(s, to *api.Service) string {
	if to != nil && s.Spec.Labels[api.StackLabel] != to.Spec.Labels[api.StackLabel] {
		return serviceOfOtherStack
	}
	return "service " + s.Spec.Name
}

// refuse returns the error for a request that the state of the cluster does not allow.
func refuse(format string, args ...any) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(format, args...))
}
