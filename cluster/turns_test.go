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

// sends is a connection whose peer sends something after a while.
type sends struct {
	net.Conn
	after time.Duration
}

func (sends) SetReadDeadline(time.Time) error { return nil }

func (s sends) Read(b []byte) (int, error) {
	time.Sleep(s.after)
	return len(b), nil
}

// TestHandshakesTakeTurns: who has sent something is served in that order, a few at a
// time, and who is silent keeps nobody waiting.
func TestHandshakesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newTurns()
		var (
			mu     sync.Mutex
			served []int
			all    sync.WaitGroup
		)
		const peers, computing = 1000, 10 * time.Millisecond
		begin := time.Now()
		for i := range peers {
			all.Go(func() {
				mine := &turn{of: turns, keep: func(bool) {}}
				after := time.Duration(i) * time.Microsecond
				if i%10 == 0 {
					after = time.Hour // silent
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

// TestAFullPortWaits: connections beyond those whose handshake has begun stay with the
// kernel, and a handshake that has begun makes no room for others unless its peer is late.
func TestAFullPortWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newTurns()
		var kept atomic.Int64
		all := make([]*turn, cap(turns.begun))
		for i := range all {
			all[i] = &turn{of: turns, keep: func(k bool) {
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
