package notify

import (
	"context"
	"testing"
)

func TestChan(t *testing.T) {
	b := NewChan()
	heard := func() bool {
		select {
		case <-b:
			return true
		default:
			return false
		}
	}
	if heard() {
		t.Error("a new bell rings")
	}
	for range 3 {
		b.Notify()
	}
	if !heard() || heard() {
		t.Error("a bell that was rung three times is not heard once")
	}
	b.Notify()
	if !heard() {
		t.Error("it does not ring again")
	}
}

func TestSleepReportsCancellationWithoutDelay(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	if !Sleep(ctx, 0) {
		t.Error("Sleep returned false before the context was canceled")
	}
	cancel()
	for range 100 {
		if Sleep(ctx, 0) {
			t.Fatal("Sleep returned true after the context was canceled")
		}
	}
}
