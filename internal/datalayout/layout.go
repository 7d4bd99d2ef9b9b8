// Package datalayout classifies each path of a node's data directory. Leaving a cluster and the advice after damage read
// its table, and tests compare the manual and the uninstall scripts with it.
package datalayout

// Class says what is lost with a path.
type Class string

// The classes of paths.
const (
	// Identity makes the machine a node of one cluster. Leaving the cluster and restoring a cluster remove it.
	Identity Class = "identity"
	// ClusterData is removed when the node leaves. It stays valid in a restored cluster, and no backup has all of it.
	ClusterData Class = "cluster data"
	// Machine describes the machine or its daemon, in any cluster. Only uninstalling removes it.
	Machine Class = "machine"
	// Cache is made again when it is needed.
	Cache Class = "cache"
	// UserData is what applications have written. Not even uninstalling removes it.
	UserData Class = "user data"
)

// Entry is a file or directory. It covers all paths below it that have no entry of their own.
type Entry struct {
	Path    string
	Class   Class
	Content string
}

// Entries returns the table. node.json comes first, so that a node that crashes while it leaves is in no cluster.
func Entries() []Entry {
	return []Entry{
		{"node.json", Identity, "the IDs and addresses of the node and its cluster"},
		{"refused.json", Identity, "why the cluster has refused this machine as a clone"},
		{"restore", Identity, "a cluster backup that is being unpacked"},
		{"restored", Identity, "a cluster backup that is being moved into place"},
		{"tls", Identity, "the node's certificate and keys"},
		{"raft", Identity, "a manager's cluster state, with the uploaded project files"},
		{"worker", Identity, "the node's tasks, and the state for working offline"},
		{"network", Identity, "the addresses and DNS names of containers"},
		{"underlay", Identity, "the WireGuard key and peers"},
		{"router/access", Identity, "the access logs of the reverse proxy"},
		{"router/tickets", Identity, "the keys for resuming TLS sessions"},
		{"logs", ClusterData, "the stored logs of tasks"},
		{"content", ClusterData, "stored images, build contexts and downloads"},
		{"lock", Machine, "the process ID of the daemon"},
		{"sockets.sock", Machine, "the connection to the process that keeps the API's sockets open"},
		{"daemon.log", Machine, "the daemon's log, without systemd"},
		{"router", Machine, "the sockets and the log of the reverse proxy"},
		{"upgrade", Machine, "the progress of an upgrade or reboot"},
		{"import.json", Machine, "the progress of a migration from Docker Swarm"},
		{"pulled-images.json", Machine, "the images that garbage collection may remove"},
		{"received-images.json", Machine, "the images that have come from other nodes"},
		{"companions.json", Machine, "the standalone containers that may share data with tasks"},
		{"builds", Machine, "the builds whose cache shoal may remove"},
		{"path-disks", Machine, "the disks on which host paths were last seen"},
		{"resolvers", Machine, "the resolv.conf files of containers"},
		{"commits", Cache, "checkouts for deployments from git"},
		{"build-checkouts", Cache, "checkouts for builds"},
		{"projects", UserData, "the project files that containers mount, and may have written to"},
		{"projects-volumes", UserData, "written project files, with their volume replicas and trash"},
		{"projects-arrivals", UserData, "the links through which containers mount written files after a move"},
	}
}

// Paths returns the paths of a class, in the order of the table.
func Paths(class Class) (paths []string) {
	for _, e := range Entries() {
		if e.Class == class {
			paths = append(paths, e.Path)
		}
	}
	return paths
}
