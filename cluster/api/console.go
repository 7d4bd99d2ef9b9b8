package api

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// ConsoleLabel is the cluster label that holds the domain at which every node serves the web console; see
// Cluster.Console.
const ConsoleLabel = SettingPrefix + "ui"

// ConsoleRoute is the name of the web console in the list of routes. No service can have this name.
const ConsoleRoute = "shoal ui"

// Console returns the domain at which every node serves the web console over HTTPS, or "" if none is set. No
// service may have routes on that domain, because the service's scripts could use the console with the
// permissions of the user who views the page.
func (c *Cluster) Console() string { return c.Spec.Labels[ConsoleLabel] }

// ConsoleAPILabel is the cluster label that makes the managers serve the API on the console's domain, too.
const ConsoleAPILabel = ConsoleLabel + "-api"

// A TLS client on port 443 of a node asks for the API with APIProtocol in its list of protocols (ALPN), or with the server
// name APIServerName if it cannot choose protocols. The node then passes the encrypted connection on to a manager.
const (
	APIProtocol   = "shoal-api"
	APIServerName = APIProtocol + ".internal"
)

// ServesAPIOnConsole reports whether clients can reach the API through the console's domain.
func (c *Cluster) ServesAPIOnConsole() bool {
	return c != nil && c.Console() != "" && parse.IsTrue(c.Spec.Labels[ConsoleAPILabel])
}

// CheckConsole validates the domain of the web console.
func CheckConsole(host string) error {
	if host == "" {
		return nil
	}
	_, notName := netip.ParseAddr(host)
	labels := strings.Split(host, ".")
	for _, l := range labels {
		if l == "" || len(l) > 63 || strings.Trim(l, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || l[0] == '-' || l[len(l)-1] == '-' {
			notName = nil
		}
	}
	if notName == nil || len(host) > 253 {
		return fmt.Errorf("must be a domain such as ops.example.com: in lower case, without https://, port and path")
	}
	return nil
}
