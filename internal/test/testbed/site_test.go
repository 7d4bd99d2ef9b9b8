package testbed

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

// silence is how long tests wait for a packet that must not arrive.
const silence = 150 * time.Millisecond

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// socket is a UDP socket on a host.
type socket struct {
	*net.UDPConn
	t    *testing.T
	addr netip.AddrPort
}

func listenUDP(t *testing.T, h *Host, port uint16) socket {
	t.Helper()
	s := socket{t: t, addr: netip.AddrPortFrom(h.IP, port)}
	check(t, h.OnNetwork(func() (err error) {
		s.UDPConn, err = net.ListenUDP("udp4", &net.UDPAddr{Port: int(port)})
		return err
	}))
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// send sends size bytes to an address, and returns the source address that the receiver sees. It fails the
// test unless the packet arrives when want is true, or is dropped when want is false.
func (s socket) send(size int, to netip.AddrPort, receiver socket, want bool) netip.AddrPort {
	s.t.Helper()
	_, err := s.WriteToUDPAddrPort(make([]byte, size), to)
	check(s.t, err)
	wait := silence
	if want {
		wait = 10 * time.Second
	}
	check(s.t, receiver.SetReadDeadline(time.Now().Add(wait)))
	_, from, err := receiver.ReadFromUDPAddrPort(make([]byte, size))
	if got := err == nil; got != want {
		s.t.Fatalf("%d bytes from %s to %s arrived: %t, want %t", size, s.addr, to, got, want)
	}
	return from
}

func (s socket) seenBy(other socket) netip.AddrPort {
	s.t.Helper()
	return s.send(1, other.addr, other, true)
}

func TestNATs(t *testing.T) {
	for nat, want := range map[NAT]struct{ onePort, otherPort, otherHost bool }{
		FullCone:          {true, true, true},
		AddressRestricted: {true, true, false},
		PortRestricted:    {true, false, false},
		CarrierGrade:      {true, false, false},
		Symmetric:         {},
	} {
		t.Run(string(nat), func(t *testing.T) {
			t.Parallel()
			bed := Start(t, 4, WithoutEngines())
			site := Behind(t, nat, bed.Host(0), bed.Host(1))
			in, neighbor := listenUDP(t, bed.Host(0), 7), listenUDP(t, bed.Host(1), 7)
			server, otherPort, otherHost := listenUDP(t, bed.Host(2), 7), listenUDP(t, bed.Host(2), 8), listenUDP(t, bed.Client(), 7)

			public := in.seenBy(server)
			if public.Addr() != site.Router().IP || in.seenBy(neighbor).String() != "192.168.1.11:7" {
				t.Fatalf("%s is seen as %s outside, and as %s inside", in.addr, public, in.seenBy(neighbor))
			}
			server.send(1, public, in, true)
			otherPort.send(1, public, in, want.otherPort)
			otherHost.send(1, public, in, want.otherHost)
			neighbor.send(1, public, in, false) // the router does not support hairpin NAT
			// Compare three ports, because two random ports are equal once in 64,000 runs.
			if second, third := in.seenBy(otherHost), in.seenBy(otherPort); (second == public && third == public) != want.onePort {
				t.Errorf("public ports: %s, %s and %s", public, second, third)
			}
			server.send(1, neighbor.seenBy(server), neighbor, true)

			// Test hole punching with a second site that has the same subnet.
			Behind(t, PortRestricted, bed.Host(3))
			far := listenUDP(t, bed.Host(3), 7)
			farPublic := far.seenBy(server)
			far.send(1, public, in, want.otherHost)
			in.send(1, farPublic, far, want.onePort)

			check(t, site.ForgetMappings(t.Context()))
			server.send(1, public, in, false)
			public = in.seenBy(server)
			check(t, site.ChangeAddress(t.Context()))
			server.send(1, public, in, false)
			if now := in.seenBy(server); now.Addr() == public.Addr() || now.Addr() != site.Router().IP {
				t.Errorf("the address changed from %s to %s, and the server sees %s", public.Addr(), site.Router().IP, now)
			}
		})
	}
}

// serveBytes serves a megabyte on a host, and returns its URL.
func serveBytes(t *testing.T, h *Host) string {
	t.Helper()
	l, err := h.Listen("tcp4", ":80")
	check(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, strings.Repeat("x", 1<<20))
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return "http://" + h.IP.String()
}

// download fetches a URL and returns the HTTP status, or 0 if the response is not complete.
func download(t *testing.T, h *Host, url string, within time.Duration) int {
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	check(t, err)
	resp, err := h.HTTP().Transport.RoundTrip(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0
	}
	return resp.StatusCode
}

func TestSiteFaults(t *testing.T) {
	t.Parallel()
	bed := Start(t, 2, WithoutEngines())
	h := bed.Host(0)
	site := Behind(t, PortRestricted, h, bed.Host(1))
	in, server, url := listenUDP(t, h, 7), listenUDP(t, bed.Client(), 7), serveBytes(t, bed.Client())
	public := in.seenBy(server)
	expect := func(f Faults, status int) {
		t.Helper()
		check(t, site.SetFaults(t.Context(), f))
		within := 10 * time.Second
		if status == 0 {
			within = 3 * silence
		}
		if got := download(t, h, url, within); got != status {
			t.Fatalf("status %d with %+v, want %d", got, f, status)
		}
	}
	const fits = 1280 - 28

	expect(Faults{BlockUDP: true}, http.StatusOK)
	in.send(1, server.addr, server, false)
	expect(Faults{Portal: true}, http.StatusFound)
	in.send(1, server.addr, server, false)

	expect(Faults{MTU: 1280, BlackHole: true}, 0)
	for size, arrives := range map[int]bool{fits: true, fits + 1: false, 3000: false} {
		in.send(size, server.addr, server, arrives)
		server.send(size, public, in, arrives)
	}
	expect(Faults{MTU: 1280}, http.StatusOK)
	server.send(3000, public, in, true)
	if route := Must(t, bed.Client().Run(t.Context(), "ip", "route", "get", public.Addr().String())); !strings.Contains(route, "mtu 1280") {
		t.Errorf("the server did not learn the MTU: %s", route)
	}
	expect(Faults{}, http.StatusOK)
	in.send(fits+1, server.addr, server, true)

	check(t, site.Router().LinkDown())
	in.send(1, server.addr, server, false)
	in.seenBy(listenUDP(t, bed.Host(1), 7))

	// Reopen the testbed as another process would, find the site, and move the host out of it.
	again, err := Open(bed.Name(), zap.NewNop())
	check(t, err)
	if again.Host(0).IP != h.IP || again.Sites()[0].Router().IP != public.Addr() {
		t.Errorf("opened with %s behind %s", again.Host(0).IP, again.Sites()[0].Router().IP)
	}
	check(t, again.Host(0).MoveTo(nil))
	if seen := in.seenBy(server); seen.Addr() != again.Host(0).IP || seen.Port() != 7 {
		t.Errorf("seen as %s on the public network", seen)
	}
}

func TestSlowLink(t *testing.T) {
	t.Parallel()
	bed := Start(t, 1, WithoutEngines())
	h := bed.Host(0)
	router := Behind(t, PortRestricted, h).Router()
	in, server, url := listenUDP(t, h, 7), listenUDP(t, bed.Client(), 7), serveBytes(t, bed.Client())

	const delay = 10 * time.Millisecond
	check(t, router.Slow(Link{Delay: delay}))
	check(t, h.Slow(Link{Delay: delay}))
	begin := time.Now()
	server.send(1, in.seenBy(server), in, true)
	if took := time.Since(begin); took < 4*delay {
		t.Errorf("a round trip over two slow links took %s", took)
	}
	if status := download(t, h, url, time.Minute); status != http.StatusOK {
		t.Errorf("status %d", status)
	}
	traffic, err := h.Traffic()
	if err != nil || traffic.Received < 1<<20 || traffic.Sent == 0 || traffic.Sent > 1<<18 {
		t.Errorf("after the download of a megabyte: %+v, %v", traffic, err)
	}

	check(t, h.Slow(Link{}))
	check(t, router.Slow(Link{Loss: 0.5, Seed: 1}))
	for range 100 {
		_, err := in.WriteToUDPAddrPort([]byte{0}, server.addr)
		check(t, err)
	}
	arrived := 0
	for wait := 10 * time.Second; ; wait = 5 * silence {
		check(t, server.SetReadDeadline(time.Now().Add(wait)))
		if _, err := server.Read([]byte{0}); err != nil {
			break
		}
		arrived++
	}
	if arrived < 30 || arrived > 70 {
		t.Errorf("%d of 100 packets arrived, want about half", arrived)
	}
	check(t, router.Slow(Link{}))
	for range 20 {
		in.seenBy(server)
	}
}
