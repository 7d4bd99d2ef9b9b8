//go:build linux

package plugin

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// openPorts is a fake that records the published ports, keyed by the IP address of their container. It
// reports port 81 as already in use.
type openPorts map[string]string

func (openPorts) Choose(_ context.Context, want []PortRequest) (out []api.Port, err error) {
	for _, w := range want {
		switch w.Published = w.First; {
		case w.First == 81 && w.Last == 81:
			return nil, errors.New("port 81/tcp is already in use on node h1 by nginx (pid 7)")
		case w.First == 0:
			w.Published = 40000
		case w.First == 81:
			w.Published++
		}
		out = append(out, w.Port)
	}
	return out, nil
}

func (o openPorts) Publish(_ context.Context, at netip.Addr, ports []api.Port) error {
	delete(o, at.String())
	var names []string
	for _, p := range ports {
		names = append(names, fmt.Sprintf("%s>%d", p.Name(), p.Target))
	}
	if names != nil {
		o[at.String()] = strings.Join(names, " ")
	}
	return nil
}

// TestPublish checks that the ports of a standalone container stay published until the Docker engine revokes
// them, even across a daemon restart. The published ports of tasks come from the managers instead.
func TestPublish(t *testing.T) {
	dir, open := t.TempDir(), openPorts{}
	start := func() *Plugin {
		return New(Config{
			Socket: filepath.Join(dir, "s"), Spec: filepath.Join(dir, "j"), StateDir: dir, Addresses: first("n1"), Ports: open, Log: zaptest.NewLogger(t),
		})
	}
	p := start()
	for i := 1; i <= 2; i++ {
		call(t, p, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":"e%d","Options":{"com.docker.network.generic":{"com.shoal.network.id":"n%d"}}}`, i, i))
		call(t, p, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":"e%d","EndpointID":"p%d","Interface":{"Address":"10.0.%d.7/24"}}`, i, i, i))
	}
	publish := func(endpoint int, ports string) string {
		out := call(t, p, "NetworkDriver.ProgramExternalConnectivity", fmt.Sprintf(`{"NetworkID":"e%d","EndpointID":"p%d","Options":{"com.docker.network.portmap":%s}}`, min(endpoint, 2), endpoint, ports))
		if out["Err"] != nil {
			return fmt.Sprint(out["Err"])
		}
		return open[fmt.Sprintf("10.0.%d.7", endpoint)]
	}
	withdraw := func() { call(t, p, "NetworkDriver.RevokeExternalConnectivity", `{"NetworkID":"e2","EndpointID":"p2"}`) }
	if got := publish(1, `[{"Proto":6,"Port":80,"HostPort":9000,"HostPortEnd":9000}]`); got != "" {
		t.Errorf("a task: %s", got)
	}
	for ports, want := range map[string]string{
		`null`: "", `[]`: "",
		`[{"Proto":6,"Port":80,"HostIP":"","HostPort":9000,"HostPortEnd":9000},{"Proto":17,"Port":53}]`:                                                "9000/tcp>80 40000/udp>53",
		`[{"Proto":6,"Port":80,"HostIP":"0.0.0.0","HostPort":90,"HostPortEnd":90},{"Proto":6,"Port":80,"HostIP":"::","HostPort":90,"HostPortEnd":90}]`: "90/tcp>80",
		`[{"Proto":6,"Port":80,"HostIP":"127.0.0.1","HostPort":90,"HostPortEnd":90}]`:                                                                  "127.0.0.1:90/tcp>80",
		`[{"Proto":6,"Port":80,"HostPort":81,"HostPortEnd":85}]`:                                                                                       "82/tcp>80",
		`[{"Proto":6,"Port":80,"HostPort":81,"HostPortEnd":81}]`:                                                                                       "port 81/tcp is already in use on node h1 by nginx (pid 7)",
		`[{"Proto":6,"Port":80,"HostIP":"fd00::1","HostPort":90,"HostPortEnd":90}]`:                                                                    "port 80 on fd00::1: the container has no IPv6 address on its network: specify an IPv4 address",
	} {
		if got := publish(2, ports); got != want {
			t.Errorf("%s: got %q, want %q", ports, got, want)
		}
		withdraw()
		if len(open) != 0 {
			t.Errorf("%s: still open: %v", ports, open)
		}
	}
	call(t, p, "NetworkDriver.CreateEndpoint", `{"NetworkID":"e2","EndpointID":"p6","Interface":{"Address":"10.0.6.7/24","AddressIPv6":"fd00::a00:607/96"}}`)
	publish(6, `[{"Proto":6,"Port":80,"HostIP":"fd00::1","HostPort":90,"HostPortEnd":90}]`)
	if open["10.0.6.7"] != "fd00::1:90/tcp>80" || open["fd00::a00:607"] != open["10.0.6.7"] {
		t.Errorf("with an IPv6 address: %v", open)
	}
	call(t, p, "NetworkDriver.DeleteEndpoint", `{"NetworkID":"e2","EndpointID":"p6"}`)
	if len(open) != 0 {
		t.Errorf("of a removed container: %v", open)
	}
	publish(2, `[{"Proto":6,"Port":80}]`)
	clear(open)
	p = start()
	if err := p.Listen(); err != nil {
		t.Fatal(err)
	}
	defer p.ln.Close()
	if open["10.0.2.7"] != "40000/tcp>80" {
		t.Errorf("after a restart: %v", open)
	}
	call(t, p, "NetworkDriver.DeleteEndpoint", `{"NetworkID":"e2","EndpointID":"p2"}`)
	if len(open) != 0 {
		t.Errorf("of a removed container: %v", open)
	}
	if out := call(t, p, "NetworkDriver.ProgramExternalConnectivity", `{"NetworkID":"zz","EndpointID":"zz","Options":{"com.docker.network.portmap":[{"Port":80}]}}`); out["Err"] != nil {
		t.Errorf("an endpoint that is not known: %v", out)
	}
}
