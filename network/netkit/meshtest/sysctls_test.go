//go:build linux

package meshtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// profile has the settings below net.ipv4.conf that a distribution changes. Containers inherit them from their host.
type profile struct{ name, settings string }

// profiles are given to the nodes of a cluster in turn. A single host gets the first one, which is the strictest.
var profiles = []profile{
	{"Google", "all.rp_filter=1 default.rp_filter=1 all.accept_source_route=0 default.accept_source_route=0 " +
		"all.accept_redirects=0 default.accept_redirects=0 all.send_redirects=0 default.send_redirects=0"},
	{"RHEL", "all.rp_filter=0 default.rp_filter=1 default.accept_source_route=0 default.promote_secondaries=1"},
	{"Ubuntu", "all.rp_filter=2 default.rp_filter=2 default.accept_source_route=0 default.promote_secondaries=1"},
}

// apply sets the profile in the caller's network namespace.
func (p profile) apply() error {
	var errs []error
	for setting := range strings.FieldsSeq(p.settings) {
		name, value, _ := strings.Cut(setting, "=")
		errs = append(errs, netkit.Sysctl(value, strings.Split("net.ipv4.conf."+name, ".")...))
	}
	return errors.Join(errs...)
}

// TestEveryClientIsServed checks that a task on two networks gets the packets of all clients of its published port,
// whichever of its interfaces they arrive on.
func TestEveryClientIsServed(t *testing.T) {
	nettest.Parallel(t, func(t *testing.T) {
		for _, p := range profiles {
			t.Run(p.name, func(t *testing.T) { everyClientIsServed(t, p) })
		}
	})
}

func everyClientIsServed(t *testing.T, p profile) {
	h := newHostWith(t, ipv4, p)
	h.network("ing", "10.0.0.0/24", ingress)
	h.network("back", "10.0.1.0/24", func(*api.Network) {})
	web, neighbor := h.run("ing", "10.0.0.7/24"), h.run("back", "10.0.1.9/24")
	h.connect(web.NS, "eth1", "back", "10.0.1.7/24")
	h.serve(web, "web")
	h.service("s1", "ing", "10.0.0.5", 8080, web)
	h.set()
	h.want(neighbor, "tcp", "192.0.2.1:8080", "web 10.0.1.9")

	h.client.Must(func() error { return sh("ip route add local 198.18.0.0/20 dev lo") })
	if err := sh("ip route add 198.18.0.0/20 via 192.0.2.2"); err != nil {
		t.Fatal(err)
	}
	for n := range 1000 { // The host sends the packets of one client in 257 through the second interface.
		client := fmt.Sprintf("198.18.%d.%d", n/250, n%250+1)
		within(t, patient, "a connection from "+client, func() bool {
			c, err := dialAs(h.client, client, "192.0.2.1:8080")
			return err == nil && c.Close() == nil
		})
	}
}
