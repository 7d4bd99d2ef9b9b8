package notify

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		start, n := time.Now(), 0
		for now := range Every(ctx, time.Second) {
			if n++; now.Sub(start) != time.Duration(n)*time.Second {
				t.Errorf("yield %d came after %s", n, now.Sub(start))
			}
		}
		if n != 3 {
			t.Errorf("%d yields in 3.5 s", n)
		}
		if Sleep(ctx, time.Hour) || time.Since(start) > 4*time.Second {
			t.Error("Sleep went on after the context had ended")
		}
		n = 0
		for range NowAndEvery(ctx, time.Second) {
			n++
		}
		if n != 1 {
			t.Errorf("%d yields at once, want 1", n)
		}
		n = 0
		Until(t.Context(), time.Second, func() bool { n++; return n == 4 })
		if n != 4 || time.Since(start) != 6500*time.Millisecond {
			t.Errorf("asked %d times until %s", n, time.Since(start))
		}
	})
}
