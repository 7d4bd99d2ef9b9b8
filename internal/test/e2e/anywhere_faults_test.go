package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// soakAnywhere is like newAnywhere, but skips the test unless soak tests are enabled.
func soakAnywhere(t *testing.T, nats ...testbed.NAT) *anywhere {
	t.Helper()
	if os.Getenv(soakEnv) == "" {
		t.Skip("runs with " + soakEnv)
	}
	return newAnywhere(t, nats...)
}

// TestAnywhereNATs checks every pair of NAT types over slow links. The nodes must use a direct path if hole
// punching can find one, and a relay otherwise.
func TestAnywhereNATs(t *testing.T) {
	nats := testbed.NATs()
	a := soakAnywhere(t, slices.Concat(nats, nats)...)
	a.slow()
	a.joinAll()
	anyPort := func(n testbed.NAT) bool { return n == testbed.FullCone || n == testbed.AddressRestricted }
	for i, one := range nats {
		for j, other := range nats[:i+1] {
			from, to := a.bed.Host(1+i), a.bed.Host(1+len(nats)+j)
			t.Logf("%s (%s) to %s (%s)", one, from.Name, other, to.Name)
			if one != testbed.Symmetric && other != testbed.Symmetric || anyPort(one) || anyPort(other) {
				a.direct(from, to)
			} else {
				a.relayed(from, to, a.m)
			}
		}
	}
}

// TestAnywhereRelayDies checks that an open request survives the failure of each of two relays, of which one
// is a manager and one is a worker.
func TestAnywhereRelayDies(t *testing.T) {
	a := soakAnywhere(t, testbed.Symmetric, testbed.Symmetric, public)
	one, two, worker := a.bed.Host(1), a.bed.Host(2), a.bed.Host(3)
	a.slow()
	a.joinAll()
	testbed.Must(t, a.m.Shoal("node", "update", "--label-add", "shoal.relay=true", worker.Name))
	goesOn := a.request(one, two)
	relays := []*testbed.Host{worker, a.m}
	for i, lost := range relays {
		t.Logf("%s is lost", lost.Name)
		a.must(lost.LinkDown())
		a.relayed(one, two, relays[1-i])
		goesOn()
		a.must(lost.LinkUp())
		a.direct(one, lost, relays[1-i])
		a.direct(two, lost, relays[1-i])
	}
}

// TestAnywhereRouters checks that an open request between two nodes in home networks survives disruptions
// caused by their NAT routers.
func TestAnywhereRouters(t *testing.T) {
	a := soakAnywhere(t, testbed.PortRestricted, testbed.CarrierGrade)
	one, two := a.bed.Host(1), a.bed.Host(2)
	a.slow()
	a.joinAll()
	a.deployWeb()
	goesOn := a.request(one, two)
	a.direct(one, two)
	both := func(what string, act func(*testbed.Host)) {
		t.Helper()
		t.Log(what)
		act(one)
		act(two)
		goesOn()
	}
	renumber := func(h *testbed.Host) { do(t, a.sites[h].ChangeAddress) }

	both("the addresses change", renumber)
	a.direct(one, two)
	both("the mappings are lost", func(h *testbed.Host) { do(t, a.sites[h].ForgetMappings) })
	a.direct(one, two)
	both("the hosts get other addresses", func(h *testbed.Host) { a.must(h.MoveTo(a.sites[h])) })
	a.direct(one, two)
	both("UDP is blocked", func(h *testbed.Host) { a.faults(h, testbed.Faults{BlockUDP: true}) })
	a.relayed(one, two, a.m)
	both("the addresses change while it is blocked", renumber)
	a.whole()
	both("UDP passes again", func(h *testbed.Host) { a.faults(h, testbed.Faults{}) })
	a.direct(one, two)
}

// TestAnywhereMTU checks that large responses get through links with an MTU of 1280 bytes, both directly and
// through a relay. The MTU is either low from the start or lowered later.
func TestAnywhereMTU(t *testing.T) {
	a := soakAnywhere(t, testbed.PortRestricted, testbed.PortRestricted, testbed.Symmetric)
	narrow := a.bed.Host(1)
	a.faults(narrow, testbed.Faults{MTU: 1280})
	a.joinAll()
	a.deployWeb()
	large := func() {
		t.Helper()
		a.whole()
		spots := spotsOf(t, a.bed, "web")
		for _, from := range spots {
			for _, to := range spots {
				script := fmt.Sprintf("timeout 60 wget -qO- http://%s/bytes?n=1000000 | wc -c", to.addrs["open"])
				if got := testbed.Must(t, from.host.Exec(t.Context(), nil, from.id, "sh", "-c", script)); got != "1000000\n" {
					t.Fatalf("%s got %s bytes from %s", from.host.Name, strings.TrimSpace(got), to.host.Name)
				}
			}
		}
	}
	large()
	for _, h := range a.bed.Hosts()[2:] {
		t.Logf("%s gets a black hole", h.Name)
		a.faults(h, testbed.Faults{MTU: 1280, BlackHole: true})
		large()
	}
	a.direct(narrow, a.bed.Host(2))
}

