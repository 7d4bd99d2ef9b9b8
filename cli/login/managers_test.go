package login

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
)

func TestHosts(t *testing.T) {
	learned := Managers{Addrs: []string{"192.0.2.1", "192.0.2.2", "2001:db8::1", "-oProxyCommand=x"}}
	typed := Managers{}.WithDestinations(
		Destination{URL: "ssh://ann@h1", NodeID: "n1", Addr: "192.0.2.1"},
		Destination{URL: "ssh://bob@h2:2222", NodeID: "n2", Addr: "192.0.2.2"},
		Destination{URL: "ssh://worker", NodeID: "n4", Addr: "192.0.2.4"},
	)
	var nodes []swarm.Node
	for _, id := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, swarm.Node{ID: id, ManagerStatus: &swarm.ManagerStatus{}})
	}
	addrs := []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}
	for name, c := range map[string]struct {
		host, last string
		managers   Managers
		want       []string
	}{
		"TCP": {
			host: "tcp://192.0.2.1:2376", managers: learned,
			want: []string{"tcp://192.0.2.1:2376", "tcp://192.0.2.2:2376", "tcp://[2001:db8::1]:2376"},
		},
		"SSH": {
			host: "ssh://ann@192.0.2.2/s.sock", managers: learned,
			want: []string{"ssh://ann@192.0.2.2/s.sock", "ssh://ann@192.0.2.1/s.sock", "ssh://ann@[2001:db8::1]/s.sock"},
		},
		"names replace IP addresses": {
			host: "ssh://ann@h1", managers: typed.WithManagers(nodes, addrs),
			want: []string{"ssh://ann@h1", "ssh://bob@h2:2222", "ssh://ann@192.0.2.3"},
		},
		"the last manager comes first": {
			host: "ssh://ann@h1", last: "ssh://ann@192.0.2.3", managers: typed.WithManagers(nodes, addrs),
			want: []string{"ssh://ann@192.0.2.3", "ssh://ann@h1", "ssh://bob@h2:2222"},
		},
		"a retired server comes last": {
			host: "ssh://ann@h1", managers: typed.WithManagers(nodes[1:], addrs[1:]),
			want: []string{"ssh://bob@h2:2222", "ssh://ann@192.0.2.3", "ssh://ann@h1"},
		},
	} {
		l := &Login{Dir: t.TempDir(), Host: c.host}
		if !l.NeedsManagers() || len(l.Hosts()) != 1 {
			t.Error("a new login has managers")
		}
		c.managers.Last = c.last
		if err := l.StoreManagers(c.managers); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, l.Hosts()); diff != "" || l.NeedsManagers() {
			t.Errorf("%s: needs managers: %t; hosts (-want +got):\n%s", name, l.NeedsManagers(), diff)
		}
	}
}

func TestLoginWithOneManagerAsksSooner(t *testing.T) {
	for name, c := range map[string]struct {
		known Managers
		asks  bool
	}{
		"one manager over TLS":    {Managers{}, true},
		"one manager over SSH":    {Managers{Addrs: []string{"192.0.2.1"}}, true},
		"two managers":            {Managers{Addrs: []string{"192.0.2.1", "192.0.2.2"}}, false},
		"a role that may not ask": {Managers{IsDenied: true}, false},
	} {
		l := &Login{Dir: t.TempDir()}
		if err := l.StoreManagers(c.known); err != nil {
			t.Fatal(err)
		}
		stored := time.Now().Add(-time.Minute)
		if err := os.Chtimes(filepath.Join(l.Dir, managersFile), stored, stored); err != nil {
			t.Fatal(err)
		}
		if asks := l.NeedsManagers(); asks != c.asks {
			t.Errorf("%s: asks after a minute: %t, want %t", name, asks, c.asks)
		}
	}
}
