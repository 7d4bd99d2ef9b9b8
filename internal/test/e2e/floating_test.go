package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// floating is a test helper for a cluster's floating IP, which one host holds at a time.
type floating struct {
	t    *testing.T
	bed  *testbed.Bed
	addr netip.Addr
	// kernels has a netlink connection for each host. Entering a host's namespace for each check would start a thread each time.
	kernels map[*testbed.Host]*netlink.Handle

	mu   sync.Mutex
	lost *testbed.Host // A host that is ignored as a holder of the floating IP, because the host is unreachable.
}

// startFloating gives the cluster a floating IP in the hosts' subnet, and fails the test if two hosts ever
// hold that IP at the same time.
func startFloating(t *testing.T, bed *testbed.Bed) *floating {
	t.Helper()
	a := bed.Host(0).IP.As4()
	a[3] = 150
	f := &floating{t: t, bed: bed, addr: netip.AddrFrom4(a), kernels: map[*testbed.Host]*netlink.Handle{}}
	for _, h := range bed.Hosts() {
		if err := h.OnNetwork(func() (err error) {
			f.kernels[h], err = netlink.NewHandle(unix.NETLINK_ROUTE)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(f.kernels[h].Close)
	}
	contains(t, testbed.Must(t, bed.Host(0).Shoal("swarm", "update", "--address", f.addr.String()+"/24")), "holds floating IP "+f.addr.String())
	ctx, stop := context.WithCancel(context.Background())
	var watch sync.WaitGroup
	watch.Go(func() { f.watch(ctx) })
	t.Cleanup(func() { stop(); watch.Wait() })
	return f
}

func (f *floating) watch(ctx context.Context) {
	for ctx.Err() == nil {
		holders := slices.DeleteFunc(slices.Clone(f.bed.Hosts()), func(h *testbed.Host) bool { return !f.on(h) })
		for _, one := range holders {
			for _, other := range holders {
				// Check the first host a second time, because the floating IP may have moved between the two checks.
				if one != other && f.counts(one, other) && f.on(one) && f.on(other) && f.on(one) && f.counts(one, other) {
					f.t.Errorf("%s: %s and %s have the address at the same time", time.Now().Format("15:04:05.000"), one.Name, other.Name)
					return
				}
			}
		}
		time.Sleep(time.Millisecond)
	}
}

func (f *floating) counts(hosts ...*testbed.Host) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, h := range hosts {
		if h == f.lost {
			return false
		}
	}
	return true
}

func (f *floating) setLost(h *testbed.Host) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lost = h
}

// on reports whether the floating IP is configured on a host.
func (f *floating) on(h *testbed.Host) bool {
	// The only expected error says that the addresses changed while they were listed. The list is still usable then.
	all, err := f.kernels[h].AddrList(nil, unix.AF_INET)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		f.t.Errorf("list the IP addresses of %s: %v", h.Name, err)
	}
	return slices.ContainsFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(f.addr.AsSlice()) })
}

// holder waits until the floating IP is configured on the host that the managers report as its holder, and
// returns that host.
func (f *floating) holder(ask *testbed.Host) (holder *testbed.Host) {
	f.t.Helper()
	testbed.Eventually(f.t, patience, func() error {
		r := ask.Shoal("node", "ls", "--format", "{{.Hostname}} {{.Addresses}}")
		if err := r.Err(); err != nil {
			return err
		}
		for _, h := range f.bed.Hosts() {
			if strings.Contains(r.Stdout, h.Name+" "+f.addr.String()) && f.on(h) {
				holder = h
				return nil
			}
		}
		return errors.New("no host holds the address:\n" + r.Stdout)
	})
	return holder
}

// neighbor returns the MAC address that the client's neighbor table has for the floating IP.
func (f *floating) neighbor() string {
	return field(testbed.Must(f.t, f.bed.Client().Run(f.t.Context(), "ip", "neigh", "show", f.addr.String())), "lladdr")
}

// field returns the word that follows the given name in the text.
func field(text, name string) string {
	_, rest, _ := strings.Cut(text, name+" ")
	word, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	return word
}

// other returns a host that is not one of the given hosts.
func other(bed *testbed.Bed, not ...*testbed.Host) *testbed.Host {
	for _, h := range bed.Hosts() {
		if !strings.Contains(names(not...), h.Name) {
			return h
		}
	}
	return nil
}

