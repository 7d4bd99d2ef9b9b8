package daemon

import "testing"

// TestGCPercent checks the garbage collector's target. A small heap may double, which is Go's default. The
// larger the heap, the smaller the share of garbage allowed, down to a minimum. A small heap with a high
// allocation rate may grow by more.
func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		inUse, rate uint64
		want        int
	}{
		{0, 0, 100},
		{192 << 20, 0, 100},
		{384 << 20, 0, 50},
		{768 << 20, 0, 25},
		{4 << 30, 0, 15},
		{1 << 60, 0, 15},
		{32 << 20, 1 << 20, 100},
		{16 << 20, 48 << 20, 300},
		{0, 1 << 30, 1200},
		{32 << 20, 1 << 30, 600},
		{150 << 20, 1 << 30, 100},
		{1 << 30, 1 << 30, 15},
	} {
		if got := gcPercent(c.inUse, c.rate); got != c.want {
			t.Errorf("%d MB in use, %d more per second: %d %%, want %d", c.inUse>>20, c.rate>>20, got, c.want)
		}
	}
}
