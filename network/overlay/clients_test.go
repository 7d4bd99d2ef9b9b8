//go:build linux

package overlay

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// cluster is a random set of services, each with tasks on two networks, a and b.
type cluster struct {
	services []service
	state    *api.NodeState // the state of the node named "here"
}

type service struct {
	spec  swarm.ServiceSpec
	tasks []*api.Task
}

func drawCluster(t *rapid.T) *cluster {
	label := rapid.SampledFrom([]string{"", "", "any", "none", "web", "api,web:80", "stack:shop", "stack:shop:53/udp,db", "any:80,api", "a new syntax!"})
	c := &cluster{state: state(network("a", false, "10.1.0.0/16"), network("b", false, "10.2.0.0/16"))}
	c.state.Networks["b"].Spec.Labels = map[string]string{api.AllowFromLabel: label.Draw(t, "label of network b")}
	c.state.Tasks, c.state.Remotes = map[string]*api.Assignment{}, map[string]*api.Remote{}
	for i, name := range []string{"web", "api", "shop_web", "shop_db", "db", "web-canary"} {
		labels := map[string]string{api.AllowFromLabel: label.Draw(t, "label of "+name)}
		if stack, _, in := strings.Cut(name, "_"); in {
			labels[api.StackLabel] = stack
		}
		if of, is := strings.CutSuffix(name, "-canary"); is {
			labels[api.CanaryOfLabel] = of
		}
		s := service{spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name, Labels: labels}}}
		for n := range rapid.IntRange(0, 3).Draw(t, "tasks of "+name) {
			task := &api.Task{Meta: api.Meta{ID: fmt.Sprint(name, n)}, ServiceID: name, NodeID: rapid.SampledFrom([]string{"here", "there"}).Draw(t, "node")}
			for net, id := range []string{"a", "b"} {
				if rapid.Bool().Draw(t, "is on "+id) {
					addr := netip.AddrFrom4([4]byte{10, byte(net + 1), byte(i), byte(n + 1)})
					task.Networks = append(task.Networks, api.Attachment{NetworkID: id, Addr: netip.PrefixFrom(addr, 16)})
				}
			}
			s.tasks = append(s.tasks, task)
			if task.NodeID == "here" {
				c.state.Tasks[task.ID] = &api.Assignment{Task: task, Revision: &api.Revision{Spec: s.spec}, AllowFrom: new(labels[api.AllowFromLabel])}
			} else {
				c.state.Remotes[task.ID] = &api.Remote{TaskID: task.ID, NodeID: "there", Networks: task.Networks, Service: new(api.IdentityOf(&s.spec))}
			}
		}
		c.services = append(c.services, s)
	}
	return c
}

// accepts reports whether a service accepts a connection from another service, according to the rules in the
// documentation.
func accepts(to, from service, n *api.Network, port uint16, protocol string) bool {
	rule := to.spec.Labels[api.AllowFromLabel]
	if rule == "" {
		rule = n.Spec.Labels[api.AllowFromLabel]
	}
	name, client := to.spec.Name, from.spec.Name
	if rule == "" || name == client || name+"-canary" == client || client+"-canary" == name {
		return true
	}
	client = strings.TrimSuffix(client, "-canary")
	inShop := strings.HasPrefix(client, "shop_")
	web := client == "web" || client == "shop_web" && strings.HasPrefix(name, "shop_")
	http := port == 80 && protocol == "tcp"
	switch rule {
	case "any":
		return true
	case "web":
		return web
	case "api,web:80":
		return client == "api" || web && http
	case "stack:shop":
		return inShop
	case "stack:shop:53/udp,db":
		return inShop && port == 53 && protocol == "udp" || client == "db" || client == "shop_db" && strings.HasPrefix(name, "shop_")
	case "any:80,api":
		return http || client == "api"
	}
	return false // the rule is "none", or the rule cannot be parsed
}

