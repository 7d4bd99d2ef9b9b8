package connlimit

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"
)

func TestLimiter(t *testing.T) {
	const total, perAddr = 64, 8
	l := New(total, perAddr)
	var dropped []string
	add := func(ip string) (remove func()) {
		return l.Add(&net.TCPAddr{IP: net.ParseIP(ip), Port: 1}, func() { dropped = append(dropped, ip) }).Leave
	}
	drops := func(when string, want ...string) {
		t.Helper()
		if !slices.Equal(dropped, want) {
			t.Errorf("%s: %v had to go, want %v", when, dropped, want)
		}
		dropped = nil
	}
	removes := []func(){add("10.0.0.1")} // this connection is older than all others
	for i := range perAddr {
		removes = append(removes, add(fmt.Sprintf("2001:db8::%x", i+1)))
	}
	drops("as many as may be")
	removes = append(removes, add("2001:db8::ffff"))
	drops("one more of an IPv6 network", "2001:db8::1")
	removes = append(removes, add("2001:db8:0:1::1"))
	drops("one of another network")
	for _, remove := range removes {
		remove()
		remove() // remove is idempotent, and does nothing for the dropped connection
	}
	if l.Len() != 0 || len(l.byAddr) != 0 {
		t.Errorf("left over: %d, %v", l.Len(), l.byAddr)
	}
	for i := range total {
		add(fmt.Sprintf("10.0.%d.1", i))
	}
	drops("as many as may be in all")
	add("10.9.9.9")
	drops("one more", "10.0.0.1")
	if l.Len() != total || len(l.byAddr) != total {
		t.Errorf("%d connections of %d addresses", l.Len(), len(l.byAddr))
	}
	l.Close()
	if len(dropped) != total || l.Len() != 0 {
		t.Errorf("closing drops %d and leaves %d", len(dropped), l.Len())
	}
	dropped = nil
	add("10.0.0.1")()
	drops("one after the end", "10.0.0.1")
}

// TestKeptConnections checks that a busy connection is only dropped to make room if all connections are busy.
func TestKeptConnections(t *testing.T) {
	const total = 3
	l := New(total, total)
	var dropped []int
	add := func(i int) Place {
		return l.Add(&net.TCPAddr{IP: net.IPv4(10, 0, 0, byte(i))}, func() { dropped = append(dropped, i) })
	}
	add(0).Keep(true)
	add(1)
	if l.TimeUntilEvictable(time.Hour) != 0 {
		t.Error("there is room, and yet one would have to wait")
	}
	add(2).Keep(true)
	if y := l.TimeUntilEvictable(time.Hour); y <= 0 || y > time.Hour {
		t.Errorf("the connection that has to go keeps its place for %s", y)
	}
	add(3).Keep(true)
	add(4)
	if want := []int{1, 0}; !slices.Equal(dropped, want) {
		t.Errorf("%v had to go, want %v", dropped, want)
	}
}

// TestPeersBehindOneAddress checks that if all connections from an IP address are busy, a new connection is
// dropped and the busy ones can finish.
func TestPeersBehindOneAddress(t *testing.T) {
	l := New(10, 2)
	var dropped []int
	add := func(n int) Place {
		return l.Add(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}, func() { dropped = append(dropped, n) })
	}
	first, second := add(1), add(2)
	first.Keep(true)
	second.Keep(true)
	add(3).Leave()
	if !slices.Equal(dropped, []int{3}) {
		t.Errorf("%v had to go, want the new one", dropped)
	}
	first.Leave()
	add(4)
	if !slices.Equal(dropped, []int{3}) || l.Len() != 2 {
		t.Errorf("%v had to go, %d are left, though there was room", dropped, l.Len())
	}
}
