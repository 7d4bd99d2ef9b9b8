package api

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// HostPathsLabel marks the services of a Compose project that have mounts; see HasProjectHostPaths. Its value is a
// DataGroup as JSON, with the host paths that the service's group writes.
const HostPathsLabel = "com.shoal.data-group"

// HostPathsOf returns the value of HostPathsLabel, or the zero value if the label is missing or invalid.
func HostPathsOf(labels map[string]string) (group DataGroup) {
	if value := labels[HostPathsLabel]; value == "" || json.Unmarshal([]byte(value), &group) != nil {
		return DataGroup{}
	}
	return group.Limited()
}

// PathContent is what is known about the content of a host path on its home node.
type PathContent struct {
	// Digest is set while the content is unchanged since another node was found to have the same; see VolumeFacts.Digest.
	Digest string `json:",omitempty"`
	// HadFiles is true if the path has not always been empty.
	HadFiles bool `json:",omitempty"`
}

// LeftPath is a host path that its services have left while their containers could still write to it.
type LeftPath struct {
	NodeID string
	Digest string // the last known content
	// Written is true if the node has reported other content.
	Written bool `json:",omitempty"`
}

// KeepsHostPaths reports whether a service stays with the host paths that it writes. That holds for the services of
// Compose projects, and for other services with one replica.
func KeepsHostPaths(spec *swarm.ServiceSpec) bool {
	return HasProjectHostPaths(spec) || len(mountsOf(spec)) > 0 && RunsOneReplica(spec)
}

// HasProjectHostPaths reports whether the rules of Compose projects apply to the host paths of a service. A stored spec may
// have no HostPathsLabel, but the bind mounts of Compose projects create their source, which those of a stack file never do.
func HasProjectHostPaths(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || len(c.Mounts) == 0 || spec.Labels[StackLabel] == "" || Global(spec.Mode) {
		return false
	}
	createsSource := func(m mount.Mount) bool { return m.BindOptions != nil && m.BindOptions.CreateMountpoint }
	return spec.Labels[HostPathsLabel] != "" || slices.ContainsFunc(c.Mounts, createsSource)
}

// HostPathName returns the name of the Volume for a host path of a stack or single service. The name must never change, because backups
// are stored under it.
func HostPathName(stack, hostPath string) string {
	const maxWords = 40
	isSeparator := func(r rune) bool { return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') }
	words := strings.Join(strings.FieldsFunc(hostPath, isSeparator), "-")
	return fmt.Sprintf("%s_%s-%.3x", stack, words[max(0, len(words)-maxWords):], sha256.Sum256([]byte(hostPath)))
}

// PathsOverlap reports whether two clean, absolute paths have files in common.
func PathsOverlap(a, b string) bool { return PathContains(a, b) || PathContains(b, a) }

// withHostPaths adds a service's bind mounts to its volumes, and marks the volumes that are bound to a host path.
func withHostPaths(mounts []VolumeMount, s *Service, spec *swarm.ServiceSpec) []VolumeMount {
	inProject := HasProjectHostPaths(&s.Spec) || HasProjectHostPaths(spec)
	if spec.TaskTemplate.ContainerSpec == nil || !inProject && !RunsOneReplica(&s.Spec) {
		return mounts
	}
	// A Swarm service that mounts a directory of the host's own programs, such as /var/lib/docker, is a tool for any node.
	holdsData := func(hostPath string) bool {
		return isDataPath(hostPath) && (inProject || !IsHostDirectory(path.Clean(hostPath)))
	}
	stack := s.Spec.Labels[StackLabel]
	for i, m := range mounts {
		if holdsData(m.HostPath) && !strings.Contains(m.Source, "{{") {
			m.Type = DataHostPath
			m.HostPath = path.Clean(m.HostPath)
			m.Homeless = ""
			m.NeedsHome = !m.ReadOnly && m.RunsOnHomeNode()
			mounts[i] = m
		}
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		source := path.Clean(m.Source)
		if m.Type == mount.TypeBind && holdsData(source) && !PathContains("/dev", source) && !isTemporaryBind(s, spec, m) {
			name := HostPathName(cmp.Or(stack, s.Spec.Name), source)
			bind := hostPathMount(stack, GroupData{Name: name, HostPath: source}, m.Target)
			bind.ReadOnly = m.ReadOnly
			bind.NeedsHome = !m.ReadOnly
			mounts = append(mounts, bind)
		}
	}
	return withPathsOfGroup(mounts, stack, HostPathsOf(s.Spec.Labels))
}

// isTemporaryBind reports whether only one task has a bind mount, and wants no home node for it, as with "compose run -v".
func isTemporaryBind(s *Service, spec *swarm.ServiceSpec, m mount.Mount) bool {
	return HasNoHome(spec.Labels, m.Target) && !slices.ContainsFunc(s.Spec.TaskTemplate.ContainerSpec.Mounts, func(own mount.Mount) bool {
		return own.Source == m.Source
	})
}

// withPathsOfGroup makes a service a reader of the host paths that other services of its group write, and that it sees
// through its own mounts. The service then runs with that data even if it is created before the writers.
func withPathsOfGroup(mounts []VolumeMount, stack string, group DataGroup) []VolumeMount {
	own := len(mounts)
	for _, data := range group.Data {
		if data.HostPath == "" {
			continue
		}
		sees := func(m VolumeMount) bool {
			return m.Type == DataHostPath && m.RunsOnHomeNode() && PathsOverlap(m.HostPath, data.HostPath)
		}
		same := slices.IndexFunc(mounts, func(m VolumeMount) bool { return m.Name == data.Name && sees(m) })
		through := slices.IndexFunc(mounts[:own], sees)
		switch {
		case same >= 0:
			mounts[same].NeedsHome = true
		case through >= 0 && strings.HasPrefix(data.Name, stack+"_"):
			// The label is user input, so it can create a record only for a path that the service may mount.
			reader := hostPathMount(stack, data, mounts[through].Target)
			reader.ReadOnly = true
			mounts = append(mounts, reader)
			mounts[through].NeedsHome = true
		}
	}
	return mounts
}

func hostPathMount(stack string, data GroupData, target string) VolumeMount {
	labels := map[string]string{}
	if stack != "" {
		labels[StackLabel] = stack
	}
	return VolumeMount{
		Type:     DataHostPath,
		Source:   data.Name,
		Name:     data.Name,
		Target:   target,
		HostPath: data.HostPath,
		Local:    true,
		Labels:   labels,
	}
}

// isDataPath reports whether a host path is the same for all tasks, and is not a part of the node's operating system.
func isDataPath(hostPath string) bool {
	return MayHoldData(hostPath) && !strings.Contains(hostPath, "{{")
}

// InspectName returns the name by which nodes are asked about a volume. No name of an engine's volume begins with a slash.
func (v *Volume) InspectName() string {
	if v.Type == DataHostPath {
		return v.HostPath
	}
	return v.Name
}

// HoldsLogs reports whether a mount is a host path with logs, which keeps no task on a node: the mount is at or below the
// container's /var/log, or only reads what other services write there. vol is the stored volume, or nil.
func (m VolumeMount) HoldsLogs(vol *Volume) bool {
	if m.Type != DataHostPath && (vol == nil || vol.Type != DataHostPath) {
		return false
	}
	return PathContains("/var/log", path.Clean(m.Target)) || m.ReadOnly && vol != nil && vol.Logs
}
