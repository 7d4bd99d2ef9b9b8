package volume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoInterruptionAfterTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		interrupt := func() { time.Sleep(time.Second); calls++ }
		ctx, cancel := context.WithCancel(t.Context())
		interruptAt(ctx, interrupt)()
		stop := interruptAt(ctx, interrupt)
		cancel()
		if stop(); calls != 1 {
			t.Errorf("%d interruptions had ended, want the one that had begun", calls)
		}
	})
}
