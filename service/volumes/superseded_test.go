package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestFailoverAfterRestore(t *testing.T) {
	restore := func(w *world) {
		w.must(w.restore("data", api.BackupRequest{Force: true}))
		w.ends("data", false, "is on n1")
		w.runs("db", "n1")
	}
	all := scenarios{}
	for _, label := range []string{"shoal.copies.failover=5s", "shoal.ha=true"} {
		all["the replica has the old data, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.saves("data", time.Hour, "")
			w.failJobs(api.JobSend, false)
			restore(w)
			if s := w.statusOf("data"); health.UsableCopies(s) != 1 {
				w.t.Errorf("the old data counts as a replica: %+v", s.Copies)
			}
			w.lose("n1")
			w.crash("n1")
			time.Sleep(time.Hour)
			if v := w.volume("data"); v.Home != "n1" {
				w.t.Fatalf("the volume has failed over to %s", v.Home)
			}
			if err := w.failOver("data", "", false); err == nil || !strings.Contains(err.Error(), "--force") {
				w.t.Fatalf("a failover without --force: %v", err)
			}
			w.must(w.failOver("data", "", true))
			w.runs("db", "n2")
		}
		all["the home node could not report the transfer, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.saves("data", time.Hour, "")
			w.failJobs(api.JobSend, true)
			restore(w)
			w.await("the transfer has ended", func() bool { return w.volume("data").Copies[0].Problem != "" })
			w.lose("n1")
			w.crash("n1")
			w.takesAtMost(10*time.Second, func() {
				w.await("the replica may be promoted", func() bool { return !w.volume("data").Copies[0].Superseded })
			})
			w.runs("db", "n2")
		}
		all["the replica has got the restored data, "+label] = func(w *world) {
			w.withReplicaOnN2(label)
			w.saves("data", time.Hour, "")
			restore(w)
			w.takesAtMost(30*time.Second, func() {
				w.await("the replica counts again", func() bool { return health.UsableCopies(w.statusOf("data")) == 2 })
			})
			w.lose("n1")
			w.crash("n1")
			w.runs("db", "n2")
		}
	}
	all.run(t)
}
