package volumes_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

var emptyDirectory = api.VolumeFacts{Exists: true, Digest: "empty"}

func withContent(digest string) api.VolumeFacts {
	return api.VolumeFacts{Exists: true, HasData: true, Digest: digest}
}

// watchPath simulates api.JobWatchPath.
func (w *world) watchPath(ctx context.Context, nodeID string, job api.VolumeJob) error {
	for notify.Sleep(ctx, 100*time.Millisecond) {
		var connected, changed bool
		w.locked(func() {
			connected = w.nodes[nodeID].connected()
			changed = w.nodes[nodeID].facts(job.Volumes[0].HostPath).Digest != job.Version
		})
		if !connected {
			return errLost
		}
		if changed {
			return nil
		}
	}
	return ctx.Err()
}

// deployUnwritten runs the service db on n2. Of the other nodes, only n3 has the same content in shopPath.
func (w *world) deployUnwritten(content api.VolumeFacts, options ...option) {
	w.setPath(shopPath, content, "n2", "n3")
	w.deploy("db", "n2", append(options, binds(shopPath))...)
	w.rest()
}

// deployReplicated adds a volume with a replica on n3 to deployUnwritten.
func (w *world) deployReplicated() {
	w.deployUnwritten(withContent("config"), mounts("shop_data", "shoal.copies=2", acceptsLoss), constrained("node.hostname!=n1"))
	w.copied("shop_data", "n3")
}

func TestUnwrittenPathLetsItsServiceGo(t *testing.T) {
	scenarios{
		"a configuration file": func(w *world) {
			w.deployUnwritten(withContent("config"))
			w.lose("n2")
			time.Sleep(time.Minute)
			w.reconnect("n2")
			w.rest()
			w.runs("db", "n3")
		},
		"and the node returns without its disk": func(w *world) {
			w.deployUnwritten(withContent("config"))
			w.lose("n2")
			time.Sleep(time.Minute)
			w.setPath(shopPath, api.VolumeFacts{HasData: true, Lost: "the disk at /srv is not mounted"}, "n2")
			w.reconnect("n2")
			time.Sleep(time.Minute)
			w.runs("db", "n3")
		},
		"from a drained node": func(w *world) {
			w.deployUnwritten(withContent("config"))
			w.leaves("db", "n2")
			w.runs("db", "n3")
		},
		"with its volume, after an edit on all nodes": func(w *world) {
			w.deployReplicated()
			w.setPath(shopPath, withContent("edited"), "n2", "n3")
			w.rest()
			w.lose("n2")
			time.Sleep(api.DefaultFailover + time.Minute)
			w.reconnect("n2")
			w.runs("db", "n3")
		},
		"in a move": func(w *world) {
			w.deployReplicated()
			w.must(w.move("shop_data", "n3"))
			w.runs("db", "n3")
		},
		"after an upgrade": func(w *world) {
			w.setPath(shopPath, withContent("config"), "n1", "n2", "n3")
			w.assignHomes(false)
			w.deploy("app", "n1", binds(shopPath), beforeHostHomes)
			w.deploy("worker", "n2", binds(shopPath), beforeHostHomes)
			w.beginHostHomes()
			w.rest()
			w.leaves("worker", "n2")
		},
	}.run(t)
}

