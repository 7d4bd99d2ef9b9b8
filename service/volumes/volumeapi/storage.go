package volumeapi

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// storage is what a service mounts at one path of its containers, for any type of mount.
type storage struct {
	service, target string
	text            string // text names the storage for the user.
	// projectPath is the relative path in a Compose project, if there is one.
	projectPath string
	// name is the name of the storage's api.Volume, which need not exist. It is empty if there can be none.
	name, subpath string
	hostPath      string
	isFiles       bool // isFiles is true for project files.
	// isUnwritten is true for project files that all services mount read-only. Their copy has no written files.
	isUnwritten bool
	// awaitsImage is true for a removed service's volume at a VOLUME path of its image. A dry run has no such mounts
	// until the image is built.
	awaitsImage bool
	// isExternal is true for a volume that the service's stack mounts, but does not define.
	isExternal bool
	// isAnonymous is true for a volume that has no name in the Compose files.
	isAnonymous bool
	// keepsData is true if the service can write data there that is meant to outlast the task.
	keepsData bool
}

func (s storage) isSame(other storage) bool {
	sameRoot := s.name != "" && s.name == other.name || s.hostPath != "" && s.hostPath == other.hostPath || s.text == other.text
	return sameRoot && s.subpath == other.subpath && s.isUnwritten == other.isUnwritten
}

func (s storage) isSameMount(other storage) bool { return s.target == other.target && s.isSame(other) }

// continues is like isSameMount, for a comparison with a recordedStorage, which has no subpath.
func (s storage) continues(other storage) bool {
	return s.target == other.target && s.inspectName() == other.inspectName()
}

// entry returns the storage as an entry of api.DroppedMountsLabel. It has no stack name, so a file can serve several stacks.
func (s storage) entry(stack string) string {
	source := cmp.Or(s.hostPath, s.projectPath, strings.TrimPrefix(s.name, stack+"_"))
	if s.subpath != "" {
		source += "/" + s.subpath
	}
	return source + ":" + s.target
}

// inspectName returns the name by which nodes are asked about the storage, or "" if they cannot be asked.
func (s storage) inspectName() string { return cmp.Or(s.hostPath, s.name) }

func (s storage) inspectNames() []string { return []string{s.inspectName()} }

// storageOf returns the mounts of a service's first slot.
func storageOf(s *api.Service) (all []storage) {
	if s == nil || s.Spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	data := map[string]api.VolumeMount{}
	for _, m := range slices.Backward(api.DataMounts(s, &s.Spec, 1)) {
		data[m.Target] = m
	}
	at := func(target string, readOnly bool) storage {
		isDisposable := api.HasNoHome(s.Spec.Labels, target) || api.IsScratchPath(target)
		return storage{service: s.Spec.Name, target: path.Clean(target), name: data[target].Name, keepsData: !readOnly && !isDisposable}
	}
	for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		one := at(m.Target, m.ReadOnly)
		switch volume := data[m.Target]; {
		case m.Type == mount.TypeBind || m.Type == "" || volume.HostPath != "":
			one.hostPath = path.Clean(cmp.Or(volume.HostPath, m.Source))
			one.text = "the host path " + one.hostPath
			one.keepsData = one.keepsData && api.MayHoldData(one.hostPath)
		case one.name != "" && !volume.Local:
			one.text = volumeText(one.name, volume.Labels)
			one.projectPath = volume.Labels[api.ProjectPathLabel]
			one.isAnonymous = api.IsAnonymousVolume(volume.Labels)
			isDefined := len(volume.Labels) > 0 || volume.Driver
			one.isExternal = s.Spec.Labels[api.StackLabel] != "" && m.VolumeOptions != nil && !isDefined && !strings.Contains(one.name, "{{")
		default:
			one.text = "a temporary " + string(m.Type) + " mount"
			one.keepsData = false
		}
		if o := m.VolumeOptions; o != nil && o.Subpath != "" {
			one.subpath = path.Clean(o.Subpath)
			one.text = "the subpath " + one.subpath + " of " + one.text
		}
		all = append(all, one)
	}
	for _, m := range api.ProjectMounts(s.Spec.Labels) {
		one := at(m.Target, m.ReadOnly)
		one.text = filesText(m.Source)
		one.projectPath = m.Source
		one.isFiles = true
		one.isUnwritten = m.Unwritten
		all = append(all, one)
	}
	return all
}

// recordedStorage returns the storage that a volume was for a service, which may have been removed since.
func recordedStorage(vol *api.Volume, m api.LastMount) storage {
	one := storage{service: m.Service, target: m.Target, name: vol.Name, text: volumeText(vol.Name, vol.Labels), keepsData: !api.IsScratchPath(m.Target)}
	one.projectPath = m.Path
	one.awaitsImage = vol.Labels[api.ImageVolumeLabel] != ""
	one.isAnonymous = api.IsAnonymousVolume(vol.Labels)
	switch vol.Type {
	case api.DataHostPath:
		one.text = "the host path " + vol.HostPath
		one.hostPath = vol.HostPath
	case api.DataProjectFiles:
		one.text = filesText(m.Path)
		one.isFiles = true
	}
	return one
}

func filesText(source string) string { return "the project files " + source }

func volumeText(name string, labels map[string]string) string {
	if source := labels[api.ProjectPathLabel]; source != "" {
		return "the volume " + name + " (" + source + ")"
	}
	return "the volume " + name
}

// mayHaveData reports whether a service may have left data in the storage. It is true if a node cannot tell.
func (s storage) mayHaveData(v *store.View, answers api.VolumeAnswers) bool {
	if home := s.home(v); home != "" {
		return s.mayHaveDataOn(home, answers)
	}
	// Project files get a home node when they are written.
	return !s.isFiles && slices.ContainsFunc(s.nodesOfTasks(v), func(id string) bool { return s.mayHaveDataOn(id, answers) })
}

func (s storage) mayHaveDataOn(nodeID string, answers api.VolumeAnswers) bool {
	answer, answered := answers[nodeID]
	facts := answer.Volumes[s.inspectName()]
	isUnknown := !answered || facts.Driver != "" || facts.Lost != "" || s.hostPath != "" && !facts.Exists
	return isUnknown || s.isFiles || facts.HasData && !facts.Special
}

// home returns the ID of the storage's home node, or "".
func (s storage) home(v *store.View) string {
	if vol, ok := v.Volumes.One(store.ByName, s.name); ok {
		return vol.Home
	}
	return ""
}

// nodesOfTasks returns the IDs of the nodes on which the service has had a container.
func (s storage) nodesOfTasks(v *store.View) (ids []string) {
	svc, ok := v.Services.One(store.ByName, s.service)
	if !ok {
		return nil
	}
	for t := range v.Tasks.By(store.ByService, svc.ID) {
		if t.Status.ContainerStatus != nil && t.Status.ContainerStatus.ContainerID != "" {
			ids = append(ids, t.NodeID)
		}
	}
	return ids
}

// hasData reports whether the storage is known to have data.
func (s storage) hasData(v *store.View, answers api.VolumeAnswers) bool {
	if vol, ok := v.Volumes.One(store.ByName, s.name); ok && vol.Home != "" {
		answer, answered := answers[vol.Home]
		return s.isFiles || !answered && vol.Created || answer.Volumes[s.inspectName()].HasData
	}
	for _, facts := range answers.Of(s.inspectName()) {
		if facts.HasData && !s.isFiles {
			return true
		}
	}
	return false
}