// floatingAddress checks that only one host at a time holds the cluster's floating IP, whatever happens to that
// host or to the managers, and that clients reach the new holder. It measures timing, so it needs an idle machine.
func floatingAddress(t *testing.T) {
	bed := swarmOf(t, 3, 0)
	h1 := bed.Host(0)
	create(t, h1, "--name", "web", "--mode", "global", "--publish", "8080:80", testbed.WebV1)
	f := startFloating(t, bed)
	page := "http://" + f.addr.String() + ":8080/"

	t.Run("another machine has an address", f.taken)

	t.Run("restarts move nothing", func(t *testing.T) {
		holder, load := f.holder(h1), startFlow(t, bed.Client(), page)
		do(t, holder.KillShoal)
		do(t, startShoal(holder))
		known(t, holder, bed.Hosts()...)
		leader := leaderAmong(t, bed.Hosts())
		do(t, leader.KillShoal) // The next leader must not reassign the floating IP.
		leaderAmong(t, []*testbed.Host{other(bed, leader), other(bed, leader, other(bed, leader))})
		do(t, startShoal(leader))
		known(t, holder, bed.Hosts()...)
		if now := f.holder(h1); now != holder {
			t.Errorf("the address moved from %s to %s", holder.Name, now.Name)
		}
		load.check(t)
	})

	t.Run("a drained node hands it over", func(t *testing.T) {
		holder, load := f.holder(h1), startFlow(t, bed.Client(), page)
		testbed.Must(t, h1.Shoal("node", "update", "--availability", "drain", holder.Name))
		testbed.Eventually(t, patience, func() error {
			if f.on(holder) {
				return errNotYet
			}
			return nil
		})
		if now := f.holder(h1); now == holder {
			t.Errorf("%s still holds the address", holder.Name)
		}
		load.check(t)
		testbed.Must(t, h1.Shoal("node", "update", "--availability", "active", holder.Name))
		testbed.Eventually(t, patience, func() error { return fetch(bed.Client().HTTP(), page) })
	})

	t.Run("only the leader cannot reach the holder", func(t *testing.T) { f.cutOff(t, page) })

	for range rounds(t, 1) {
		t.Run("the holder's host is lost", func(t *testing.T) { f.loseHost(t, page) })
		t.Run("the holder's host is lost, and leads", func(t *testing.T) {
			leader := leaderAmong(t, bed.Hosts())
			f.moveTo(leader)
			f.loseHost(t, page)
		})
	}

	t.Run("another swarm cannot begin with it", func(t *testing.T) {
		h := other(bed, f.holder(h1))
		testbed.Must(t, h.Shoal("swarm", "leave", "--force"))
		c, err := h.API()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		req := swarm.InitRequest{ListenAddr: "0.0.0.0:2377", AdvertiseAddr: h.IP.String()}
		req.Spec.Labels = map[string]string{"shoal.addresses": f.addr.String() + "/24"}
		_, err = c.SwarmInit(t.Context(), req)
		contains(t, fmt.Sprint(err), "another machine already uses this IP address", "a probe from node "+h.Name)
		// Set ForceNewCluster even though this host has no existing cluster to recover.
		req.Spec.Labels["shoal.addresses"], req.ForceNewCluster = h.IP.String()+"/24", true
		_, err = c.SwarmInit(t.Context(), req)
		contains(t, fmt.Sprint(err), "already configured on node "+h.Name+", on interface eth0")
	})
}

// taken gives the cluster a second floating IP that the client host also uses. In the first case the client
// has the IP before the request is made. In the second case the client gets the IP only after the request.
func (f *floating) taken(t *testing.T) {
	h1, client := f.bed.Host(0), f.bed.Client()
	second := &floating{t: t, bed: f.bed, addr: f.addr.Next(), kernels: f.kernels}
	prefix := second.addr.String() + "/24"
	link := strings.Fields(testbed.Must(t, client.Run(t.Context(), "ip", "-o", "addr", "show", "to", client.IP.String())))[1]
	mac := field(testbed.Must(t, client.Run(t.Context(), "ip", "link", "show", link)), "link/ether")
	ip := func(verb string) { testbed.Must(t, client.Run(t.Context(), "ip", "addr", verb, prefix, "dev", link)) }

	ip("add")
	refused(t, f.bed.Host(1).Shoal("swarm", "update", "--address", prefix), prefix, mac+" answered a probe from node h", "keepalived")
	refused(t, h1.Shoal("swarm", "update", "--address-rm", prefix), "no such floating IP")
	ip("del")
	contains(t, testbed.Must(t, h1.Shoal("swarm", "update", "--address", prefix+",constraint=node.hostname==h2")), "Node h2 holds floating IP "+prefix)

	ip("add")
	testbed.Eventually(t, patience, func() error { // Retry because the first response may still describe node h2.
		r := h1.Shoal("swarm", "update", "--address", prefix+",constraint=node.hostname==h3")
		if w := missing(r.Stderr, "node h3 does not hold floating IP "+prefix, mac); w != "" {
			return fmt.Errorf("%q is not in: %s", w, r.Stderr)
		}
		return r.Err()
	})
	if second.on(f.bed.Host(2)) {
		t.Error("h3 has taken the address from another machine")
	}
	ip("del")
	testbed.Eventually(t, patience, func() error {
		if !second.on(f.bed.Host(2)) {
			return errNotYet
		}
		return nil
	})
	testbed.Must(t, h1.Shoal("swarm", "update", "--address-rm", prefix))
}

