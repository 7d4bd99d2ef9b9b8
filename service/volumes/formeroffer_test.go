package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// withoutReplicaOnSecondHome fails the volumes data and log over from n1 to n2, which cannot replicate them.
func (w *world) withoutReplicaOnSecondHome() {
	w.t.Helper()
	w.withHA(mounts("log"))
	w.availability("n3", swarm.NodeAvailabilityDrain)
	w.failJobs(api.JobSend, false)
	w.lose("n1")
	w.runs("db", "n2")
}

// returnsToFirstHome follows the advice to continue on n1, and requires the data that n1 has in two directories.
func (w *world) returnsToFirstHome(dataDir, logDir string) {
	w.t.Helper()
	time.Sleep(time.Minute)
	const command = "shoal volume failover data n1"
	for _, name := range []string{"data", "log"} {
		if s := w.status(name); s.Failover == nil || s.Failover.Command != command || !strings.Contains(s.Problem, command) {
			w.t.Fatalf("volume %s has the offer %+v and the problem %q", name, s.Failover, s.Problem)
		}
	}
	if err := w.failOver("data", "", false); err == nil || !strings.Contains(err.Error(), command) {
		w.t.Fatalf("without a node, got the error %v", err)
	}
	had := map[string]*write{}
	w.locked(func() {
		had["data"] = w.nodes["n1"].data(dataDir)
		had["log"] = w.nodes["n1"].data(logDir)
	})
	w.record.allowEarlier("data", true)
	w.record.allowEarlier("log", true)
	w.must(w.failOver("data", "n1", false))
	w.runs("db", "n1")
	w.locked(func() {
		for name, want := range had {
			if got := w.nodes["n1"].data(name); want == nil || !got.includes(want) {
				w.t.Errorf("volume %s has %v, want %v", name, got, want)
			}
		}
	})
	w.failJobs("", false)
	w.reconnect("n2")
	w.copied("data", "n2")
	w.copied("log", "n2")
	w.same("nodes with data set aside", func() []string { return w.holders(w.asideOn("data", "n2")) }, "n2")
}

// asideOn returns the name under which a node has set the data of a volume aside, or "".
func (w *world) asideOn(volume, nodeID string) string {
	for _, h := range w.volume(volume).Former {
		if h.NodeID == nodeID && h.Aside != "" {
			return h.Aside
		}
	}
	return ""
}

func TestFailoverToFormerHome(t *testing.T) {
	scenarios{
		"its data is untouched": func(w *world) {
			w.withoutReplicaOnSecondHome()
			w.lose("n2")
			time.Sleep(3 * downAfter)
			w.reconnect("n1")
			w.returnsToFirstHome("data", "log")
		},
		"its data was set aside": func(w *world) {
			w.withoutReplicaOnSecondHome()
			w.reconnect("n1")
			w.await("the data is set aside", func() bool { return w.asideOn("data", "n1") != "" && w.asideOn("log", "n1") != "" })
			w.lose("n2")
			w.returnsToFirstHome(w.asideOn("data", "n1"), w.asideOn("log", "n1"))
		},
		"another node has a newer replica": func(w *world) {
			w.withHA(mounts("log"))
			w.lose("n1")
			w.runs("db", "n2")
			w.copied("data", "n3")
			time.Sleep(time.Minute)
			w.reconnect("n1")
			w.await("the data is set aside", func() bool { return w.asideOn("data", "n1") != "" && w.asideOn("log", "n1") != "" })
			if err := w.failOver("data", "n1", false); err == nil || !strings.Contains(err.Error(), "node n3 has a newer volume replica") {
				w.t.Fatalf("got the error %v", err)
			}
		},
		"it has lost one of the volumes": func(w *world) {
			w.withoutReplicaOnSecondHome()
			w.lose("n2")
			time.Sleep(3 * downAfter)
			w.reconnect("n1")
			time.Sleep(time.Minute)
			w.removeByHand("n1", "log")
			if err := w.failOver("data", "n1", false); err == nil || !strings.Contains(err.Error(), "no longer has the data of volume log") {
				w.t.Fatalf("got the error %v", err)
			}
			if home := w.volume("data").Home; home != "n2" {
				w.t.Fatalf("the refused failover has moved volume data to %s", home)
			}
		},
	}.run(t)
}
