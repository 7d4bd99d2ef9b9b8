package swarm

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestJoinCommand checks that the manager's IPv6 address is shown as a hint when it is useful, and that
// standard output keeps the format that scripts expect.
func TestJoinCommand(t *testing.T) {
	six := map[string]netip.AddrPort{"m": netip.MustParseAddrPort("[2001:db8::1]:2377")}
	for name, tc := range map[string]struct {
		addr string
		six  map[string]netip.AddrPort
		hint string
	}{
		"both":       {"192.0.2.1:2377", six, `On a host without IPv4, use the address "[2001:db8::1]:2377" instead.` + "\n"},
		"IPv4 alone": {"192.0.2.1:2377", nil, ""},
		"IPv6":       {"[2001:db8::1]:2377", six, ""},
	} {
		var out, errs strings.Builder
		manager := swarm.Node{ID: "m", ManagerStatus: &swarm.ManagerStatus{Addr: tc.addr}}
		joinAddressOf(manager, api.Swarm{ManagersIPv6: tc.six}).print(&command.CLI{Out: &out, Err: &errs}, "worker", "T")
		want := "To add a worker to this swarm, run the following command:\n\n    shoal swarm join --token T " + tc.addr + "\n\n"
		if out.String() != want || errs.String() != tc.hint {
			t.Errorf("%s: %q, and on standard error %q", name, &out, &errs)
		}
	}
}
