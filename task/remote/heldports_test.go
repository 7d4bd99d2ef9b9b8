package remote

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/task/docker"
)

func tcp(ports ...uint16) api.HeldPorts {
	return api.HeldPorts{Ports: map[string][]uint16{"tcp": ports}}
}

func TestWorthTelling(t *testing.T) {
	unlisted := api.HeldPorts{Incomplete: true}
	clients := tcp(22)
	clients.Passing = api.PortRange{First: 1024, Last: 65535}
	for name, tt := range map[string]struct {
		told, now   api.HeldPorts
		soon, later bool
	}{
		"the same":                  {tcp(22, 80), tcp(22, 80), false, false},
		"a new port":                {tcp(22), tcp(22, 80), true, true},
		"a port is free":            {tcp(22, 80), tcp(22), false, true},
		"one port instead of one":   {tcp(22, 80), tcp(22, 81), true, true},
		"the clients' range":        {tcp(22), clients, true, true},
		"too many":                  {tcp(22), unlisted, true, true},
		"still too many":            {unlisted, unlisted, false, false},
		"not too many any more":     {unlisted, tcp(22), false, true},
		"the clients' range, later": {unlisted, clients, false, true},
	} {
		if got := shouldReportPorts(&tt.told, &tt.now, portScanInterval); got != tt.soon {
			t.Errorf("%s: told at once: %v", name, got)
		}
		if got := shouldReportPorts(&tt.told, &tt.now, releasedPortTTL); got != tt.later {
			t.Errorf("%s: told later: %v", name, got)
		}
	}
}

// TestNoPortListBeforeFirstState checks that the leader asks a starting node about every port, because that node has not
// opened its own ports yet.
func TestNoPortListBeforeFirstState(t *testing.T) {
	n := &Node{
		Engine:    docker.New(docker.Config{Host: "unix://" + t.TempDir() + "/no-engine.sock", FilesDir: t.TempDir()}),
		State:     func() *api.NodeState { return nil },
		Listeners: func() (api.HeldPorts, error) { return tcp(22), nil },
	}
	t.Cleanup(func() { _ = n.Engine.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var told []api.HeldPorts
	err := n.WatchPorts(ctx, func(held api.HeldPorts) {
		told = append(told, held)
		cancel()
	})
	if !errors.Is(err, context.Canceled) || len(told) != 1 || !told[0].MayHave("tcp", 2377) {
		t.Errorf("the node has reported %v, and ended with %v", told, err)
	}
}

// TestHeldPortsOfNode checks that a node lists the ports of both processes and containers, each port once.
func TestHeldPortsOfNode(t *testing.T) {
	listeners, failed := tcp(443, 22), error(nil)
	n := &Node{Listeners: func() (api.HeldPorts, error) { return listeners, failed }}
	published := map[string]string{"443/tcp": "web", "80/tcp": "web", "53/udp": "dns"}
	want := api.HeldPorts{Ports: map[string][]uint16{"tcp": {22, 80, 443}, "udp": {53}}}
	if got := n.heldPorts(published); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	failed = errors.New("no list")
	if got := n.heldPorts(published); !got.Incomplete {
		t.Errorf("without the kernel's list: %v", got)
	}
	listeners, failed = tcp(), nil
	for i := range uint16(maxHeldPorts + 1) {
		listeners.Ports["tcp"] = append(listeners.Ports["tcp"], 1000+i)
	}
	if got := n.heldPorts(nil); !reflect.DeepEqual(got, api.HeldPorts{Incomplete: true}) {
		t.Errorf("of too many: %d", len(got.Ports["tcp"]))
	}
}

// TestWhoIsAsked checks which nodes the leader asks about a port. Of the nodes that report their ports, only
// the node where a container publishes the port is asked. A node on an earlier release reports no ports, and
// is always asked.
func TestWhoIsAsked(t *testing.T) {
	r := newRig(t, &api.Node{Meta: api.Meta{ID: "holder"}}, &api.Node{Meta: api.Meta{ID: "free"}}, &api.Node{Meta: api.Meta{ID: "old"}})
	asked := make(chan string, 10)
	connect := func(id string, containers ...container.Summary) (*Node, *session.Outbox) {
		engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("API-Version", "1.41")
			w.Header().Set("Content-Type", "application/json")
			if strings.HasSuffix(r.URL.Path, "/containers/json") {
				_ = json.NewEncoder(w).Encode(containers)
			}
		}))
		t.Cleanup(engine.Close)
		n := &Node{
			Engine:      docker.New(docker.Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir()}),
			State:       func() *api.NodeState { return &api.NodeState{Peers: map[string]api.Peer{"other": {}}} },
			SocketPorts: func(string) ([]uint16, error) { return []uint16{22}, nil },
			PortOwner:   func(api.Port) (string, error) { return "", nil },
			Listeners:   func() (api.HeldPorts, error) { return tcp(22), nil }, Log: zap.NewNop(),
		}
		t.Cleanup(func() { _ = n.Engine.Close() })
		methods := n.Methods()
		answer := methods[portsCall.Name]
		methods[portsCall.Name] = func(ctx context.Context, args json.RawMessage, w io.Writer) error {
			asked <- id
			return answer(ctx, args, w)
		}
		return n, r.connect(id, methods)
	}
	inUse := func(port uint16, nodes ...string) []control.NodePortOwner {
		t.Helper()
		found, err := r.InUse(t.Context(), []api.Port{{Protocol: "tcp", Published: port}})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for len(asked) > 0 {
			got = append(got, <-asked)
		}
		if slices.Sort(got); !slices.Equal(got, nodes) {
			t.Errorf("about port %d, %q are asked, want %q", port, got, nodes)
		}
		return found
	}
	for _, id := range []string{"free", "holder"} {
		var containers []container.Summary
		if id == "holder" {
			containers = []container.Summary{{Names: []string{"/stray"}, Ports: []container.Port{{PublicPort: 8080, Type: "tcp"}}}}
		}
		n, outbox := connect(id, containers...)
		r.run(func(ctx context.Context) error { return n.WatchPorts(ctx, outbox.HeldPorts) })
	}
	for start := time.Now(); len(r.Sessions.MayHave([]api.Port{{Protocol: "tcp", Published: 9000}})) > 0; time.Sleep(time.Millisecond) {
		if time.Since(start) > 30*time.Second {
			t.Fatal("the lists did not arrive")
		}
	}
	if found := inUse(9000); len(found) > 0 {
		t.Errorf("a free port is in use: %v", found)
	}
	stray := []control.NodePortOwner{{Node: "holder", PortOwner: api.PortOwner{Protocol: "tcp", Port: 8080, Owner: "container stray"}}}
	if found := inUse(8080, "holder"); !slices.Equal(found, stray) {
		t.Errorf("got %v, want %v", found, stray)
	}
	connect("old")
	if found := inUse(9000, "old"); len(found) > 0 {
		t.Errorf("a free port is in use: %v", found)
	}
	if found := inUse(8080, "holder", "old"); !slices.Equal(found, stray) {
		t.Errorf("got %v, want %v", found, stray)
	}
}
