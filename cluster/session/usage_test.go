package session

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestUsage sends resource usage reports through a session. The leader keeps the latest report for each task,
// and ignores reports about tasks of other nodes.
func TestUsage(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	background(t, r.client.Run)
	r.update(t, &api.Task{Meta: api.Meta{ID: "mine"}, NodeID: "n1", ServiceID: "s1", Revision: "r1"},
		&api.Task{Meta: api.Meta{ID: "theirs"}, NodeID: "n2", ServiceID: "s1", Revision: "r1"})
	r.client.Hello(Hello{})

	start := time.Now()
	for i := 1.0; i <= 2; i++ {
		var got api.TaskUsage
		for got.CPU != i {
			if time.Since(start) > 30*time.Second {
				t.Fatalf("report %v did not arrive; the latest is %+v", i, got)
			}
			// Report repeatedly, as nodes do, because reports made before a session starts are dropped.
			r.client.Usage([]api.TaskUsage{{TaskID: "theirs", CPU: i}, {TaskID: "mine", CPU: i, Memory: 7, At: start.Add(time.Hour)}})
			time.Sleep(time.Millisecond)
			got, _ = r.server.Usage("mine")
		}
		if got.Memory != 7 || got.At.After(time.Now()) {
			t.Errorf("got %+v, want the memory as sent, and the leader's time", got)
		}
	}
	if u, ok := r.server.Usage("theirs"); ok {
		t.Errorf("got a report on another node's task: %+v", u)
	}
}

// TestUsageAfterOutage checks that resource usage measured before an outage is not sent after the outage.
func TestUsageAfterOutage(t *testing.T) {
	o := NewOutbox()
	o.Hello(Hello{})
	o.Usage([]api.TaskUsage{{TaskID: "t"}})
	o.resendAll()
	for _, f := range o.take() {
		if f.Usage != nil {
			t.Errorf("sent %+v", f.Usage)
		}
	}
}