// TestAnywherePortal checks that joining from behind a captive portal fails with an error that names the
// cause. A node that has already joined keeps its tasks, and reconnects when the portal lets traffic through.
func TestAnywherePortal(t *testing.T) {
	a := soakAnywhere(t, testbed.PortRestricted)
	h := a.bed.Host(1)
	a.faults(h, testbed.Faults{Portal: true})
	token := strings.TrimSpace(testbed.Must(t, a.m.Shoal("swarm", "join-token", "-q", "worker")))
	refused(t, h.Shoal("swarm", "join", "--token", token, a.m.IP.String()+":2377"), "captive portal")
	a.faults(h, testbed.Faults{})
	a.joinAll()
	a.deployWeb()
	a.whole()

	a.faults(h, testbed.Faults{Portal: true})
	hasRoles(t, a.m, map[string]string{"h1": "Ready Leader", "h2": "Down"})
	served(t, h, url(h, "8080"), 1)
	contains(t, h.Shoal("doctor").Stdout, "a captive portal")
	a.faults(h, testbed.Faults{})
	a.whole()
}

// TestAnywhereManagers tests a cluster in which two of three managers are behind NAT and one of those two is
// the leader. A worker joins, keys are rotated, a volume is moved, and all machines reboot.
func TestAnywhereManagers(t *testing.T) {
	a := soakAnywhere(t, testbed.PortRestricted, testbed.Symmetric, testbed.CarrierGrade)
	private, worker := a.bed.Hosts()[1:3], a.bed.Host(3)
	for _, h := range private {
		join(t, a.m, h, "manager")
	}
	hasRoles(t, a.m, map[string]string{"h1": "Ready Leader", "h2": "Ready Reachable", "h3": "Ready Reachable"})
	do(t, a.m.StopShoal)
	t.Logf("%s leads", leaderAmong(t, private).Name)
	do(t, startShoal(a.m))
	shown(t, func() testbed.Result { return a.m.Shoal("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}") }, "h1 Reachable")
	join(t, a.m, worker, "worker")
	a.deployWeb()
	a.whole()

	t.Log("keys are rotated")
	goesOn := a.request(private[1], worker)
	a.rotateKeys()
	goesOn()
	a.whole()

	t.Log("a volume moves")
	db := newLedger(t, a.bed, nil)
	db.deploy()
	for _, to := range []*testbed.Host{private[1], worker} {
		if starts := len(db.starts()); db.home() != to {
			testbed.Must(t, a.m.Shoal("volume", "move", "--all", "shop_data", to.Name))
			if s := db.started(starts); s.node != to.Name {
				t.Fatalf("after the move to %s: %+v", to.Name, s)
			}
		}
	}
	db.lostNothing()

	t.Log("all machines reboot, and the homes have other addresses")
	for _, site := range a.sites {
		do(t, site.ChangeAddress)
	}
	a.reboot(worker, private[0], private[1], a.m)
	a.whole()
	a.byName(t, "/")
	a.direct(private[0], worker)
}

// rotateKeys rotates the WireGuard keys and waits until every node has stored a new key.
func (a *anywhere) rotateKeys() {
	a.t.Helper()
	key := func(h *testbed.Host) string {
		raw, err := os.ReadFile(filepath.Join(h.DataDir(), "underlay", "key"))
		a.must(err)
		return string(raw)
	}
	var old []string
	for _, h := range a.bed.Hosts() {
		old = append(old, key(h))
	}
	testbed.Must(a.t, a.m.Shoal("network", "rotate-keys"))
	testbed.Eventually(a.t, patience, func() error {
		for i, h := range a.bed.Hosts() {
			if key(h) == old[i] {
				return fmt.Errorf("%s has its old key", h.Name)
			}
		}
		return nil
	})
}

// TestAnywhereThroughWorker checks that a machine that can reach only a worker in its LAN can join as a fully
// functional node.
func TestAnywhereThroughWorker(t *testing.T) {
	a := soakAnywhere(t, testbed.PortRestricted, public)
	worker, inner := a.bed.Host(1), a.bed.Host(2)
	a.must(inner.MoveTo(a.sites[worker]))
	a.nft(a.sites[worker].Router(), fmt.Sprintf("table closed { chain out { type filter hook forward priority 0; ip saddr %s drop; }; }", inner.IP))
	join(t, a.m, worker, "worker")
	testbed.Must(t, a.m.Shoal("node", "update", "--label-add", "shoal.relay=true", worker.Name))
	token := strings.TrimSpace(testbed.Must(t, a.m.Shoal("swarm", "join-token", "-q", "worker")))
	testbed.Must(t, inner.Shoal("swarm", "join", "--token", token, worker.IP.String()+":2377"))
	a.deployWeb()
	a.whole()
	a.relayed(inner, a.m, worker)
	a.reboot(inner)
	a.whole()
}
