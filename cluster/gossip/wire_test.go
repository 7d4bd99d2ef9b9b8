package gossip

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestWellFormed(t *testing.T) {
	for name, c := range map[string]struct {
		packet []byte
		want   bool
	}{
		"empty":                 {nil, false},
		"ping":                  {[]byte{msgPing, 0x80}, true},
		"nack":                  {[]byte{msgNack, 0x80}, true},
		"push/pull":             {[]byte{msgPushPull, 0x80}, false},
		"user message":          {[]byte{8, 1}, false},
		"compressed":            {[]byte{9, 1}, false},
		"with a label":          {[]byte{244, 1, 'x'}, false},
		"checksum and ping":     {[]byte{msgCRC, 1, 2, 3, 4, msgPing}, true},
		"checksum of nothing":   {[]byte{msgCRC, 1, 2, 3, 4}, false},
		"two checksums":         {[]byte{msgCRC, 1, 2, 3, 4, msgCRC, 1, 2, 3, 4, msgPing}, false},
		"compound":              {[]byte{msgCompound, 2, 0, 1, 0, 1, msgPing, msgAck}, true},
		"compound of compounds": {[]byte{msgCompound, 1, 0, 2, msgCompound, 0}, false},
		"compound, compressed":  {[]byte{msgCompound, 1, 0, 1, 9}, false},
		"compound, truncated":   {[]byte{msgCompound, 2, 0, 1, 0, 9, msgPing}, false},
		"compound, no lengths":  {[]byte{msgCompound, 9, 0}, false},
		"compound, trailing":    {[]byte{msgCompound, 1, 0, 1, msgPing, 0}, false},
		"compound, empty part":  {[]byte{msgCompound, 1, 0, 0}, false},
	} {
		if _, got := split(c.packet); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestGrammarFitsMemberlist checks that the packet validator wellFormed accepts every message that the
// memberlist library really sends, including during node failures. This guards against changes in
// memberlist's protocol.
func TestGrammarFitsMemberlist(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 12)
		w.hosts[0].isOld = true // All nodes then use the fast timers, with which memberlist sends each kind of message within seconds.
		r := ring(t, "c", w.keys...)
		seen := map[byte]int{}
		w.tap = func(b []byte) {
			k, _, body, ok := r.open(b)
			if !ok {
				t.Error("a packet that does not open")
			}
			if k != kindMember {
				return
			}
			if _, ok := split(body); !ok {
				t.Errorf("refused: %x", body)
			}
			if body[0] == msgCRC {
				body = body[5:]
			}
			seen[body[0]]++
			if body[0] == msgCompound {
				for i := range int(body[1]) {
					at := 2 + 2*int(body[1])
					for j := range i {
						at += int(body[2+2*j])<<8 + int(body[3+2*j])
					}
					seen[body[at]]++
				}
			}
		}
		w.startAll()
		defer w.stopAll()
		w.setLoss(0.3)
		w.hosts[3].kill()
		time.Sleep(5 * time.Second)
		w.mu.Lock() // The nodes still send packets.
		defer w.mu.Unlock()
		for _, kind := range []byte{msgPing, msgIndirectPing, msgAck, msgNack, msgCompound, 3, 4, msgDead} {
			if seen[kind] == 0 {
				t.Errorf("no message of type %d was seen", kind)
			}
		}
	})
}

func TestCall(t *testing.T) {
	for _, addr := range []string{"10.0.0.1:2377", "[fd00::1]:1"} {
		in := pingBody{42, netip.MustParseAddrPort(addr)}
		if out, ok := decodePingBody(in.encode()); !ok || out != in {
			t.Errorf("%v became %v", in, out)
		}
	}
	for _, bad := range []string{"0.0.0.0:1", "10.0.0.1:0", "224.0.0.1:5"} {
		if _, ok := decodePingBody(pingBody{1, netip.MustParseAddrPort(bad)}.encode()); ok {
			t.Errorf("%s was taken", bad)
		}
	}
}

func TestStreamIsGuarded(t *testing.T) {
	for name, c := range map[string]struct {
		first byte
		size  int
		want  int
	}{
		"push/pull":    {msgPushPull, 100, 100},
		"user message": {8, 100, 0},
		"compressed":   {9, 100, 0},
		"sealed":       {10, 100, 0},
		"without end":  {msgPushPull, maxStream + 1, maxStream},
	} {
		tr := newTransport(nil, nil, "me", simAddr(1), New(Config{}))
		here, there := net.Pipe()
		s, ok := tr.guard(here, msgPushPull, msgPing)
		if !ok {
			t.Fatal("not taken")
		}
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			_, _ = there.Write(append([]byte{c.first}, make([]byte, c.size-1)...))
			_ = there.Close()
		}()
		got, err := io.ReadAll(s)
		_ = tr.Shutdown() // Shutting down the transport also closes the stream.
		<-sent
		if len(got) != c.want || (err != nil) != (c.want < c.size) {
			t.Errorf("%s: %d bytes and %v", name, len(got), err)
		}
	}
}

