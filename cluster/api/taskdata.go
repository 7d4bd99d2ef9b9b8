package api

import "slices"

// TaskData is what a node needs to know about a task's data, apart from its volumes with a home node.
//
// It is stored in a last entry of Task.Volumes that has no name. Task fills its allocation size exactly, so even one more
// pointer would cost 32 bytes for every task of the cluster.
type TaskData struct {
	HostPaths []TaskHostPath `json:",omitempty"`
	// Hostname is the stable hostname of a task with data, unless the spec sets a hostname.
	Hostname string `json:",omitempty"`
	// Files is set if the task follows what containers write to its project files.
	Files *TaskFiles `json:",omitempty"`
	// MayConvert is set while a task with a new image has taken over the data of its predecessor, and still has time to
	// start. If the task has written to that data, its node ignores failed health checks and closed ports meanwhile.
	MayConvert bool `json:",omitempty"`
	// KeptVolumes has the names of the container's volumes at the VOLUME paths that the task's revision does not mount
	// yet, by path. The node reports them; see MountToKeep.
	KeptVolumes map[string]string `json:",omitempty"`
}

// TaskHostPath is a host path with a home node that a task mounts.
type TaskHostPath struct {
	Name, HostPath string
	OneWriter      bool `json:",omitempty"` // See TaskVolume.OneWriter.
}

// HomeVolumes returns the volumes with a home node that the task mounts.
func (t *Task) HomeVolumes() []TaskVolume {
	if last := len(t.Volumes) - 1; last >= 0 && t.Volumes[last].Name == "" {
		return t.Volumes[:last:last]
	}
	return t.Volumes
}

// Data returns the task's TaskData, which must not be modified.
func (t *Task) Data() TaskData {
	if last := len(t.Volumes) - 1; last >= 0 && t.Volumes[last].Other != nil {
		return *t.Volumes[last].Other
	}
	return TaskData{}
}

// SetData replaces the task's TaskData.
func (t *Task) SetData(data TaskData) {
	t.Volumes = t.HomeVolumes()
	if len(data.HostPaths) > 0 || data.Hostname != "" || data.Files != nil || data.MayConvert || len(data.KeptVolumes) > 0 {
		t.Volumes = append(slices.Clip(t.Volumes), TaskVolume{Other: &data})
	}
}

// PinnedData returns a new list of the task's volumes and host paths with a home node.
func (t *Task) PinnedData() []TaskVolume {
	all := slices.Clone(t.HomeVolumes())
	for _, p := range t.Data().HostPaths {
		all = append(all, TaskVolume{Name: p.Name, HostPath: p.HostPath, OneWriter: p.OneWriter})
	}
	return all
}
