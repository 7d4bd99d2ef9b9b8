package paths

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestAHeartbeatReplacesACheck(t *testing.T) {
	w, a, b := pair(t, portRestricted, portRestricted, 1)
	w.until(a, b, api.PathDirect, 3*time.Second)
	var toB *path
	for p := range a.active {
		if p.Addr == b.addr {
			toB = p.current
		}
	}
	heartbeat := func() { // The third packet is the acknowledgment of the reply.
		for _, ends := range [][2]*node{{a, b}, {b, a}, {a, b}} {
			ends[0].send(ends[1], data(100))
			w.run(toB.rtt/2 + busyTick/3)
		}
		w.run(time.Second)
	}
	heartbeat()
	checks := toB.sent
	heartbeat()
	heartbeat()
	if toB.sent != checks {
		t.Errorf("two heartbeats caused %d checks", toB.sent-checks)
	}

	b.dead = true
	a.send(b, data(100))
	w.run(3*repeatAfter + 2*toB.rtt + busyTick)
	if toB.works(w.now) {
		t.Error("a single unanswered packet did not reveal the failure in time")
	}
}
