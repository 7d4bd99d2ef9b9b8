package cluster

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// sends is a connection whose peer sends data after a delay.
type sends struct {
	net.Conn
	after time.Duration
}

func (sends) SetReadDeadline(time.Time) error { return nil }

func (s sends) Read(b []byte) (int, error) {
	time.Sleep(s.after)
	return len(b), nil
}

// TestHandshakesTakeTurns checks that connections are served in the order in which they sent data, a few at a
// time, and that a silent connection does not delay the others.
func TestHandshakesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newHandshakeScheduler()
		var (
			mu     sync.Mutex
			served []int
			all    sync.WaitGroup
		)
		const peers, computing = 1000, 10 * time.Millisecond
		begin := time.Now()
		for i := range peers {
			all.Go(func() {
				mine := &handshakeTurn{of: turns, keep: func(bool) {}}
				after := time.Duration(i) * time.Microsecond
				if i%10 == 0 {
					after = time.Hour // this peer stays silent
				}
				for range 2 { // a handshake reads twice
					_, _ = mine.read(sends{after: after}, make([]byte, 1))
					after = 0
					time.Sleep(computing)
				}
				mine.end()
				if i%10 != 0 {
					mu.Lock()
					defer mu.Unlock()
					served = append(served, i)
				}
			})
		}
		time.Sleep(30 * time.Minute)
		mu.Lock()
		if len(served) != peers*9/10 || !slices.IsSortedFunc(served, func(a, b int) int { return a/cap(turns.running) - b/cap(turns.running) }) {
			t.Errorf("served: %v", served)
		}
		mu.Unlock()
		all.Wait()
		if n := len(turns.running) + len(turns.begun); n != 0 {
			t.Errorf("%d turns are still held, after %s", n, time.Since(begin))
		}
	})
}

// TestAFullPortWaits checks that connections beyond the limit of started handshakes stay in the kernel's
// accept queue, and that a started handshake is only dropped for a new connection if its peer is slow.
func TestAFullPortWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newHandshakeScheduler()
		var kept atomic.Int64
		all := make([]*handshakeTurn, cap(turns.begun))
		for i := range all {
			all[i] = &handshakeTurn{of: turns, keep: func(k bool) {
				if k {
					kept.Add(1)
				} else {
					kept.Add(-1)
				}
			}}
			_, _ = all[i].read(sends{}, nil)
			all[i].pause()
		}
		accepted := false
		go func() { turns.room(); accepted = true }()
		synctest.Wait()
		if accepted || int(kept.Load()) != len(all) {
			t.Errorf("accepted one more: %t; %d of %d handshakes are kept", accepted, kept.Load(), len(all))
		}
		begin := time.Now()
		go func() { _, _ = all[0].read(sends{after: time.Minute}, nil) }()
		turns.room()
		if late := time.Since(begin); late != answerTime || int(kept.Load()) != len(all)-1 {
			t.Errorf("after %s, %d handshakes are kept", late, kept.Load())
		}
		time.Sleep(time.Hour)
		for _, one := range all {
			one.end()
		}
		if n := int(kept.Load()) + len(turns.running) + len(turns.begun); n != 0 {
			t.Errorf("%d places are still held", n)
		}
	})
}
