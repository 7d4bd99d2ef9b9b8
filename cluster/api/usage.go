package api

import (
	"net"
	"strings"
	"time"
)

// TaskUsage is the resource usage of a task. Nodes report it to the leader for autoscaled services.
type TaskUsage struct {
	TaskID string
	// At is when the leader received the report. The leader's clock is used because node clocks may differ.
	At time.Time
	// CPU is the CPU usage in cores, averaged over the last four seconds.
	CPU float64 `json:",omitempty"`
	// Memory is the working set in bytes. It excludes the page cache that the kernel can reclaim first.
	Memory uint64 `json:",omitempty"`
	// MemoryLimit is the task's memory limit, or the node's total memory if the task has no limit.
	MemoryLimit uint64 `json:",omitempty"`
	// Connections is how many connections to the task are open: from clients through
	// published ports, and from other tasks.
	Connections uint64 `json:",omitempty"`
	// Opened counts the TCP connections that the task accepted since its container started.
	Opened uint64 `json:",omitempty"`
	// Idle is how long the task has had no client connections. It is 0 if the duration is unknown.
	Idle time.Duration `json:",omitempty"`
}

// NodeUsage is the resource usage of a node and its tasks. Metrics such as CPU time and transferred bytes are
// cumulative counters. To get a rate, compare two samples using their At times.
type NodeUsage struct {
	At time.Time // At is the time of the sample according to the node's clock.
	// CPUSeconds is the time that all processors together were busy since the host booted.
	CPUSeconds float64
	CPUs       int
	// Memory is the amount of memory that is not available to programs, and MemorySize is the total.
	Memory, MemorySize uint64
	// Disk and DiskSize are the used and total size of the file system that holds Docker Engine's data.
	// DiskSize is 0 if the size is unknown.
	Disk, DiskSize uint64
	// Received and Sent count the bytes transferred on the host's own network interfaces.
	Received, Sent uint64
	Tasks          []TaskSample `json:",omitempty"`
	Ports          []PortSample `json:",omitempty"`
}

// TaskSample is the resource usage of a task, as counted by the kernel.
type TaskSample struct {
	TaskID     string
	CPUSeconds float64
	// Memory is the task's working set in bytes. MemoryLimit is the task's memory limit, or the node's total
	// memory if the task has no limit.
	Memory, MemoryLimit uint64
	// Received and Sent count bytes on the container's interfaces. They are 0 for a task on
	// the host's own network.
	Received, Sent          uint64
	BlockRead, BlockWritten uint64
	Processes               uint64 // Processes counts both processes and threads.
	// Connections is the number of open connections to the task, from any client.
	Connections uint64
	// Opened counts the TCP connections that the task accepted since its container started.
	Opened uint64
}

// PortSample holds the traffic metrics of a published port on one node.
type PortSample struct {
	Protocol string
	Port     uint16
	// LastPort is set if the sample is the sum for a range of ports that begins with Port.
	LastPort    uint16 `json:",omitempty"`
	Service     string // Service is the name of the service that publishes the port.
	Connections uint64 // Connections is the number of open connections.
	// Untracked is true if the number of open connections is unknown.
	Untracked bool `json:",omitempty"`
	// Traffic is nil if the node cannot measure the port's traffic.
	Traffic *PortTraffic `json:",omitempty"`
}

// PortTraffic counts the traffic through a published port on one node. The counters reset to zero when
// another program removes the node's firewall rules. If a userspace proxy serves the port, they also reset
// each time the daemon starts.
type PortTraffic struct {
	Opened  uint64 // Opened counts the connections that were forwarded to a task.
	Refused uint64 // Refused counts the connections that no task could accept.
	// Received and Sent count bytes from and to the clients.
	Received, Sent uint64
}

// ClusterUsage is the resource usage of a cluster's nodes and tasks.
type ClusterUsage struct {
	Nodes []NodeFigures
	Tasks []TaskFigures
}

// NodeFigures holds the usage metrics of one node.
type NodeFigures struct {
	ID, Name string
	Error    string     `json:",omitempty"` // Error explains why no metrics are available, or describes a problem with the node.
	Usage    *NodeUsage `json:",omitempty"` // Usage is the node's resource usage, without the list of per-task metrics.
}

// TaskFigures holds the usage metrics of one task that should be running.
type TaskFigures struct {
	ID, Name  string // Name is the task's name as shown by "service ps".
	Service   string
	Node      string // Node is the ID of the task's node. It is empty while the task is not assigned to a node.
	Container string `json:",omitempty"`
	State     string
	Unhealthy bool        `json:",omitempty"`
	Restarts  uint64      // See Task.RestartCount.
	Usage     *TaskSample `json:",omitempty"` // Usage is nil if the node reported no metrics for the task.
}

