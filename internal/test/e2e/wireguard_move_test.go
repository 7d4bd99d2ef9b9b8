package e2e

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestMoveToWireGuard migrates a cluster to a WireGuard network while it is under load. No request may fail,
// no connection may break, and no task may be replaced.
func TestMoveToWireGuard(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 2, 1)
	h1, h2, h3 := bed.Host(0), bed.Host(1), bed.Host(2)
	testbed.Must(t, h1.Shoal("network", "create", "--driver", "overlay", "--opt", "encrypted", "closed"))
	create(t, h1, "--name", "web", "--replicas", "2", "--constraint", "node.hostname!=h1", "--network", "closed", "--publish", "8080:80", testbed.WebV1)
	served(t, bed.Client(), url(h1, "8080"), 2)
	before, spots := ids(t, h1, "web"), spotsOf(t, bed, "web")
	refused(t, h1.Shoal("swarm", "update", "--wireguard", "--wireguard-pool", h1.IP.String()+"/24"), "overlaps")

	// Hold raw TCP connections open, because HTTP clients would hide a broken connection by reconnecting.
	var held []net.Conn
	for _, h := range []*testbed.Host{h1, h1, h2, h2, h3, h3} {
		c, err := bed.Client().Dial(t.Context(), "tcp", h.IP.String()+":8080")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		held = append(held, c)
	}
	stillOpen := func() {
		for _, c := range held {
			_ = c.SetDeadline(time.Now().Add(patience))
			fmt.Fprint(c, "HEAD / HTTP/1.1\r\nHost: web\r\n\r\n")
			if _, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: http.MethodHead}); err != nil {
				t.Errorf("the connection to %s: %v", c.RemoteAddr(), err)
			}
		}
	}
	stillOpen()
	load := startLoadEvery(t, bed.Client(), url(h1, "8080"), longLoadInterval)
	between := keepAsking(t, spots[0], spots[1])
	between.more(t, 1)
	contains(t, testbed.Must(t, h1.Shoal("swarm", "update", "--wireguard")), "h2 has moved", "h3 has moved", "connected by WireGuard")
	between.more(t, 15)
	between.unharmed(t)
	load.unharmed(t)
	stillOpen()
	if after := ids(t, h1, "web"); fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the tasks were %v, and are %v", before, after)
	}
	for _, addr := range lines(testbed.Must(t, h1.Shoal("node", "inspect", "--format", "{{.Status.Addr}} {{.Status.State}}", "h1", "h2", "h3"))) {
		if !strings.HasPrefix(addr, "198.19.0.") || !strings.HasSuffix(addr, " ready") {
			t.Errorf("a node is %s", addr)
		}
	}
	// The requests from h3 also reach the task on h3, which must not see the host's IP address outside of WireGuard.
	served(t, h3, url(h1, "8080"), 2)

	// The comparison is repeated if a write was on its way when the daemons were killed.
	testbed.Eventually(t, patience, func() error {
		err := sameOnDisk(t, []*testbed.Host{h1, h2})
		do(t, startShoal(h1))
		do(t, startShoal(h2))
		leaderAmong(t, []*testbed.Host{h1, h2})
		return err
	})

	// After the migration to WireGuard, a node may be on any network, even behind NAT.
	testbed.Behind(t, testbed.PortRestricted, h3)
	served(t, bed.Client(), url(h1, "8080"), 2)
	dropIPv4(t, h2) // Now h2 has no IPv4 and h3 has no IPv6, so h1 relays between them.
	served(t, bed.Client(), byIPv6(url(h2, "8080")), 2)
}