// live returns a gossip node with a running memberlist. It runs in real time, not simulated time.
func live(t testing.TB) (*Gossip, *simSocket) {
	w := newWorld(nil, 2)
	s := &simSocket{h: w.hosts[0], addr: simAddr(1), packets: make(chan simPacket, 16), streams: make(chan net.Conn), closed: make(chan struct{})}
	g := New(Config{
		NodeID: "node000", ClusterID: "c", Advertise: func() netip.AddrPort { return simAddr(1) },
		// memberlist runs only if the managers list another node.
		Peers: func() []Peer { return []Peer{{NodeID: "removed"}} },
		Admit: func(id string) bool { return id != "removed" },
	})
	if err := g.SetKeys(w.keys); err != nil {
		t.Fatal(err)
	}
	g.open = func(context.Context, Port) (network, error) { return s, nil }
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx, nil) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for tick := time.NewTicker(time.Millisecond); g.current() == nil; {
		<-tick.C
	}
	return g, s
}

// FuzzPacket sends gossip packets that an unauthenticated peer could send. None of these packets may be
// decrypted successfully.
func FuzzPacket(f *testing.F) {
	g, s := live(f)
	good, err := ring(f, "c", testKey(2)).seal(kindPing, "x", pingBody{1, simAddr(2)}.encode())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add([]byte{format})
	f.Fuzz(func(t *testing.T, b []byte) {
		s.packets <- simPacket{b, simAddr(2)}
		if len(g.Members()) != 0 {
			t.Error("a stranger became a member")
		}
	})
}

// FuzzMember sends the gossip packets that a compromised cluster member could send.
func FuzzMember(f *testing.F) {
	_, s := live(f)
	r := ring(f, "c", testKey(1))
	f.Add(byte(kindMember), []byte{msgPing, 0x80})
	f.Add(byte(kindMember), []byte{msgCompound, 2, 0, 1, 0, 1, msgPing, msgAck})
	f.Add(byte(kindMember), append([]byte{4}, "\x86\xabIncarnation\x01\xa4Node\xa1x\xa4Addr\xc4\x04\x0a\x00\x00\x01\xa4Port\x01\xa4Meta\xc0\xa3Vsn\xc4\x06\x01\x05\x02\x00\x00\x00"...))
	f.Add(byte(kindMember), append([]byte{3}, "\x83\xabIncarnation\x09\xa4Node\xa7node000\xa4From\xa1x"...))
	f.Add(byte(kindPing), pingBody{1, simAddr(2)}.encode())
	f.Add(byte(kindPong), pingBody{1, simAddr(2)}.encode())
	f.Add(byte(kindSuspect), []byte("node001"))
	f.Fuzz(func(t *testing.T, k byte, body []byte) {
		packet, err := r.seal(kind(k), "node001", body)
		if errors.Is(err, errOversize) {
			t.Skip()
		}
		s.packets <- simPacket{packet, simAddr(2)}
	})
}

// FuzzStream sends the data that a compromised cluster member could send over a gossip stream.
func FuzzStream(f *testing.F) {
	g, _ := live(f)
	f.Add([]byte{msgPushPull, 0x83})
	f.Add(append([]byte{msgPushPull}, "\x83\xa5Nodes\x01\xacUserStateLen\x00\xa4Join\xc3\x87\xa4Name\xa1x\xa4Addr\xc4\x04\x0a\x00\x00\x01\xa4Port\x01\xa4Meta\xc0\xabIncarnation\x01\xa5State\x00\xa3Vsn\xc4\x06\x01\x05\x02\x00\x00\x00"...))
	f.Add(append([]byte{msgPing}, "\x82\xa5SeqNo\x01\xa4Node\xa7node000"...))
	f.Add([]byte{10, 0, 0, 0, 29})
	f.Fuzz(func(t *testing.T, b []byte) {
		here, there := net.Pipe()
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			_, _ = there.Write(b)
			_ = there.SetReadDeadline(time.Now().Add(time.Millisecond))
			_, _ = io.Copy(io.Discard, there)
			_ = there.Close()
		}()
		g.current().transport.stream(here)
		<-sent
	})
}

func TestShoutGoesToTheWholeSegment(t *testing.T) {
	for in, want := range map[string]string{
		"192.168.7.5/24": "192.168.7.255", "10.1.2.3/8": "10.255.255.255", "172.16.5.4/30": "172.16.5.7",
		"127.0.0.1/8": "", "10.0.0.1/31": "", "10.0.0.1/32": "", "fe80::1/64": "ff02::1%eth9", "fd00::1/64": "",
	} {
		ip, ipnet, err := net.ParseCIDR(in)
		if err != nil {
			t.Fatal(err)
		}
		ipnet.IP = ip
		got, ok := broadcastAddr(ipnet, "eth9")
		if ok != (want != "") || ok && got.String() != want {
			t.Errorf("%s: %s %v", in, got, ok)
		}
	}
}
