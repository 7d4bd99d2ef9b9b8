//go:build linux

package plugin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

func TestMain(m *testing.M) { nettest.Main(m) }

const endpointID = "0123456789abcdef-endpoint"

func newPlugin(t *testing.T, dir string) *Plugin {
	t.Helper()
	return New(Config{Socket: filepath.Join(dir, "shoal.sock"), Spec: filepath.Join(dir, "shoal.json"), StateDir: dir, Log: zap.NewNop()})
}

// call sends a request to the plugin as the Docker engine does, and returns the response.
func call(t *testing.T, p *Plugin, name, body string) map[string]any {
	t.Helper()
	w := httptest.NewRecorder()
	p.handler().ServeHTTP(w, httptest.NewRequest("POST", "/"+name, bytes.NewBufferString(body)))
	out := map[string]any{}
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
		t.Fatalf("%s: %d %s", name, w.Code, w.Body)
	}
	return out
}

func TestAnswers(t *testing.T) {
	const net = `"Options":{"com.docker.network.generic":{"com.shoal.network.id":"n1"}},"IPv4Data":[{"Pool":"10.0.0.0/24"}]`
	tests := []struct{ name, call, body, want string }{
		{"activate", "Plugin.Activate", ``, `{"Implements":["NetworkDriver","IpamDriver"]}`},
		{"pool", "IpamDriver.RequestPool", `{"Pool":"10.0.0.9/24","Options":{"com.shoal.network.id":"n1"}}`, `{"Data":{},"Pool":"10.0.0.0/24","PoolID":"n1@10.0.0.0/24"}`},
		{"pool of nobody", "IpamDriver.RequestPool", `{"Pool":"10.0.0.0/24"}`, `only assigns addresses to networks that the cluster creates`},
		{"pool IPv6", "IpamDriver.RequestPool", `{"Pool":"fd00::9/96","V6":true,"Options":{"com.shoal.network.id":"n1"}}`, `{"Data":{},"Pool":"fd00::/96","PoolID":"n1@fd00::/96"}`},
		{"pool IPv6 too small", "IpamDriver.RequestPool", `{"Pool":"fd00::/112","V6":true,"Options":{"com.shoal.network.id":"n1"}}`, `not an IPv6 prefix of up to 96 bits`},
		{"pool unchosen", "IpamDriver.RequestPool", `{"Options":{"com.shoal.network.id":"n1"}}`, `not an IPv4 subnet`},
		{"address", "IpamDriver.RequestAddress", `{"PoolID":"n1@10.0.0.0/24","Address":"10.0.0.7"}`, `"Address":"10.0.0.7/24"`},
		{"address outside", "IpamDriver.RequestAddress", `{"PoolID":"n1@10.0.0.0/24","Address":"10.0.1.7"}`, `is not in 10.0.0.0/24`},
		{"no address", "IpamDriver.RequestAddress", `{"PoolID":"n1@10.0.0.0/24"}`, `attached to this network by the cluster`},
		{"gateway", "IpamDriver.RequestAddress", `{"PoolID":"n1@10.0.0.0/24","Options":{"RequestAddressType":"com.docker.network.gateway"}}`, `"Address":"10.0.0.1/24"`},
		{"gateway chosen", "IpamDriver.RequestAddress", `{"PoolID":"n1@10.0.0.0/24","Address":"10.0.0.254","Options":{"RequestAddressType":"com.docker.network.gateway"}}`, `"Address":"10.0.0.254/24"`},
		{"gateway IPv6", "IpamDriver.RequestAddress", `{"PoolID":"n1@fd00::/96","Options":{"RequestAddressType":"com.docker.network.gateway"}}`, `"Address":"fd00::1/96"`},
		{"address IPv6", "IpamDriver.RequestAddress", `{"PoolID":"n1@fd00::/96","Address":"fd00::a00:7"}`, `"Address":"fd00::a00:7/128"`},
		{"address IPv6 without IPv4", "IpamDriver.RequestAddress", `{"PoolID":"n1@fd00::/96","Options":{"com.docker.network.endpoint.macaddress":"02:00:00:00:00:01"}}`, `no IPv4 address was assigned before`},
		{"strange pool", "IpamDriver.RequestAddress", `{"PoolID":"x","Address":"10.0.0.1"}`, `was not created by this driver`},
		{"network", "NetworkDriver.CreateNetwork", `{"NetworkID":"e1",` + net + `}`, `{}`},
		{"network again", "NetworkDriver.CreateNetwork", `{"NetworkID":"e1",` + net + `}`, `{}`},
		{"network of nobody", "NetworkDriver.CreateNetwork", `{"NetworkID":"e2"}`, `the cluster creates them`},
		{"bad MTU", "NetworkDriver.CreateNetwork", `{"NetworkID":"e2","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n2","com.docker.network.driver.mtu":"big"}}}`, `is not an MTU`},
		{"endpoint without address", "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"x","Interface":{}}`, `has no IPv4 address`},
		{"endpoint with MAC", "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"x","Interface":{"Address":"10.0.0.7/24","MacAddress":"02:00:00:00:00:01"}}`, `{"Interface":{}}`},
		{"endpoint with IPv6", "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"x","Interface":{"Address":"10.0.0.7/24","AddressIPv6":"fd00::a00:7/128","MacAddress":"02:00:00:00:00:01"}}`, `{"Interface":{}}`},
		{"endpoint with another IPv6", "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"x","Interface":{"Address":"10.0.0.7/24","AddressIPv6":"fd00::a00:8/128"}}`, `fd00::a00:8 belongs to 10.0.0.8, but the container has 10.0.0.7`},
		{"join of unknown", "NetworkDriver.Join", `{"NetworkID":"e1","EndpointID":"zz"}`, `is not known`},
		{"leave of unknown", "NetworkDriver.Leave", `{"NetworkID":"zz","EndpointID":"zz"}`, `{}`},
		{"delete unknown endpoint", "NetworkDriver.DeleteEndpoint", `{"NetworkID":"zz","EndpointID":"zz"}`, `{}`},
		{"delete unknown network", "NetworkDriver.DeleteNetwork", `{"NetworkID":"zz"}`, `{}`},
		{"release unknown", "IpamDriver.ReleaseAddress", `{"PoolID":"zz","Address":"1.2.3.4"}`, `{}`},
		{"garbage", "NetworkDriver.Join", `{"NetworkID":[`, `"Err"`},
		{"wrong type", "NetworkDriver.Join", `{"NetworkID":7}`, `"Err"`},
	}
	p := newPlugin(t, t.TempDir())
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := json.Marshal(call(t, p, tc.call, tc.body))
			if err != nil || !strings.Contains(string(got), tc.want) {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}

// TestInterfaceName checks that the network driver returns the interface name that the user asked for,
// because the Docker engine uses that name only if the driver returns it.
func TestInterfaceName(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	p := newPlugin(t, t.TempDir())
	const ids = `"NetworkID":"e1","EndpointID":"` + endpointID + `"`
	call(t, p, "NetworkDriver.CreateNetwork", `{"NetworkID":"e1","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n1"}}}`)
	call(t, p, "NetworkDriver.CreateEndpoint", `{`+ids+`,"Interface":{"Address":"10.0.0.7/24"},"Options":{"com.docker.network.endpoint.ifname":"back","other":[]}}`)
	out := call(t, p, "NetworkDriver.Join", `{`+ids+`,"SandboxKey":"/ns"}`)
	defer call(t, p, "NetworkDriver.DeleteEndpoint", `{`+ids+`}`)
	if name, _ := out["InterfaceName"].(map[string]any); name["DstName"] != "back" {
		t.Errorf("join: %v", out)
	}
}

// ipv6 is the IPv6 address of the tests' containers.
const ipv6 = "fd00::a00:7"

func join(t *testing.T, p *Plugin) {
	t.Helper()
	testenv.Need(t, nettest.Namespace)
	if out := call(t, p, "NetworkDriver.Join", `{"NetworkID":"e1","EndpointID":"`+endpointID+`","SandboxKey":"/ns"}`); out["Err"] != nil {
		t.Fatalf("join: %v", out)
	}
}

func run(t *testing.T, command string) string {
	t.Helper()
	testenv.Need(t, nettest.Namespace)
	out, err := exec.Command("sh", "-c", command).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

// TestJoinFromAnyState checks that Join has the same result regardless of the state that a crashed daemon or
// another container left behind.
func TestJoinFromAnyState(t *testing.T) {
	dir := t.TempDir()
	p := newPlugin(t, dir)
	call(t, p, "NetworkDriver.CreateNetwork", `{"NetworkID":"e1","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n1","com.docker.network.driver.mtu":"1400"}}}`)
	call(t, p, "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"`+endpointID+`","Interface":{"Address":"10.0.0.7/24","AddressIPv6":"`+ipv6+`/128"}}`)
	host, peer := netkit.HostIface(endpointID), netkit.PeerIface(endpointID)
	for name, before := range map[string]string{
		"nothing":           "true",
		"joined already":    "true",
		"half made":         "ip link del " + host + "; ip link add " + host + " type dummy 2>/dev/null || ip link add " + host + " type veth peer name other",
		"down and untuned":  "ip link set " + host + " down",
		"address elsewhere": "ip route replace 10.0.0.7/32 dev lo; ip route replace " + ipv6 + " dev lo metric 1",
		"route gone":        "ip route flush 10.0.0.7/32; ip -6 route flush " + ipv6,
		"gateway gone":      "ip -6 addr flush dev " + host,
		"IPv6 off":          "echo 1 > /proc/sys/net/ipv6/conf/" + host + "/disable_ipv6",
	} {
		t.Run(name, func(t *testing.T) {
			join(t, p)
			run(t, before)
			join(t, p)
			if got := run(t, "ip route show 10.0.0.7"); !strings.HasPrefix(got, "10.0.0.7 dev "+host) || strings.Count(got, "\n") != 1 {
				t.Errorf("route: %s", got)
			}
			if got := run(t, "ip -6 route show "+ipv6); !strings.HasPrefix(got, ipv6+" dev "+host) || strings.Count(got, "\n") != 1 {
				t.Errorf("IPv6 route: %s", got)
			}
			if got := run(t, "ip -6 addr show dev "+host); !strings.Contains(got, netkit.Gateway6.String()+"/128 scope global nodad deprecated") || strings.Contains(got, "fe80:") {
				t.Errorf("the host's IPv6 addresses: %s", got)
			}
			if got := run(t, "ip -6 neigh show dev "+host+"; ip -6 neigh show proxy dev "+host); !strings.Contains(got, ipv6+" lladdr "+hardwareAddr(endpointID).String()+" PERMANENT") || !strings.Contains(got, "fd00::a00:1 ") {
				t.Errorf("IPv6 neighbors: %s", got)
			}
			if got := run(t, "ip link show "+peer); !strings.Contains(got, "mtu 1400") {
				t.Errorf("peer: %s", got)
			}
			if got := run(t, "ip neigh show dev "+host); !strings.Contains(got, "10.0.0.7 lladdr "+hardwareAddr(endpointID).String()+" PERMANENT") {
				t.Errorf("neighbor: %s", got)
			}
			if got := run(t, "cat /proc/sys/net/ipv4/conf/"+host+"/proxy_arp"); got != "1\n" {
				t.Errorf("proxy_arp: %s", got)
			}
		})
	}
	for range 2 {
		call(t, p, "NetworkDriver.Leave", `{"NetworkID":"e1","EndpointID":"`+endpointID+`"}`)
		call(t, p, "NetworkDriver.DeleteEndpoint", `{"NetworkID":"e1","EndpointID":"`+endpointID+`"}`)
	}
	if got := run(t, "ip -o link"); strings.Contains(got, netkit.IfacePrefix) || strings.Contains(got, peer) {
		t.Errorf("left behind: %s", got)
	}
	if got := run(t, "nft list tables"); strings.Contains(got, netkit.SendersTable) {
		t.Errorf("left behind: %s", got)
	}
}

// TestRestart checks that after a restart, the plugin still knows the networks and endpoints that the Docker
// engine created, even if the plugin's state file is damaged.
func TestRestart(t *testing.T) {
	dir := t.TempDir()
	p := newPlugin(t, dir)
	call(t, p, "NetworkDriver.CreateNetwork", `{"NetworkID":"e1","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n1","com.docker.network.driver.mtu":"1400"}}}`)
	create := `{"NetworkID":"e1","EndpointID":"` + endpointID + `","Interface":{"Address":"10.0.0.7/24"}}`
	call(t, p, "NetworkDriver.CreateEndpoint", create)
	p = newPlugin(t, dir)
	join(t, p)
	if got := run(t, "ip link show "+netkit.HostIface(endpointID)); !strings.Contains(got, "mtu 1400") {
		t.Errorf("forgot the network: %s", got)
	}
	file := filepath.Join(dir, "plugin.json")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("record: %v, %v", info, err)
	}
	for _, damage := range []string{"", "{", `{"Networks":7}`, "\x00\x00\x00"} {
		if err := os.WriteFile(file, []byte(damage), 0o600); err != nil {
			t.Fatal(err)
		}
		p = newPlugin(t, dir)
		if out := call(t, p, "NetworkDriver.Leave", `{"NetworkID":"e1","EndpointID":"`+endpointID+`"}`); out["Err"] != nil {
			t.Errorf("leave: %v", out)
		}
		call(t, p, "NetworkDriver.CreateEndpoint", create)
		join(t, p)
	}
	call(t, p, "NetworkDriver.DeleteEndpoint", `{"EndpointID":"`+endpointID+`"}`)
}

// TestKeep checks that each route that a container needs is restored as soon as it is removed.
func TestKeep(t *testing.T) {
	p := newPlugin(t, t.TempDir())
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	defer func() { cancel(); <-done }()
	call(t, p, "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"`+endpointID+`","Interface":{"Address":"10.0.0.7/24","AddressIPv6":"`+ipv6+`/128"}}`)
	join(t, p)
	defer call(t, p, "NetworkDriver.DeleteEndpoint", `{"EndpointID":"`+endpointID+`"}`)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(20 * time.Second) // before the first periodic repair
	host := netkit.HostIface(endpointID)
	for _, route := range []string{
		"ip route %s 10.0.0.7/32 dev " + host,
		"ip -6 route %s " + ipv6 + " dev " + host,
		"ip -6 route %s table local ::1 dev " + host,
		"ip route %s table local " + netkit.Gateway.String(),
		"ip route %s 10.0.0.7/32 dev " + host,
	} {
		run(t, fmt.Sprintf(route, "del"))
		show := fmt.Sprintf(route, "show")
		for run(t, show) == "" {
			select {
			case <-tick.C:
			case <-deadline:
				t.Fatalf("%s: the route did not come back", show)
			}
		}
	}
}

// TestRepairUnreported checks that the cheap periodic repair restores what changes without an event.
func TestRepairUnreported(t *testing.T) {
	p := newPlugin(t, t.TempDir())
	addresses := `{"Address":"10.0.0.7/24","AddressIPv6":"` + ipv6 + `/128"}`
	call(t, p, "NetworkDriver.CreateEndpoint", `{"NetworkID":"e1","EndpointID":"`+endpointID+`","Interface":`+addresses+`}`)
	join(t, p)
	defer call(t, p, "NetworkDriver.DeleteEndpoint", `{"EndpointID":"`+endpointID+`"}`)
	host := netkit.HostIface(endpointID)
	e, _ := p.records.endpoint(endpointID)
	localnet, acceptRA := "/proc/sys/net/ipv4/conf/"+host+"/route_localnet", "/proc/sys/net/ipv6/conf/"+host+"/accept_ra"
	for damage, show := range map[string]string{
		"echo 0 >" + localnet: "cat " + localnet,
		"echo 1 >" + acceptRA: "cat " + acceptRA,
		"ip -6 neigh del proxy " + e.nextHop6().String() + " dev " + host: "ip -6 neigh show proxy dev " + host,
	} {
		want := run(t, show)
		run(t, damage)
		ok := p.repairEndpoints(p.records.endpoints(), repairUnreported)
		if got := run(t, show); !ok || got != want {
			t.Errorf("after %q: success is %t, got %q, want %q", damage, ok, got, want)
		}
	}
}

// TestListen checks that the plugin takes over the socket of a dead daemon, but not the socket of a running daemon.
func TestListen(t *testing.T) {
	dir := t.TempDir()
	first := newPlugin(t, dir)
	if err := first.Listen(); err != nil {
		t.Fatal(err)
	}
	if err := newPlugin(t, dir).Listen(); err == nil || !strings.Contains(err.Error(), "another shoal daemon") {
		t.Errorf("second daemon: %v", err)
	}
	first.ln.(*net.UnixListener).SetUnlinkOnClose(false)
	_ = first.ln.Close()
	last := newPlugin(t, dir)
	if err := last.Listen(); err != nil {
		t.Errorf("after a crash: %v", err)
	}
	_ = last.ln.Close()
}

// TestWordForEnginesThatStartAlone checks that a Docker engine that starts while the plugin socket is missing
// fails immediately instead of waiting for the plugin. The engine fails immediately only if the plugin's spec
// file names a certificate that cannot be loaded.
func TestWordForEnginesThatStartAlone(t *testing.T) {
	dir := t.TempDir()
	p := newPlugin(t, dir)
	if err := p.Listen(); err != nil {
		t.Fatal(err)
	}
	defer p.ln.Close()
	raw, err := os.ReadFile(p.spec)
	if err != nil {
		t.Fatal(err)
	}
	var spec struct {
		Name, Addr string
		TLSConfig  struct {
			CAFile             string
			InsecureSkipVerify bool
		}
	}
	if err := json.Unmarshal(raw, &spec); err != nil {
		t.Fatal(err)
	}
	if spec.Name != Driver || spec.Addr != "unix://"+p.socket || spec.TLSConfig.CAFile == "" || spec.TLSConfig.InsecureSkipVerify {
		t.Errorf("described as %s", raw)
	}
	if _, err := os.Stat(spec.TLSConfig.CAFile); !os.IsNotExist(err) {
		t.Errorf("%s: %v, want it to be missing", spec.TLSConfig.CAFile, err)
	}
	for range 2 { // the second call must succeed even though there is nothing to remove
		if err := p.Clear(); err != nil {
			t.Error(err)
		}
	}
	if _, err := os.Stat(p.spec); !os.IsNotExist(err) {
		t.Errorf("the description is left behind: %v", err)
	}
}