func TestFirstWriteHoldsTheService(t *testing.T) {
	holds := func(contents ...api.VolumeFacts) func(*world) {
		return func(w *world) {
			w.deployUnwritten(withContent("config"))
			for _, content := range contents {
				w.setPath(shopPath, content, "n2")
				time.Sleep(200 * time.Millisecond)
			}
			w.lose("n2")
			time.Sleep(time.Hour)
			w.shows(shopPathName, "down")
		}
	}
	writeWhileCutOff := func(w *world) {
		w.lose("n2")
		w.setPath(shopPath, withContent("rows"), "n2")
		time.Sleep(api.DefaultFailover + time.Minute)
		w.reconnect("n2")
		time.Sleep(time.Minute)
	}
	scenarios{
		"just before an outage":  holds(withContent("rows")),
		"although it is deleted": holds(withContent("rows"), emptyDirectory),
		"that is still to come in an empty directory": func(w *world) {
			w.deployUnwritten(emptyDirectory)
			w.lose("n2")
			time.Sleep(time.Hour)
			w.shows(shopPathName, "down")
		},
		"during an outage": func(w *world) {
			w.deployUnwritten(withContent("config"))
			writeWhileCutOff(w)
			w.runs("db", "n2")
			w.rest()
		},
		"or is reported after a failover": func(w *world) {
			w.deployReplicated()
			writeWhileCutOff(w)
			if warnings := strings.Join(w.status(shopPathName).Warnings, "\n"); !strings.Contains(warnings, "has changed on node n2") {
				w.t.Errorf("warnings: %q", warnings)
			}
		},
		"on the node of the volume replica": func(w *world) {
			w.deployReplicated()
			w.setPath(shopPath, withContent("other"), "n3")
			w.lose("n2")
			time.Sleep(time.Hour)
			w.shows("shop_data", "down", "no automatic failover", shopPath)
		},
	}.run(t)
}

// warns waits until a warning about a volume contains a text.
func (w *world) warns(name, text string) {
	w.t.Helper()
	w.await(name+" has the warning: "+text, func() bool { return strings.Contains(strings.Join(w.status(name).Warnings, "\n"), text) })
}

func TestReturnToWrittenPath(t *testing.T) {
	leaveRowsOnN2 := func(w *world) {
		w.deployUnwritten(withContent("config"))
		w.lose("n2")
		w.setPath(shopPath, withContent("rows"), "n2")
		time.Sleep(time.Minute)
	}
	scenarios{
		"not from newer files that were copied to a third node": func(w *world) {
			leaveRowsOnN2(w)
			w.setPath(shopPath, withContent("newer rows"), "n1", "n3")
			time.Sleep(time.Minute)
			w.reconnect("n2")
			w.warns(shopPathName, "has changed on node n2")
			w.rest()
			w.runs("db", "n3")
		},
		"reports what the task writes when it stops": func(w *world) {
			leaveRowsOnN2(w)
			w.reconnect("n2")
			for deadline := time.Now().Add(time.Minute); w.volume(shopPathName).Home != "n2" && time.Now().Before(deadline); {
				time.Sleep(time.Millisecond)
			}
			w.setPath(shopPath, withContent("dump"), "n3")
			w.warns(shopPathName, "has changed on node n3")
			w.rest()
			w.runs("db", "n2")
		},
	}.run(t)
}

func TestUnwrittenPathOnNodeOfVolumeReplica(t *testing.T) {
	scenarios{
		"other content causes a warning before the outage": func(w *world) {
			w.setPath(shopPath, withContent("config"), "n1")
			w.deployReplicated()
			w.setPath(shopPath, withContent("other"), "n3")
			w.warns("shop_data", "no automatic failover")
			w.rest()
		},
		"the path does not go to a third node while the volume arrives": func(w *world) {
			w.setPath(shopPath, withContent("config"), "n1")
			w.deployReplicated()
			w.change("db", func(s *swarm.ServiceSpec) { s.TaskTemplate.Placement = nil })
			w.rest()
			w.lose("n2")
			time.Sleep(time.Minute)
			w.availability("n3", swarm.NodeAvailabilityPause) // The task stays unassigned, as with a slow scheduler.
			w.must(w.failOver("shop_data", "n3", true))
			time.Sleep(5 * time.Second)
			w.availability("n3", swarm.NodeAvailabilityActive)
			w.runs("db", "n3")
		},
		"a slow disk only delays the failover": func(w *world) {
			w.deployReplicated()
			w.lose("n2")
			w.setPath(shopPath, withFiles, "n3")
			time.Sleep(api.DefaultFailover + time.Minute)
			w.setPath(shopPath, withContent("config"), "n3")
			w.runs("db", "n3")
		},
	}.run(t)
}
