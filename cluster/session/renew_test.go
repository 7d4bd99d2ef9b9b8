package session

import (
	"slices"
	"testing"
	"testing/synctest"
)

// TestRenew checks that a lease renewal request is sent once per session, and that only the response to that
// request is accepted.
func TestRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, got := NewOutbox(), make(chan []string, 1)
		go func() {
			renewed, _ := o.Renew(t.Context(), []string{"a", "b"})
			got <- renewed
		}()
		synctest.Wait()
		sent := o.take()
		if len(sent) != 1 || len(o.take()) != 0 {
			t.Fatalf("the request was not sent once: %+v", sent)
		}
		if o.resendAll(); len(o.take()) != 1 {
			t.Error("the next session does not repeat it")
		}
		number := sent[0].Renew.Number
		o.renewed(&renewal{number - 1, []string{"a", "b"}})
		o.renewed(&renewal{number, []string{"b"}})
		if renewed := <-got; !slices.Equal(renewed, []string{"b"}) {
			t.Errorf("renewed %v", renewed)
		}
	})
}