// TestCompileRestricted checks that the access rules compiled for the kernel match the documented rules, for
// both IPv4 and IPv6.
func TestCompileRestricted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t)
		r := CompileRestricted(c.state)
		if again := CompileRestricted(c.state); !r.equal(&again) {
			t.Fatalf("compiles differently: %s", cmp.Diff(fmt.Sprint(r), fmt.Sprint(again)))
		}
		family := rapid.SampledFrom([]netkit.Family{netkit.IPv4, netkit.IPv6}).Draw(t, "version")
		if family == netkit.IPv6 {
			r = r.ipv6(dual(c.state).Networks)
		}
		sets := map[string]netkit.Elements{}
		for _, s := range clientsRuleset(family, r, nil).Sets {
			sets[s.Name] = s.Elements
		}
		has := func(set, key string) bool { _, ok := sets[set][netkit.ElementID{Key: key}]; return ok }
		for _, to := range c.services {
			for _, from := range c.services {
				each(to, from, func(network string, task *api.Task, addr, client netip.Addr) {
					if task.NodeID != "here" || addr == client {
						return
					}
					if family == netkit.IPv6 {
						n := c.state.Networks[network]
						addr, client = n.IPv6Of(addr), n.IPv6Of(client)
					}
					for protocol, number := range protocols {
						for _, port := range []uint16{53, 80} {
							want := accepts(to, from, c.state.Networks[network], port, protocol)
							if got := !r.refuses(netkit.Flow{Proto: number, From: client, To: addr, Answers: addr, Port: port}); got != want {
								t.Fatalf("%s to %s:%d/%s on %s: accepted is %t, want %t", from.spec.Name, to.spec.Name, port, protocol, network, got, want)
							}
							at, by, p := netkit.AddrKey(addr), netkit.AddrKey(client), ServicePort{number, port}.key()
							got := !has(setRestricted, at) || has(setClients, by+at) || has(setClientPorts, by+at+p) || has(setOpen, at+p)
							if got != want {
								t.Fatalf("%s to %s:%d/%s on %s: the kernel accepts is %t, want %t", from.spec.Name, to.spec.Name, port, protocol, network, got, want)
							}
						}
					}
				})
			}
		}
	})
}

// each calls f for each pair of tasks on the same network.
func each(to, from service, f func(network string, task *api.Task, addr, client netip.Addr)) {
	for _, task := range to.tasks {
		for _, at := range task.Networks {
			for _, client := range from.tasks {
				for _, by := range client.Networks {
					if at.NetworkID == by.NetworkID {
						f(at.NetworkID, task, at.Addr.Addr(), by.Addr.Addr())
					}
				}
			}
		}
	}
}

func restricted(label string) *api.NodeState {
	s := state(network("a", false, "10.1.0.0/24"))
	task := func(id, addr string, version uint64) *api.Task {
		return &api.Task{
			Meta: api.Meta{ID: id, Version: version}, ServiceID: id,
			Networks: []api.Attachment{{NetworkID: "a", Addr: netip.MustParsePrefix(addr)}},
		}
	}
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "db"}}
	s.Tasks = map[string]*api.Assignment{"db": {Task: task("db", "10.1.0.2/24", 5), Revision: &api.Revision{Spec: spec}, AllowFrom: &label}}
	s.Remotes = map[string]*api.Remote{
		"web":   {Networks: task("web", "10.1.0.3/24", 0).Networks, Service: &api.Identity{Name: "web"}},
		"guest": {Networks: task("guest", "10.1.0.4/24", 0).Networks},
	}
	return s
}

// TestAddressIsNoRight checks that a task does not inherit the network access of an ended task that had the
// same IP address. The node's state can still list the ended task after its IP address has been reused.
func TestAddressIsNoRight(t *testing.T) {
	s := restricted("web")
	flow := netkit.Flow{Proto: unix.IPPROTO_TCP, From: netip.MustParseAddr("10.1.0.4"), To: netip.MustParseAddr("10.1.0.2"), Answers: netip.MustParseAddr("10.1.0.2"), Port: 80}
	ended := *s.Tasks["db"]
	ended.Task, ended.Revision = api.Clone(ended.Task), &api.Revision{Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}}
	ended.Task.Version, ended.AllowFrom = 1, nil
	ended.Task.Networks = slices.Clone(s.Remotes["guest"].Networks)
	s.Tasks["old web"] = &ended
	r := CompileRestricted(s)
	if !r.refuses(flow) {
		t.Error("a container may connect because a task with a right to it had its address")
	}
	s.Remotes["new"] = &api.Remote{Networks: s.Tasks["db"].Task.Networks, Service: &api.Identity{Name: "new"}}
	if r = CompileRestricted(s); r.refuses(flow) {
		t.Error("the next owner of the address is restricted, too")
	}
}

