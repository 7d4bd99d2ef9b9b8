package api

import "fmt"

const (
	// ContainerNameLabel is the service label that holds the container_name of a Compose service that writes to a volume.
	// Such a service cannot be scaled.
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
