package httpapi

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

// aboutDaemon has the paths that work with every client, so that a user can find out what a node runs.
var aboutDaemon = []string{"/_ping", "/version", "/info"}

// checkClientVersion refuses a shoal client that is too old for an endpoint. It accepts every other program, and a build
// without a release number.
func (s *server) checkClientVersion(route *route, r *request) error {
	version, isShoal := strings.CutPrefix(r.UserAgent(), "shoal/")
	switch {
	case isShoal:
		s.oldClients.note(r, version)
	case route.Where.oldestClient != 0:
		version = s.oldClients.versionOf(r)
	default:
		return nil
	}
	oldest := release.OldestPeer
	if route.Where.oldestClient != 0 {
		oldest = firstRelease(route.Where.oldestClient)
	}
	if !release.IsOlder(version, oldest) || slices.Contains(aboutDaemon, route.Pattern) {
		return nil
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"this client is shoal %s, which is too old for this command: install shoal %s on this machine, with "+
			"\"make install-client\" or \"install.sh --client\", or use the shoal command of an upgraded manager", release.Name(version), release.Number))
}

func firstRelease(v api.ClusterVersion) string { return v.String() + ".0" }

// oldClients recognizes the clients before api.Version07. They name their version only in requests to the Docker Engine API,
// and send Go's default User-Agent to shoal's own endpoints, often over another connection. Each of their deployments
// begins with a request for /info.
type oldClients struct {
	mu   sync.Mutex
	seen map[clientKey]seenClient
}

// oldClientTime is how long an old client is remembered. It covers the reading of a large build context.
const oldClientTime = 5 * time.Minute

// clientKey identifies a client across its connections: by its process on the socket, and by its IP address and its
// credentials on the network.
type clientKey struct {
	pid            int32
	ip, credential string
}

type seenClient struct {
	version string
	at      time.Time
}

func clientKeyOf(r *request) clientKey {
	c := callerOf(r.Context())
	ip, _, _ := net.SplitHostPort(r.RemoteAddr) // A Unix socket has no IP address.
	return clientKey{pid: c.pid, ip: ip, credential: c.ID}
}

// note remembers the sender of a request if it is an old client. A manager forwards the requests of many clients, so it
// is not remembered.
func (o *oldClients) note(r *request, version string) {
	if callerOf(r.Context()).way == fromManager || !release.IsOlder(version, firstRelease(api.Version07)) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.seen == nil {
		o.seen = map[clientKey]seenClient{}
	}
	maps.DeleteFunc(o.seen, func(_ clientKey, c seenClient) bool { return time.Since(c.at) > oldClientTime })
	o.seen[clientKeyOf(r)] = seenClient{version: version, at: time.Now()}
}

// versionOf returns the version of the old client that has sent a request, or "" for any other sender.
func (o *oldClients) versionOf(r *request) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.seen[clientKeyOf(r)]
	if !strings.HasPrefix(r.UserAgent(), "Go-http-client/") || time.Since(c.at) > oldClientTime {
		return ""
	}
	return c.version
}
