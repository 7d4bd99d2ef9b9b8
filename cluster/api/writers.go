package api

import (
	"cmp"
	"fmt"
	"path"
	"strings"
)

const (
	// ContainerNameLabel is the service label that holds the container_name of a Compose service. Commands accept that
	// name for the service.
	ContainerNameLabel = "com.shoal.container-name"
	// ReplacedByLabel marks a service that a deployment has stopped, because the service that the label names has taken
	// over its data.
	ReplacedByLabel = "com.shoal.replaced-by"
)

// DataHostname is the hostname under which the tasks of one slot write to a Volume. It names the service instead of its
// ID, because the data outlives the service.
type DataHostname struct {
	Service  string
	Slot     int
	Hostname string
	// Image is the repository of the service's image, by which a service is recognized under a new name.
	Image string `json:",omitempty"`
}

// WaitsForContainer returns the error message of a task whose data is written by a container that is not a task.
func WaitsForContainer(data, container, node string) string {
	return fmt.Sprintf(`%swaits until container %s has stopped writing %s: run "docker stop %[2]s" on node %[4]s`,
		OneWriterPrefix, container, data, node)
}

// WaitsForContainer is the function WaitsForContainer for this data, and also says how to allow both writers.
func (v TaskVolume) WaitsForContainer(container, node string) string {
	return fmt.Sprintf(`%s, or "shoal volume update --label-add %s=true %s" if several writers are safe`,
		WaitsForContainer(cmp.Or(v.HostPath, "volume "+v.Name), container, node), VolumeOverlapLabel, v.Name)
}

// WrittenMount is a directory or file that a container may write.
type WrittenMount struct {
	// Source is the absolute path on the host, or another name for data that the engine or shoal stores.
	Source string
	Target string
}

// SameData reports whether two containers write the same data through these mounts. A container that mounts a parent
// directory is usually a tool, such as a file browser. So nested paths count only if both containers run the same
// program, or if both see the inner directory at the same path.
func SameData(a, b WrittenMount, sameProgram bool) bool {
	if len(a.Source) > len(b.Source) {
		a, b = b, a
	}
	if a.Source == b.Source {
		return true
	}
	if !path.IsAbs(a.Source) || !PathContains(a.Source, b.Source) {
		return false
	}
	return sameProgram || path.Join(a.Target, strings.TrimPrefix(b.Source, a.Source)) == path.Clean(b.Target)
}
