package usage

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

func TestConnections(t *testing.T) {
	ip := netip.MustParseAddr
	task := &api.Assignment{Task: &api.Task{Networks: []api.Attachment{
		{Addr: netip.MustParsePrefix("10.0.0.5/24")}, {Addr: netip.MustParsePrefix("10.0.1.5/24")},
	}}}
	state := &api.NodeState{
		Networks:  map[string]*api.Network{"n": {Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("10.0.0.0/24")}}}},
		Endpoints: map[string]*api.Endpoint{"s": {ServiceName: "web", Ports: []api.Port{{Protocol: "tcp", Target: 80, Published: 8080}}}},
	}
	flow := func(proto, tcp byte, to, answers string, port uint16) netkit.Flow {
		return netkit.Flow{Proto: proto, State: tcp, From: ip("192.0.2.9"), To: ip(to), Answers: ip(answers), Port: port}
	}
	flows := []netkit.Flow{
		flow(unix.IPPROTO_TCP, 3, "192.0.2.1", "10.0.0.5", 8080), // through the published port
		flow(unix.IPPROTO_TCP, 3, "192.0.2.1", "10.0.0.6", 8080), // to a task on another node
		flow(unix.IPPROTO_TCP, 3, "10.0.0.2", "10.0.0.5", 8080),  // through the virtual IP
		flow(unix.IPPROTO_TCP, 3, "10.0.1.5", "10.0.1.5", 80),    // redirected by another node
		flow(unix.IPPROTO_UDP, 0, "10.0.0.5", "10.0.0.5", 53),
		flow(unix.IPPROTO_TCP, 7, "192.0.2.1", "10.0.0.5", 8080),  // a closed connection
		flow(unix.IPPROTO_TCP, 3, "192.0.2.7", "192.0.2.7", 8080), // the host's own connection to another host
		flow(unix.IPPROTO_TCP, 3, "192.0.2.1", "192.0.2.1", 8080), // served in userspace
	}
	own := func() map[netip.Addr]bool { return map[netip.Addr]bool{ip("192.0.2.1"): true} }
	uses := func(_, task netip.Addr) bool { return task == ip("10.0.0.5") }
	var c connections
	lists := 0
	list := func(f func(netkit.Flow)) error {
		lists++
		for _, flow := range flows {
			f(flow)
		}
		return nil
	}
	now := time.Now()
	got := c.count(list, own, uses, now)
	if n, all := got.to(task, state.Network); n != 4 || !all {
		t.Errorf("the task has %d connections, all %v; want 4, all", n, all)
	}
	want := api.PortSample{Protocol: "tcp", Port: 8080, Service: "web", Connections: 3}
	if p := published(state, got, nil); len(p) != 1 || p[0] != want {
		t.Errorf("the published port has %+v", p)
	}
	traffic := map[Port]api.PortTraffic{{"tcp", 8080}: {Opened: 9}, {"udp", 8080}: {Opened: 1}}
	if p := published(state, nil, traffic); len(p) != 1 || p[0].Traffic == nil || p[0].Traffic.Opened != 9 || !p[0].Untracked {
		t.Errorf("without connection tracking, the published port has %+v", p)
	}
	state.Endpoints["s"].Backends = []api.Backend{
		{TaskID: "here", Ports: []api.Port{{Protocol: "udp", Target: 80, Published: 8080}}}, {TaskID: "elsewhere", Ports: []api.Port{{Protocol: "udp", Published: 99}}},
	}
	state.Tasks = map[string]*api.Assignment{"here": task}
	if p := published(state, got, traffic); len(p) != 2 || p[1].Protocol != "udp" || p[1].Traffic == nil {
		t.Errorf("with a port in host mode, there are %+v", p)
	}
	if p := published(state, nil, nil); p != nil {
		t.Errorf("from nothing came %+v", p)
	}

	// Time that a sample spent waiting earlier does not count as time spent listing connections.
	var late connections
	if late.count(list, own, uses, now.Add(-time.Hour)); late.next.After(now) {
		t.Errorf("the next list comes after %s", late.next.Sub(now))
	}
	lists = 1

	// If listing connections took long, it is not repeated soon.
	c.next = now.Add(time.Second)
	if again := c.count(list, own, uses, now); again != got || lists != 1 {
		t.Errorf("listed %d times", lists)
	}
	if c.count(func(func(netkit.Flow)) error { return errors.New("not permitted") }, own, uses, now.Add(time.Minute)) != nil {
		t.Error("there are figures although connections cannot be listed")
	}
}