// TestKeeper checks that the nftables table of allowed clients is updated when the node's state changes, and
// is restored after external changes.
func TestKeeper(t *testing.T) {
	o := New(zaptest.NewLogger(t))
	t.Cleanup(func() { _ = o.Clear(ctx) })
	list := func() string { return run(t, "nft list table ip "+clientsName+" 2>/dev/null || true") }
	if err := o.Set(ctx, restricted("")); err != nil || list() != "" {
		t.Fatalf("%v; without restricted tasks, there is\n%s", err, list())
	}
	if err := o.Set(ctx, restricted("web")); err != nil {
		t.Fatal(err)
	}
	want := list()
	if !strings.Contains(want, "10.1.0.3 . 10.1.0.2") || strings.Contains(want, "10.1.0.4") {
		t.Errorf("web may not connect, or others may:\n%s", want)
	}
	run(t, "nft delete table ip "+clientsName)
	if text, err := o.Differences(); err != nil || !strings.Contains(strings.Join(text, "\n"), clientsName) {
		t.Errorf("the missing table is not reported: %v, %v", text, err)
	}
	o.reconcile(ctx, false)
	if diff := cmp.Diff(want, list()); diff != "" {
		t.Errorf("after reconciling:\n%s", diff)
	}
	if err := New(zaptest.NewLogger(t)).Set(ctx, restricted("web")); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, list()); diff != "" {
		t.Errorf("after a new daemon's start:\n%s", diff)
	}
	db := netip.MustParseAddr("10.1.0.2")
	if err := o.Closed(db); err != nil {
		t.Error(err)
	}
	o.clients.open = errors.New("no memory")
	if err := o.Closed(db); !errors.Is(err, o.clients.open) {
		t.Errorf("a task may start that is open to everybody: %v", err)
	}
	if err := o.Closed(db.Next()); err != nil {
		t.Errorf("another task may not start: %v", err)
	}
	if err := o.Set(ctx, restricted("any")); err != nil || list() != "" {
		t.Errorf("%v; opened to everybody, there is\n%s", err, list())
	}
}

// BenchmarkRestricted loads the access rules of 1,000 services, each with a task on this node and a client on
// another node, and then changes one client.
func BenchmarkRestricted(b *testing.B) {
	testenv.Need(b, nettest.Namespace)
	s := state(network("a", false, "10.1.0.0/16"))
	s.Tasks, s.Remotes = map[string]*api.Assignment{}, map[string]*api.Remote{}
	on := func(third, fourth int) []api.Attachment {
		return []api.Attachment{{NetworkID: "a", Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(third), byte(fourth)}), 16)}}
	}
	for i := range 1000 {
		name, client := fmt.Sprint("db", i), fmt.Sprint("web", i)
		spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}}
		s.Tasks[name] = &api.Assignment{Task: &api.Task{ServiceID: name, Networks: on(i/250, i%250+1)}, Revision: &api.Revision{Spec: spec}, AllowFrom: &client}
		s.Remotes[client] = &api.Remote{Networks: on(100+i/250, i%250+1), Service: &api.Identity{Name: client}}
	}
	k := newClientFilter(netkit.IPv4, zaptest.NewLogger(b))
	b.Cleanup(func() { _ = k.clear() })
	// Measure CPU time, because wall-clock time is unreliable on a busy machine.
	cpu := func() time.Duration {
		var u unix.Rusage
		if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	b.Run("load", func(b *testing.B) {
		var used time.Duration
		for b.Loop() {
			start := cpu()
			if err := k.set(CompileRestricted(s)); err != nil {
				b.Fatal(err)
			}
			used += cpu() - start
			b.StopTimer()
			if err := k.clear(); err != nil {
				b.Fatal(err)
			}
			b.StartTimer()
		}
		b.ReportMetric(used.Seconds()*1000/float64(b.N), "cpu-ms/op")
	})
	b.Run("change", func(b *testing.B) {
		if err := k.set(CompileRestricted(s)); err != nil {
			b.Fatal(err)
		}
		start := cpu()
		for i := 0; b.Loop(); i++ {
			s.Remotes["web0"] = &api.Remote{Networks: on(200, i%250+1), Service: &api.Identity{Name: "web0"}}
			if err := k.set(CompileRestricted(s)); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric((cpu()-start).Seconds()*1000/float64(b.N), "cpu-ms/op")
	})
}
