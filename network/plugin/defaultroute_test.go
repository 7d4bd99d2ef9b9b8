//go:build linux

package plugin

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestOverDefaultRoute checks that a task that is also attached to a local network of the Docker engine sends
// replies through the cluster network, regardless of the default route that the engine adds.
func TestOverDefaultRoute(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	lan := &api.Network{Meta: api.Meta{ID: "lan"}}
	lan.Spec.DriverConfiguration = &swarm.Driver{Name: "macvlan"}
	for name, c := range map[string]struct {
		other string
		want  bool
	}{
		"bridge":          {api.BridgeNetwork, true},
		"node-local":      {"lan", true},
		"cluster's alone": {"n1", false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPlugin(t, t.TempDir())
			rev := &api.Revision{}
			rev.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "n1"}, {Target: c.other}}
			task := &api.Task{Networks: []api.Attachment{{NetworkID: "n1", Addr: netip.MustParsePrefix("10.0.0.7/24")}}}
			state := having("10.0.0.0/24")
			state.Networks["lan"], state.Tasks = lan, map[string]*api.Assignment{"t": {Task: task, Revision: rev}}
			if err := p.Set(state); err != nil {
				t.Fatal(err)
			}
			ns := nettest.NewNS(t)
			where := `"NetworkID":"e1","EndpointID":"` + endpointID + `"`
			call(t, p, "NetworkDriver.CreateNetwork", `{"NetworkID":"e1","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n1","com.docker.network.driver.mtu":"1400"}}}`)
			call(t, p, "NetworkDriver.CreateEndpoint", `{`+where+`,"Interface":{"Address":"10.0.0.7/24"}}`)
			t.Cleanup(func() { call(t, p, "NetworkDriver.Leave", `{`+where+`}`) })
			call(t, p, "NetworkDriver.Join", `{`+where+`,"SandboxKey":"`+ns.Path()+`"}`)
			p.Started() // the container has no interface yet, so this call has nothing to do
			ns.Take(netkit.PeerIface(endpointID), "eth0", netip.MustParsePrefix("10.0.0.7/24"))
			p.Started()
			p.Started()            // a repeated call must not add anything twice
			ns.Must(func() error { // set up the other network, which has the default route
				out, err := exec.Command("sh", "-ec", `ip link add lan0 type veth peer name lan1; ip link set lan1 up; ip addr add 192.168.7.2/24 dev lan0; ip link set lan0 up; ip route add default via 192.168.7.1`).CombinedOutput()
				if err != nil {
					return fmt.Errorf("%w: %s", err, out)
				}
				return nil
			})
			const near, far = "192.168.7.9", "203.0.113.9" // a client on the other network, and a client beyond that network's gateway
			for _, r := range []struct {
				to, from string
				cluster  bool
			}{
				{near, "10.0.0.7", c.want}, // replies to clients of a published port
				{far, "10.0.0.7", c.want},
				{near, "", false},
				{far, "", c.want}, // outgoing connections and datagrams of the container
				{near, "192.168.7.2", false},
				{far, "192.168.7.2", false}, // replies from the container's IP address on the other network
			} {
				args := []string{"route", "get", r.to}
				if r.from != "" {
					args = append(args, "from", r.from)
				}
				var out []byte
				ns.Must(func() error {
					out, _ = exec.Command("ip", args...).CombinedOutput()
					return nil
				})
				if got := strings.Contains(string(out), "via 10.0.0.1 dev eth0"); got != r.cluster {
					t.Errorf("ip %v: by the cluster's network %t, want %t: %s", args, got, r.cluster, out)
				}
			}
		})
	}
}
