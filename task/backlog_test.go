package task

import (
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func TestAwaited(t *testing.T) {
	testenv.Need(t, testenv.Variant("Linux", runtime.GOOS == "linux"))
	if hasBacklog(0) {
		t.Error("connections wait for nobody")
	}
	before := hasBacklog(os.Getpid())
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp4", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if !hasBacklog(os.Getpid()) {
		t.Fatal("a connection that nobody has accepted is not seen")
	}
	s, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if isWithoutClients(os.Getpid()) || isWithoutClients(0) {
		t.Error("a process with a client, or an unknown process, counts as being without clients")
	}
	for deadline := time.Now().Add(10 * time.Second); !before && hasBacklog(os.Getpid()); {
		if time.Now().After(deadline) {
			t.Fatal("one that was accepted still waits")
		}
		time.Sleep(time.Millisecond)
	}
}

func TestClientsIn(t *testing.T) {
	const listener = "sl local_address rem_address st\n0: 00000000:0050 00000000:0000 0A\n"
	for _, c := range []struct {
		name, socket string
		want         bool
	}{
		{"no connection", "", false},
		{"established", "1: 0500000A:0050 0600000A:9C40 01", true},
		{"handshake", "1: 0500000A:0050 0600000A:9C40 03", true},
		{"half closed by the client", "1: 0500000A:0050 0600000A:9C40 08", true},
		{"closed", "1: 0500000A:0050 0600000A:9C40 06", false},
		{"outgoing", "1: 0500000A:9C40 0600000A:0050 01", false},
	} {
		if got := clientsIn(strings.NewReader(listener + c.socket)); got != c.want {
			t.Errorf("%s: clientsIn = %t, want %t", c.name, got, c.want)
		}
	}
}

func TestIsLastTask(t *testing.T) {
	type endpoints = map[string]*api.Endpoint
	for _, c := range []struct {
		name           string
		endpoints      endpoints
		draining, want bool
	}{
		{name: "no other task", endpoints: endpoints{"web": {}}, want: true},
		{name: "not drained", endpoints: endpoints{"web": {}}, draining: true},
		{name: "unknown service"},
		{name: "another task", endpoints: endpoints{"web": {Backends: []api.Backend{{}}}}},
		{name: "scaled to zero", endpoints: endpoints{"web": {Wake: &api.Wake{}}}},
		{name: "is a canary", endpoints: endpoints{"web": {Canary: &api.Canary{Of: "main"}}}},
		{name: "has a canary", endpoints: endpoints{"web": {ServiceName: "web"}, "canary": {Canary: &api.Canary{Of: "web"}}}},
	} {
		a := &api.Assignment{Task: &api.Task{ServiceID: "web"}, Draining: c.draining}
		if got := isLastTask(&api.NodeState{Endpoints: c.endpoints}, a); got != c.want {
			t.Errorf("%s: isLastTask = %t, want %t", c.name, got, c.want)
		}
	}
}
