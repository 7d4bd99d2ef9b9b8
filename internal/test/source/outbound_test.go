package source

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The accepted reasons why a source file may open network connections.
const (
	guardedAddress = "a limited caller can name the address, and package outbound checks it"
	adminAddress   = "an administrator chooses the address"
	clusterAddress = "the address is that of a node, a task or a local socket"
	clientOnly     = "it runs only in the user's own process"
)

// connectingFiles lists every source file that opens network connections or makes a container engine open them.
var connectingFiles = map[string]string{
	"cli/command/autostart.go":            clientOnly,
	"cli/command/clienttls.go":            clientOnly,
	"internal/console/page.go":            clusterAddress,
	"cli/command/failover.go":             clientOnly,
	"cli/command/idledaemon.go":           clientOnly,
	"cli/multiplex/client.go":             clientOnly,
	"cli/dialstdio.go":                    clientOnly,
	"cli/login/pin.go":                    clientOnly,
	"internal/idprovider/provider.go":     adminAddress,
	"cli/registry/artifact.go":            clientOnly, // The web console and git deployments reject oci:// URLs.
	"cli/registry/connect.go":             clientOnly,
	"cli/compose/images.go":               clientOnly,
	"cli/stack/upauth.go":                 clientOnly,
	"cli/swarmimport/back.go":             clientOnly,
	"cli/swarmimport/newcluster.go":       clientOnly,
	"cli/swarmimport/stages.go":           clientOnly,
	"cli/ui/ui.go":                        clientOnly,
	"cluster/acme/authority.go":           adminAddress,
	"cluster/acme/dns01/query.go":         "it sends only DNS messages, and skips name servers with loopback or link-local addresses",
	"cluster/client/client.go":            clusterAddress,
	"cluster/client/roundtrip.go":         clusterAddress,
	"service/deploy/deploy.go":            clusterAddress,
	"service/deploy/pinimage.go":          clusterAddress, // This file calls the /distribution API endpoint.
	"internal/doctor/collect/selftest.go": clusterAddress,
	"cluster/dial.go":                     clusterAddress,
	"cluster/lib/hostnet/system.go":       "its callers are listed",
	"task/docker/containernetwork.go":     clusterAddress,
	"cluster/gossip/network.go":           clusterAddress,
	"cluster/gossip/transport.go":         clusterAddress,
	"internal/membership/epoch.go":        clusterAddress,
	"internal/membership/join.go":         adminAddress,
	"internal/membership/underlay.go":     clusterAddress,
	"internal/nodenet/forward.go":         clusterAddress,
	"cluster/streams.go":                  clusterAddress,
	"service/nodes/alert/answer.go":       adminAddress,
	"service/nodes/alert/mail.go":         adminAddress,
	"cluster/audit/outlet.go":             adminAddress,
	"cluster/audit/syslog.go":             adminAddress,
	"internal/daemon/console_linux.go":    clusterAddress,
	"service/git/guard.go":                guardedAddress,
	"internal/httpapi/engine.go":          clusterAddress,
	"internal/httpapi/forward.go":         clusterAddress,
	"cluster/access/idtoken/keys.go":      adminAddress,
	"cluster/lib/outbound/outbound.go":    guardedAddress,
	"cluster/lib/release/source.go":       adminAddress,
	"service/policy/facts/pages.go":       guardedAddress,
	"service/policy/facts/registry.go":    guardedAddress,
	"service/policy/facts/scanner.go":     adminAddress,
	"service/policy/facts/transport.go":   guardedAddress,
	"internal/sockets/listen.go":          clusterAddress,
	"internal/sockets/open.go":            clusterAddress,
	"lb/proxy/backends_linux.go":          clusterAddress,
	"lb/router/abandoned.go":              clusterAddress,
	"lb/router/apitunnel.go":              clusterAddress,
	"lb/router/backend.go":                clusterAddress,
	"lb/router/console.go":                clusterAddress,
	"lb/router/control.go":                clusterAddress,
	"lb/router/directory.go":              clusterAddress,
	"lb/router/forwardauth.go":            "its dialer has a check of its own, which also refuses the tasks of other stacks",
	"lb/router/health.go":                 clusterAddress,
	"lb/router/passon.go":                 clusterAddress,
	"network/pathcheck/send_linux.go":     clusterAddress,
	"network/plugin/plugin_linux.go":      clusterAddress,
	"network/plugin/standin_linux.go":     clusterAddress,
	"network/underlay/device_linux.go":    clusterAddress,
	"network/wireguard/device_linux.go":   clusterAddress,
	"task/builder/buildkit/connect.go":    clusterAddress,
	"task/docker/buildbases.go":           guardedAddress,
	"service/gitcontext/socket.go":        clusterAddress,
	"task/builder/relay.go":               guardedAddress,
	"task/docker/buildlimit.go":           guardedAddress,
	"task/docker/build.go":                guardedAddress,
	"task/docker/image.go":                guardedAddress,
	"task/docker/forward.go":              clusterAddress,
	"task/docker/forward_linux.go":        clusterAddress,
	"task/docker/listening.go":            clusterAddress,
	"task/volume/target/link.go":          adminAddress,
	"task/volume/target/s3request.go":     adminAddress,
}

var opensConnection = regexp.MustCompile(strings.Join([]string{
	`\b(http\.Client|http\.Transport|http2\.Transport|httputil\.ReverseProxy)\{`,
	`(new\(|var \w+ )(http\.Client|http\.Transport)\b`,
	`\bhttp\.(DefaultClient|DefaultTransport|Get\(|Head\(|Post\(|PostForm\()`,
	`\b(net|tls|ssh|smtp|websocket|grpc)\.Dial`,
	`\.Dial\([\w.()]+, ("tcp"|"udp"|client\.Net)`, // This matches the calls of a hostnet.Network.
	`\bremote\.(DefaultTransport|NewPuller\(|NewPusher\(|Get\(|Head\(|Image\(|Index\(|List\()`,
	`\.(ImagePull|ImageBuild|DistributionInspect)\(`,
}, "|"))

var commentLine = regexp.MustCompile(`(?m)^\s*//.*$`)

// TestConnectionsAreListed fails if a source file opens network connections but is not listed in
// connectingFiles. This forces the author of a new client or dialer to state who controls its destination
// address.
func TestConnectionsAreListed(t *testing.T) {
	t.Chdir(repositoryTop)
	found := map[string]bool{}
	err := filepath.WalkDir(".", func(file string, _ fs.DirEntry, err error) error {
		file = filepath.ToSlash(file)
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || within(file, "internal/test") {
			return err
		}
		text, err := os.ReadFile(file)
		use := opensConnection.Find(commentLine.ReplaceAll(text, nil))
		found[file] = use != nil
		if use != nil && connectingFiles[file] == "" {
			t.Errorf("%s uses %s: add the file to connectingFiles, and use package outbound if a limited caller can name the address", file, use)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for file := range connectingFiles {
		if !found[file] {
			t.Errorf("%s opens no connections: remove it from connectingFiles", file)
		}
	}
}
