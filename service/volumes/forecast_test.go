package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/nodes/forecast"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// comesTrue requires a forecast whose text or advice has some phrases. It then loses the node, and compares the outage.
func (w *world) comesTrue(phrases ...string) {
	w.t.Helper()
	for id := range w.nodes {
		w.editNode(id, func(n *api.Node) { n.Role = swarm.NodeRoleManager })
	}
	time.Sleep(30 * time.Second)
	all, err := forecast.Predict(w.ctx, w.Control, "", time.Minute)
	w.must(err)
	f := all[0]
	for _, phrase := range phrases {
		if !strings.Contains(f.Text+"; "+f.Advice, phrase) {
			w.t.Fatalf("the forecast does not have %q: %+v", phrase, f)
		}
	}
	isBack := func() bool {
		return slices.ContainsFunc(w.runsOn(f.Down[0]), func(id string) bool { return id != f.Node })
	}
	if f.StaysDown {
		f.Downtime = 2 * time.Hour
	}
	w.lose(f.Node)
	time.Sleep(f.Downtime - 3*time.Second)
	if isBack() {
		w.t.Fatalf("the service is back too early for %+v", f)
	}
	time.Sleep(downAfter + 10*time.Second)
	if isBack() == f.StaysDown {
		w.t.Fatalf("the service is back: %t, but the forecast was %+v", isBack(), f)
	}
}

func TestForecastComesTrue(t *testing.T) {
	scenarios{
		"no volume replica": func(w *world) {
			w.deploy("db", "n2", mounts("data"))
			w.comesTrue("if n2 dies, db would stay down; volume data would lose all data", "add the label shoal.ha=true to volume data with volume-label")
		},
		"no volume replica in a stack": func(w *world) {
			w.deploy("shop_db", "n2", addLabel(api.StackLabel, "shop"), mounts("shop_data"))
			w.comesTrue("add the label shoal.ha=true to volume shop_data in the Compose file")
		},
		"shared uploads with a volume replica": func(w *world) {
			w.deploy("web", "n2", mounts("uploads", "shoal.copies=2", acceptsLoss))
			w.change("web", replicas(2))
			w.comesTrue("web would be down for about 10 min; volume uploads would lose up to 5 min of writes", "lower "+acceptsLoss)
		},
		"a volume replica with the default settings": func(w *world) {
			w.deploy("db", "n2", mounts("data", "shoal.copies=2"))
			w.comesTrue("db would stay down; volume data would lose up to 5 min of writes",
				`wait for "shoal volume failover data"`, acceptsLoss, "shoal.ha=true")
		},
		"a long failover delay": func(w *world) {
			w.deploy("db", "n2", mounts("data", "shoal.copies=2", "shoal.copies.failover=1h"))
			w.comesTrue("about 60 min", "lower shoal.copies.failover=1h")
		},
		"manual failover": func(w *world) {
			w.deploy("db", "n2", mounts("data", "shoal.copies=2", "shoal.copies.failover=manual"))
			w.comesTrue("stay down", "up to 5 min", "set the label shoal.copies.failover of volume data to a duration")
		},
		"two servers and a manager without tasks": func(w *world) {
			w.withHA(mounts("log"))
			w.availability("n3", swarm.NodeAvailabilityDrain)
			w.comesTrue("if n1 dies, db would be down for about 17 s; volume data and volume log would lose up to 2 s of writes")
		},
		"replication has been failing": func(w *world) {
			w.withHA()
			w.failJobs(api.JobSend, false)
			time.Sleep(20 * time.Minute)
			w.comesTrue("stay down", "up to 21 min", "fix the lag")
		},
		"a constraint": func(w *world) {
			w.deploy("db", "n2", mounts("data", "shoal.ha=true"), constrained("node.hostname==n2"))
			w.comesTrue("stay down", "loosen their placement constraints")
		},
		"a written host path": func(w *world) {
			w.setPath(shopPath, withFiles, "n2")
			w.deployWriter(mounts("shop_data", "shoal.ha=true"))
			w.comesTrue("stay down; host path /srv/shop would lose all data", "keep the files of /srv/shop in a named volume")
		},
		"an unwritten host path": func(w *world) {
			w.deployUnwritten(withContent("config"))
			w.comesTrue("db would be down for about 2")
		},
		"logs": func(w *world) {
			w.deployLogger()
			w.comesTrue(" s; run two replicas of web")
		},
	}.run(t)
}

func TestOutageNamesTheLostVolume(t *testing.T) {
	simulate(t, 3, func(w *world) {
		inShop := addLabel(api.StackLabel, "shop")
		w.deploy("shop_files", "n2", inShop, addLabel("shoal.http", "files.test"), mounts("shop_data"))
		w.deploy("shop_web", "n1", inShop, addLabel("shoal.http", "shop.test"))
		w.deploy("unrelated", "n1", addLabel("shoal.http", "other.test"))
		w.lose("n2")
		w.waits("shop_files", "is on node n2")
		for name, want := range map[string]string{
			"shop_files": "volume shop_data is on node n2, which is down",
			"shop_web":   "requests fail while volume shop_data of shop_files is on node n2, which is down",
			"unrelated":  "route main answers most requests with a 5xx status",
		} {
			s, _ := w.View().Services.One(store.ByName, name)
			s = api.Clone(s)
			s.RouteErrors = &api.RouteErrors{Routes: []string{"main"}, Requests: 30, Errors: 30}
			w.Put(s)
			overview, err := serviceapi.Overview(w.Control, name)
			w.must(err)
			got := overview.Services[0]
			if !strings.HasPrefix(got.Problem.Why, want) || strings.Contains(got.Cause, "shop_data") != (got.Stack != "") {
				w.t.Errorf("%s has the reason %q and the cause %q, want %q", name, got.Problem.Why, got.Cause, want)
			}
		}
	})
}
