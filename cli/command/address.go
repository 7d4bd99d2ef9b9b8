package command

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

const (
	// DefaultSocket is where the daemon listens by default.
	DefaultSocket = "/run/shoal.sock"
	// DefaultHost is the daemon that the client connects to by default.
	DefaultHost = "unix://" + DefaultSocket
	// DockerSocket is the default path of Docker's socket. /var/run is a symlink to /run.
	DockerSocket = "/run/docker.sock"
	// DefaultAPIPort is Docker's port for TLS.
	DefaultAPIPort = "2376"
	// DefaultListenAddr is where managers listen for each other and for workers.
	DefaultListenAddr = "0.0.0.0:2377"
	// DefaultDataDir is the default directory of a node's state.
	DefaultDataDir = "/var/lib/shoal"
)

// IsDockerSocket reports whether a path is Docker's own socket.
func IsDockerSocket(path string) bool { return path == DockerSocket || path == "/var"+DockerSocket }

// daemonAddress normalizes the address of a daemon. The schemes tcp, http and https all select the same TLS
// connection, because a token must never be sent without TLS.
func daemonAddress(host string) (string, error) {
	if strings.HasPrefix(host, "/") {
		return "unix://" + host, nil
	}
	u, err := url.Parse(host)
	if err != nil || u.Scheme == "" || !strings.Contains(host, "://") {
		return "", fmt.Errorf(
			"address of the daemon %q: must be the address of a manager, such as tcp://manager:%s, or a socket, such as %s",
			host,
			DefaultAPIPort,
			DefaultHost,
		)
	}
	switch u.Scheme {
	case "tcp", "http", "https":
		u.Scheme = "tcp"
		if u.Port() == "" {
			u.Host = strings.TrimSuffix(u.Host, ":") + ":" + DefaultAPIPort
		}
		return u.String(), nil
	}
	return host, nil
}

// OpenAPICommand is the command that makes the managers serve the API over the network, in quotes for messages.
const OpenAPICommand = `"shoal swarm update --api-port ` + DefaultAPIPort + `"`

// APIAddr returns the network address of the daemon's API, or "" if the API does not listen on the network.
func (c *CLI) APIAddr(ctx context.Context) (string, error) {
	type info struct{ Shoal struct{ APIAddr string } }
	about, err := client.GetDocker[info](ctx, c.Cluster(), "/info")
	return about.Shoal.APIAddr, err
}

// ManagerAddr returns the manager address to show in example commands. If addr is empty, it prints how to
// enable remote access and returns a placeholder.
func ManagerAddr(p *format.Page, addr string) string {
	if addr != "" {
		return addr
	}
	p.Line("This daemon's API does not listen on the network. Run %s,", OpenAPICommand)
	p.Line("and replace MANAGER below with the address of a manager.")
	p.Line("")
	return "tcp://MANAGER:2376"
}

// NodeAddress adds the default host or port to a node's address if either is missing.
func NodeAddress(s string) (string, error) {
	defaultHost, defaultPort, _ := net.SplitHostPort(DefaultListenAddr)
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		host, port = s, ""
		if ip := net.ParseIP(s); ip == nil && len(s) > 1 && s[0] == '[' {
			host = s[1 : len(s)-1]
		}
	}
	host, port = cmp.Or(host, defaultHost), cmp.Or(port, defaultPort)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", fmt.Errorf("invalid port %q: must be a number up to 65535", port)
	}
	return net.JoinHostPort(host, port), nil
}
