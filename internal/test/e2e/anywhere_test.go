package e2e

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestAnywhere forms one cluster from a manager at a hosting provider, two nodes in home networks, and a node
// in an office network that blocks UDP. The three hosts behind NAT have the same private IP address.
func TestAnywhere(t *testing.T) {
	t.Parallel()
	a := newAnywhere(t, testbed.PortRestricted, testbed.CarrierGrade, testbed.Symmetric)
	m, home, mobile, office := a.m, a.bed.Host(1), a.bed.Host(2), a.bed.Host(3)
	a.faults(office, testbed.Faults{BlockUDP: true})
	var wires []*nettest.Capture
	for _, h := range a.bed.Hosts() {
		wires = append(wires, listenOn(t, h))
		a.recordPorts(h)
	}
	a.joinAll()

	a.deployWeb("--label", "shoal.http=web.test")
	a.whole()
	a.byName(t, "/confidential")
	a.direct(home, mobile)
	a.relayed(home, office, m)

	// Move the client into each site in turn, to test requests from that site's own network.
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, m.Shoal("http", "ca"))))
	client := a.bed.Client()
	for _, h := range a.bed.Hosts() {
		a.must(client.MoveTo(a.sites[h]))
		for _, got := range served(t, client, url(h, "8080")+"readable", 4) {
			if got.ClientIP() != client.IP.String() {
				t.Errorf("by %s, %s sees the client %s as %s", h.Name, got.Task, client.IP, got.Client)
			}
		}
		if status, text, _ := page(t, browser(t, client, h, roots, false), "https://web.test/confidential"); status != http.StatusOK {
			t.Errorf("the route on %s: %d %s", h.Name, status, text)
		}
	}

	// An image that exists only on a node in a home network runs on the office node, on an encrypted network.
	dir := t.TempDir()
	stack{dir: dir, m: m}.write(t, "Dockerfile", "FROM "+testbed.WebV1+"\nENV VERSION=confidential\nCOPY Dockerfile /\n")
	testbed.Must(t, home.EngineDocker("build", "-q", "-t", app, dir))
	testbed.Must(t, m.Shoal("network", "create", "-d", "overlay", "--opt", "encrypted", "closed"))
	create(t, m, "--name", "app", "--network", "closed", "--constraint", "node.hostname=="+office.Name, app)
	create(t, m, "--name", "user", "--network", "closed", "--constraint", "node.hostname=="+mobile.Name, testbed.WebV1)
	shown(t, func() testbed.Result { return m.Shoal("exec", "user", "webapp", "get", "http://app/") }, `"version":"confidential"`)

	for _, wire := range wires {
		wire.Without("/readable", "confidential", "listening on")
	}

	goesOn := a.request(home, mobile)
	t.Log("an address changes")
	do(t, a.sites[mobile].ChangeAddress)
	goesOn()
	a.direct(home, mobile)

	t.Log("the daemons are killed")
	before := mustLive(t, home, "web")
	for _, h := range a.bed.Hosts() {
		do(t, h.KillShoal)
	}
	goesOn()
	a.must(a.bed.StartShoal(t.Context()))
	a.whole()
	goesOn()
	untouched(t, home, "web", before)

	t.Log("the office's host reboots at home")
	a.onePort(office)
	a.must(office.MoveTo(a.sites[home]))
	a.reboot(office)
	a.direct(home, office, a.sites[home].Router())
	a.whole()
	goesOn()
	for _, h := range []*testbed.Host{m, home, mobile} {
		a.onePort(h)
	}
}

// recordPorts records the UDP ports that a host sends from and the TCP ports that it connects to. Queries to
// the test bed's DNS server are ignored.
func (a *anywhere) recordPorts(h *testbed.Host) {
	a.nft(h, `table inet wire {
		set used { type inet_proto . inet_service; flags dynamic; }
		chain out {
			type filter hook postrouting priority 300
			oif eth0 udp dport != 53 add @used { meta l4proto . udp sport }
			oif eth0 tcp flags syn / syn,ack add @used { meta l4proto . tcp dport }
		}
	}`)
}

// onePort fails the test unless a host has used only the cluster's two ports.
func (a *anywhere) onePort(h *testbed.Host) {
	a.t.Helper()
	set := testbed.Must(a.t, h.Run(a.t.Context(), "nft", "list", "set", "inet", "wire", "used"))
	used := fmt.Sprint(regexp.MustCompile(`(tcp|udp) \. \d+`).FindAllString(strings.ReplaceAll(set, "tcp . 2377", ""), -1))
	if used != "[udp . 2378]" {
		a.t.Errorf("besides TCP 2377, %s has used %s", h.Name, used)
	}
}