// moveTo moves the floating IP to a host with a constraint and then removes the constraint. The IP must stay
// on that host.
func (f *floating) moveTo(h *testbed.Host) {
	f.t.Helper()
	for _, constraint := range []string{",constraint=node.hostname==" + h.Name, ""} {
		testbed.Must(f.t, h.Shoal("swarm", "update", "--address", f.addr.String()+"/24"+constraint))
		testbed.Eventually(f.t, patience, func() error {
			if now := f.holder(h); now != h {
				return fmt.Errorf("%s holds the address, want %s", now.Name, h.Name)
			}
			return nil
		})
	}
}

// cutOff blocks traffic only between the leader and the node that holds the floating IP. All other nodes and
// the clients can still reach the holder.
func (f *floating) cutOff(t *testing.T, page string) {
	leader := leaderAmong(t, f.bed.Hosts())
	// With this heartbeat period, a node that sends no heartbeats is marked DOWN after 3 s.
	testbed.Must(t, leader.Shoal("swarm", "update", "--dispatcher-heartbeat", "1s"))
	defer func() { testbed.Must(t, f.holder(leader).Shoal("swarm", "update", "--dispatcher-heartbeat", "5s")) }()
	holder := other(f.bed, leader)
	f.moveTo(holder)
	w := &weather{t: t, hosts: f.bed.Hosts()}
	_, mend, err := w.cut(holder.Name, func(a, b *testbed.Host) bool { return a == leader && b == holder || a == holder && b == leader })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { do(t, func(context.Context) error { return mend() }) }()
	testbed.Eventually(t, patience, func() error {
		if now := f.holder(leader); now == holder {
			return errNotYet
		}
		return fetch(f.bed.Client().HTTP(), page)
	})
}

// loseHost disconnects the host that holds the floating IP from the network and kills all of its processes.
// It measures how long clients get no responses.
func (f *floating) loseHost(t *testing.T, page string) {
	holder := f.holder(f.bed.Host(0))
	testbed.Must(t, f.bed.Client().Run(t.Context(), "curl", "-sf", "-o", "/dev/null", page))
	before := f.neighbor()
	f.setLost(holder)
	lost := time.Now()
	if err := holder.LinkDown(); err != nil {
		t.Fatal(err)
	}
	crashed := make(chan error, 1)
	go func() { crashed <- holder.Crash(context.WithoutCancel(t.Context())) }()
	served := f.firstServed(t, page)
	t.Logf("a request succeeded %s after the holder was lost", served.Sub(lost).Round(time.Millisecond))
	if err := <-crashed; err != nil {
		t.Fatal(err)
	}
	if now := f.neighbor(); now == before || now == "" {
		t.Errorf("the client still sends to %s", before)
	}
	if now := f.holder(other(f.bed, holder)); now == holder {
		t.Errorf("%s is lost, and holds the address", holder.Name)
	}

	// A power failure would remove the floating IP, but the kernel of a test host keeps running. TestKilled in
	// network/floating checks that the IP expires.
	testbed.Must(t, holder.Run(t.Context(), "ip", "addr", "flush", "to", f.addr.String()))
	f.setLost(nil)
	if err := holder.LinkUp(); err != nil {
		t.Fatal(err)
	}
	do(t, holder.Boot)
	known(t, other(f.bed, holder), f.bed.Hosts()...)
	testbed.Eventually(t, patience, running(t, other(f.bed, holder), "web", len(f.bed.Hosts())))
}

// firstServed sends many overlapping requests and returns the time of the first success. A single request
// that starts too early would be delayed until its connection attempt is retried.
func (f *floating) firstServed(t *testing.T, page string) time.Time {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	served := make(chan time.Time, 1)
	c := f.bed.Client().HTTP()
	c.Timeout = time.Second
	var all sync.WaitGroup
	defer all.Wait()
	for {
		all.Go(func() {
			if fetch(c, page) == nil {
				select {
				case served <- time.Now():
				default:
				}
			}
		})
		select {
		case at := <-served:
			return at
		case <-ctx.Done():
			t.Fatal(fmt.Errorf("nobody answers at %s", page))
		case <-time.After(10 * time.Millisecond):
		}
	}
}
