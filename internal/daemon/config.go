// Package daemon constructs and connects all components of the shoal daemon. daemon_linux.go runs the
// components that exist without a cluster, and member_linux.go constructs the components of a cluster member.
// node_linux.go handles the API requests for this machine.
package daemon

import "github.com/shoal-cluster/shoal/cluster/lib/build"

// Config contains the daemon's command-line settings, with defaults already applied. Only fields marked as
// optional may be empty. All other settings come from "swarm init" and "swarm join".
type Config struct {
	DataDir string
	Socket  string
	// MoreSockets are additional paths for the API socket.
	MoreSockets []string
	DockerHost  string
	APIAddr     string // host:port to serve the API on over the network; optional
	// MetricsAddr is the host:port to serve metrics on over the network; optional.
	MetricsAddr string
	// AddressCommand is an optional program to run when this node takes over a floating IP.
	AddressCommand string
	DataPlane      string     // auto, nft or proxy
	Maintenance    string     // what the managers may do to this host: all, upgrade, reboot or none
	LogLevel       string     // debug, info, warn or error
	Build          build.Info // returned by GET /version
}