// FileSystem describes the size and usage of a file system, in bytes.
type FileSystem struct {
	Dir  string // Dir is a directory on the file system.
	Size uint64
	Used uint64
	Free uint64 // Free excludes the space that is reserved for root.
	// Inodes is 0 if the file system has no limit for the number of files.
	Inodes     uint64 `json:",omitempty"`
	FreeInodes uint64 `json:",omitempty"`
}

// Full returns the percentage of the file system that is in use, excluding space reserved for root, as df shows it.
func (f FileSystem) Full() float64 {
	if f.Used+f.Free == 0 {
		return 0
	}
	return 100 * float64(f.Used) / float64(f.Used+f.Free)
}

// InodesFull returns the percentage of the inodes that are in use.
func (f FileSystem) InodesFull() float64 {
	if f.Inodes <= f.FreeInodes {
		return 0
	}
	return 100 * float64(f.Inodes-f.FreeInodes) / float64(f.Inodes)
}

// Pressure returns the higher of Full and InodesFull, because writes fail when either reaches 100.
func (f FileSystem) Pressure() float64 { return max(f.Full(), f.InodesFull()) }

// DiskPart is the disk usage of one kind of Docker object, such as images or volumes. The values are the same
// as in "docker system df".
type DiskPart struct {
	Total, Active int
	Size          uint64
	Reclaimable   uint64 // Reclaimable is the size of the objects that are not in use.
}

// NodeDisk is the disk usage of a node's Docker Engine. A DiskPart field is nil if Docker Engine has not
// measured it yet.
type NodeDisk struct {
	FileSystem FileSystem
	Images     *DiskPart `json:",omitempty"`
	Containers *DiskPart `json:",omitempty"` // Containers covers the writable layers of containers.
	Volumes    *DiskPart `json:",omitempty"`
	BuildCache *DiskPart `json:",omitempty"`
	Logs       uint64
	// Content is the size of shoal's content store, which is in its data directory.
	Content uint64 `json:",omitempty"`
	// Age is how long ago the oldest of these values was measured.
	Age      time.Duration `json:",omitempty"`
	Services []ServiceDisk `json:",omitempty"`
	// HungVolume names a volume whose file system does not respond. The engine then cannot measure its volumes, and
	// before API 1.42 nothing else either.
	HungVolume string `json:",omitempty"`
}

// ServiceDisk is the disk usage of a service's containers, either on one node or on all nodes.
type ServiceDisk struct {
	ID         string // ID is the ID of the service.
	Name       string `json:",omitempty"`
	Containers int    // Containers counts both running and stopped containers.
	Images     uint64 // Images includes layers that are shared with other images.
	Layers     uint64 // Layers is the size of the containers' writable layers.
	Volumes    uint64 // Volumes is the size of the volumes that the service's containers mount.
	Logs       uint64
}

// NodeDiskUsage is the disk usage reported by one node.
type NodeDiskUsage struct {
	ID, Name string
	Error    string    `json:",omitempty"` // Error explains why some or all of the disk usage values are missing.
	Disk     *NodeDisk `json:",omitempty"` // Disk does not include the usage per service.
}

// ClusterDisk is the disk usage of all nodes and services of a cluster.
type ClusterDisk struct {
	Nodes    []NodeDiskUsage
	Services []ServiceDisk
}

// TargetGroup is an entry of Prometheus's HTTP service discovery.
type TargetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// metricsFeature is the prefix of the feature string that a node reports if it serves metrics over the
// network. The listen address follows the prefix.
const metricsFeature = "metrics="

// MetricsFeature returns the feature string with which a node reports that it serves metrics at the given host:port.
func MetricsFeature(addr string) Feature { return Feature(metricsFeature + addr) }

// MetricsAddr returns the address at which the node serves metrics. It returns "" if other machines cannot
// reach the node's metrics.
func (n *Node) MetricsAddr() string {
	for _, f := range n.Features {
		addr, ok := strings.CutPrefix(string(f), metricsFeature)
		if !ok {
			continue
		}
		host, port, err := net.SplitHostPort(addr)
		ip := net.ParseIP(host)
		switch {
		case err != nil || host == "localhost" || ip != nil && ip.IsLoopback():
			return ""
		case host == "" || ip != nil && ip.IsUnspecified():
			return net.JoinHostPort(n.host(), port)
		}
		return addr
	}
	return ""
}

// host returns the address at which other nodes reach the node.
func (n *Node) host() string {
	host, _, err := net.SplitHostPort(n.Addr)
	if err != nil {
		return n.Addr
	}
	return host
}

// HostAddr returns the node's IP address joined with the given port.
func (n *Node) HostAddr(port string) string { return net.JoinHostPort(n.host(), port) }
