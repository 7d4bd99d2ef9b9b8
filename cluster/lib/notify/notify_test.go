package notify

import "testing"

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
