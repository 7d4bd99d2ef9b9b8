package acme

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/bind"
)

// The servers of a dnsWorld. No packet goes to these addresses: the world maps them to ports on loopback.
const (
	primaryAddr   = "192.0.2.1:53"
	secondaryAddr = "192.0.2.2:53"
	internalAddr  = "192.0.2.3:53"
	nodeAddr      = "192.0.2.9:53"
	// systemResolver stands for the servers in /etc/resolv.conf.
	systemResolver = "system"

	publicRecords = "@ NS ns1\n@ NS ns2\nns1 A 192.0.2.1\nns2 A 192.0.2.2\nnode A 192.0.2.9\n"
)

// dnsWorld adds BIND and one node to a world. It implements hostnet.Network and dns01.Nodes.
type dnsWorld struct {
	*world
	ports     sync.Map // netip.AddrPort on loopback, by address
	responder dns01.Responder
	changed   notify.Chan
	served    atomic.Int32 // how often the node has opened its port
	validated atomic.Int32 // how many TXT records the CA has looked up
	firewall  atomic.Bool  // blocks the node's port
}

func newDNSWorld(t *testing.T, records string) *dnsWorld {
	w := &dnsWorld{world: newWorld(t), changed: notify.NewChan()}
	t.Parallel()
	w.responder.Network = w
	w.ports.Store(nodeAddr, freePort(t))
	w.startBIND(primaryAddr, bind.Server{Records: publicRecords + records})
	w.ports.Store(systemResolver, w.port(primaryAddr))
	w.lookUpTXT.Store(new(w.resolveForCA))
	return w
}

var usedPorts sync.Map

// freePort returns a port below those that the kernel assigns, so that it stays free.
func freePort(t *testing.T) netip.AddrPort {
	for range 100 {
		address := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(21000+rand.IntN(8000)))
		if _, used := usedPorts.LoadOrStore(address, true); used {
			continue
		}
		if conn, err := net.Dial("tcp", address.String()); err == nil {
			_ = conn.Close()
			continue
		}
		return address
	}
	t.Fatal("found no free port")
	return netip.AddrPort{}
}

func (w *dnsWorld) startBIND(address string, s bind.Server) {
	s.Address = freePort(w.t)
	argv := s.Command(w.t)
	var log bytes.Buffer
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if w.t.Failed() {
			w.t.Logf("the log of BIND at %s:\n%s", address, &log)
		}
	})
	w.ports.Store(address, s.Address)
	w.wait("BIND", func() bool { return len(w.ask(address, "shop.test.", dns.TypeSOA).Answer) > 0 })
}

func (w *dnsWorld) port(address string) netip.AddrPort {
	stored, _ := w.ports.Load(address)
	port, _ := stored.(netip.AddrPort)
	return port
}

// send returns a server's response, which is empty if there is none.
func (w *dnsWorld) send(address string, request *dns.Msg) *dns.Msg {
	client := &dns.Client{Net: "tcp", Timeout: 20 * time.Second}
	if response, _, err := client.Exchange(request, w.port(address).String()); err == nil {
		return response
	}
	return new(dns.Msg)
}

func (w *dnsWorld) ask(address, name string, kind uint16) *dns.Msg {
	return w.send(address, new(dns.Msg).SetQuestion(name, kind))
}

// resolveForCA asks the slowest name server, and follows a delegation to the node.
func (w *dnsWorld) resolveForCA(name string) []dns.RR {
	w.validated.Add(1)
	server := primaryAddr
	if w.port(secondaryAddr).IsValid() {
		server = secondaryAddr
	}
	response := w.ask(server, name, dns.TypeTXT)
	for _, record := range response.Answer {
		if alias, ok := record.(*dns.CNAME); ok {
			name = alias.Target
			response = w.ask(server, name, dns.TypeTXT)
		}
	}
	if !response.Authoritative {
		response = w.ask(nodeAddr, strings.ToUpper(name), dns.TypeTXT)
	}
	return response.Answer
}

// propagateUntil makes the secondary follow the primary until a condition holds.
func (w *dnsWorld) propagateUntil(what string, ok func() bool) {
	w.t.Helper()
	w.wait(what, func() bool {
		w.send(secondaryAddr, new(dns.Msg).SetNotify("shop.test."))
		time.Sleep(100 * time.Millisecond)
		return ok()
	})
}

func (w *dnsWorld) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if !strings.HasPrefix(address, "192.0.2.") {
		address = systemResolver
	}
	if !w.port(address).IsValid() || address == nodeAddr && w.firewall.Load() {
		return nil, errors.New("unreachable")
	}
	return hostnet.Or(nil).Dial(ctx, network, w.port(address).String())
}

func (w *dnsWorld) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	return hostnet.Or(nil).Listen(ctx, network, w.port(address).String())
}

func (w *dnsWorld) ListenPacket(ctx context.Context, network, address string) (hostnet.PacketConn, error) {
	return hostnet.Or(nil).ListenPacket(ctx, network, w.port(address).String())
}

func (w *dnsWorld) Interfaces() ([]hostnet.Interface, error) {
	addresses := func() ([]net.Addr, error) { return []net.Addr{&net.IPNet{IP: net.IPv4(192, 0, 2, 9)}}, nil }
	return []hostnet.Interface{{Addrs: addresses}}, nil
}

func (w *dnsWorld) ServeRecord(ctx context.Context, r dns01.Record) (func(), []string) {
	w.served.Add(1)
	return w.responder.Serve(ctx, r)
}

// leadAt starts a leader for routes with the given names. Its clock is ahead by the given time.
func (w *dnsWorld) leadAt(ahead time.Duration, names ...string) (*Manager, func()) {
	wanted := map[string]Wanted{}
	for _, name := range names {
		wanted[name] = Wanted{}
	}
	return w.lead(wanted, func(m *Manager) {
		m.cfg.DNS = &dns01.Client{Network: w, Nodes: w, Log: m.cfg.Log}
		m.cfg.Changed = w.changed
		m.now = func() time.Time { return time.Now().Add(ahead) }
	})
}

func (w *dnsWorld) set(p dns01.Provider) {
	if err := w.store.Update(w.t.Context(), func(tx *store.Tx) error { return SetProvider(tx, p) }); err != nil {
		w.t.Fatal(err)
	}
	w.changed.Notify()
}

// provider returns a working provider for shop.test.
func (w *dnsWorld) provider(method api.DNSMethod) (p dns01.Provider) {
	p.Domain, p.Method = "shop.test", method
	switch method {
	case api.DNSUpdate:
		p.Server, p.Secret = primaryAddr, secret.New(bind.Key)
	case api.DNSCommand:
		p.Command, p.Secret = bind.UpdateScript(w.t, w.port(primaryAddr)), secret.New(bind.Environment)
	}
	return p
}

func (w *dnsWorld) awaitProblem(m *Manager, name, text string) {
	w.t.Helper()
	w.wait("the problem "+text, func() bool { return strings.Contains(status(w.t, m, name).Problem, text) })
}

// awaitNoRecord waits until neither the primary nor the node has a challenge for a host.
func (w *dnsWorld) awaitNoRecord(host string) {
	w.t.Helper()
	name := dns01.RecordName(host)
	w.wait("the removal of "+name, func() bool {
		stored := w.ask(primaryAddr, name, dns.TypeTXT)
		isOpen := w.ask(nodeAddr, name, dns.TypeTXT).Response
		return stored.Response && len(stored.Answer) == 0 && !isOpen && len(below(w.store.View(), publishedFolder)) == 0
	})
}
