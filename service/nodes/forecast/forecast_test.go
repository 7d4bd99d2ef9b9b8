package forecast_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/forecast"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// The tests of package volumes and the simulation compare forecasts for data with real failovers.

type world struct{ *controltest.World }

// newWorld returns a cluster of the nodes h1, h2 and so on, each with 1 GiB of memory. The first ones are managers.
func newWorld(t testing.TB, nodes, managers int) world {
	w := world{controltest.New(t)}
	for i := range nodes {
		n := &api.Node{Meta: api.Meta{ID: fmt.Sprint("node", i+1)}, Features: api.Features()}
		if first, exists := w.View().Nodes.Get(n.ID); exists {
			n.Meta = first.Meta
		}
		n.Role = swarm.NodeRoleWorker
		if i < managers {
			n.Role = swarm.NodeRoleManager
		}
		n.Description = swarm.NodeDescription{Hostname: fmt.Sprint("h", i+1), Resources: swarm.Resources{MemoryBytes: 1 << 30}}
		n.Status.State, n.Spec.Availability = swarm.NodeStateReady, swarm.NodeAvailabilityActive
		w.Put(n)
	}
	return w
}

// run creates the service STACK_NAME, with a running task on each of the numbered nodes.
func (w world) run(name string, nodes []int, changes ...func(*swarm.ServiceSpec)) *api.Service {
	spec := controltest.Spec(name)
	stack, _, _ := strings.Cut(name, "_")
	spec.Labels = map[string]string{api.StackLabel: stack}
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(len(nodes)))}
	for _, change := range changes {
		change(&spec)
	}
	s := w.Create(spec)
	for i, node := range nodes {
		w.Put(&api.Task{
			Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, Slot: i + 1, NodeID: fmt.Sprint("node", node),
			DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}, Leased: api.HasExclusiveLabel(&spec),
		})
	}
	return s
}

// release stores a release of the stack shop.
func (w world) release(services ...releases.Service) {
	stored, chunks, err := releases.New("shop", api.Release{Number: 1, Result: api.ReleaseSucceeded}, &releases.State{Services: services})
	if err != nil {
		w.T.Fatal(err)
	}
	for _, chunk := range chunks {
		w.Put(chunk)
	}
	w.Put(stored)
}

func (w world) predict(c *control.Control, stack string, limit time.Duration) []endpoint.Forecast {
	w.T.Helper()
	all, err := forecast.Predict(w.T.Context(), c, stack, limit)
	if err != nil {
		w.T.Fatal(err)
	}
	return all
}

func on(nodes ...int) []int { return nodes }

func with(label string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Labels[label] = "true" }
}

func fillsNode(s *swarm.ServiceSpec) {
	s.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &swarm.Resources{MemoryBytes: 700 << 20}}
}

// withoutManager is a control.Members in which one manager does not answer.
type withoutManager string

func (withoutManager) Leader() string             { return "node1" }
func (withoutManager) Applied() uint64            { return 0 }
func (m withoutManager) Reachable(id string) bool { return id != string(m) }

func TestPredict(t *testing.T) {
	for name, c := range map[string]struct {
		nodes, managers int
		setUp           func(world)
		text, advice    string
	}{
		"spread replicas": {3, 3, func(w world) { w.run("shop_web", on(1, 2)) }, "ok: if h1 dies, no service would go down", ""},
		"one replica": {
			3, 3, func(w world) {
				w.run("shop_web", on(1, 2))
				w.run("shop_api", on(3))
			},
			"ok: if h3 dies, shop_api would be down for about 2 s", "run two replicas of shop_api",
		},
		"services that depend on it": {
			3, 3, func(w world) {
				w.run("shop_db", on(3))
				for _, name := range []string{"shop_api", "shop_docs", "shop_web"} {
					w.run(name, on(1, 2))
				}
				w.release(
					releases.Service{Name: "shop_api", After: []api.Dependency{{Service: "shop_db"}}},
					releases.Service{Name: "shop_web", After: []api.Dependency{{Service: "shop_api"}}},
				)
			},
			"ok: if h3 dies, shop_db would be down for about 2 s; shop_api and shop_web would be without a dependency", "shop_db",
		},
		"outages on two nodes": {
			3, 3, func(w world) {
				w.run("shop_web", on(1, 2))
				w.run("shop_api", on(2))
				w.run("shop_cron", on(3), with(api.ExclusiveLabel))
			},
			"ok: if h3 dies, shop_cron would be down for about 17 s; if h2 dies, shop_api would be down for about 2 s", "",
		},
		"outages on many nodes": {
			5, 3, func(w world) {
				for i := range 5 {
					w.run(fmt.Sprint("shop_", i+1), on(i+1))
				}
			},
			"ok: if h1 dies, shop_1 would be down for about 2 s; if h2 dies, shop_2 would be down for about 2 s; " +
				"if h3 dies, shop_3 would be down for about 2 s; other nodes whose loss causes an outage or data loss: h4, h5",
			"two replicas of shop_1",
		},
		"replicas on one node": {
			3, 3, func(w world) { w.run("shop_web", on(2, 2)) },
			"ok: if h2 dies, shop_web would be down for about 2 s", "shoal rebalance shop_web",
		},
		"a lease": {
			3, 3, func(w world) { w.run("shop_cron", on(2), with(api.ExclusiveLabel)) },
			"ok: if h2 dies, shop_cron would be down for about 17 s", "",
		},
		"data without a home node": {
			3, 3, func(w world) {
				w.run("shop_db", on(2), func(s *swarm.ServiceSpec) {
					s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/etc/db", Target: "/data"}}
				})
			},
			"warn: if h2 dies, shop_db would be down for about 2 s; bind mount /etc/db would lose all data that is not in a backup",
			"in a named volume",
		},
		"data on two nodes": {
			3, 3, func(w world) {
				for i, name := range []string{"db", "files"} {
					w.run("shop_"+name, on(i+1), func(s *swarm.ServiceSpec) {
						s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/etc/" + name, Target: "/data"}}
					})
				}
			},
			"warn: if h1 dies, shop_db would be down for about 2 s; bind mount /etc/db would lose all data that is not in a backup; " +
				"if h2 dies, shop_files would be down for about 2 s; bind mount /etc/files would lose all data that is not in a backup",
			"in a named volume",
		},
		"no room": {
			3, 3, func(w world) { w.run("shop_web", on(1, 2, 3), fillsNode) },
			"warn: if h1 dies, no service would go down; 1 replica would not be replaced", "insufficient",
		},
		"a constraint": {
			3, 3, func(w world) {
				w.run("shop_web", on(2), func(s *swarm.ServiceSpec) {
					s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==h2"}}
				})
			},
			"warn: if h2 dies, shop_web would stay down", "constraint",
		},
		"a task that stays": {
			3, 3, func(w world) { w.run("shop_web", on(2), with(api.StayLabel)) },
			"warn: if h2 dies, shop_web would stay down", "remove the label shoal.stay",
		},
		"the only image": {
			3, 3, func(w world) {
				s := w.run("shop_web", on(2))
				w.SoleImageHolders = func() map[string]string { return map[string]string{s.ID: "node2"} }
			},
			"warn: if h2 dies, shop_web would stay down", "push the image of shop_web",
		},
		"one server": {
			1, 1, func(w world) { w.run("shop_web", on(1)) },
			"ok: if h1 dies, the cluster would have no leader, and shop_web would stay down", "add a second server",
		},
		"two managers": {
			2, 2, func(w world) { w.run("shop_web", on(2)) },
			"warn: if h2 dies, the cluster would have no leader, and shop_web would stay down", "a small third server",
		},
		"a lease without a leader": {
			3, 1, func(w world) { w.run("shop_cron", on(2), with(api.ExclusiveLabel)) },
			"warn: if h1 dies, the cluster would have no leader, and shop_cron would stay down; " +
				"if h2 dies, shop_cron would be down for about 17 s", "shoal node promote",
		},
		"a manager is lost already": {
			3, 3, func(w world) {
				w.run("shop_web", on(2))
				w.run("shop_api", on(4))
				w.Members = withoutManager("node3")
			},
			"warn: if h2 dies, the cluster would have no leader, and shop_web would stay down; not running now: shop_api", "Unreachable",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, c.nodes, c.managers)
			c.setUp(w)
			before := w.encodedState()
			f := w.predict(w.Control, "", time.Hour)[0]
			if got := fmt.Sprint(f.Level, ": ", f.Text); got != c.text {
				t.Errorf("got %q, want %q", got, c.text)
			}
			if !strings.Contains(f.Advice, c.advice) || c.advice == "" && f.Advice != "" {
				t.Errorf("got the advice %q, want %q", f.Advice, c.advice)
			}
			if w.encodedState() != before {
				t.Error("the forecast has changed the real state")
			}
		})
	}
}

func (w world) encodedState() string {
	var state strings.Builder
	if _, err := w.View().WriteTo(&state); err != nil {
		w.T.Fatal(err)
	}
	return state.String()
}

func TestHiddenStacksCountButAreNotNamed(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.run("shop_web", on(1), fillsNode)
	w.run("secret_web", on(2, 3), fillsNode)
	limited := w.LimitedTo("shop")
	if all := w.predict(limited, "", time.Hour); len(all) != 1 || !all[0].StaysDown || strings.Contains(fmt.Sprint(all), "secret") {
		t.Errorf("got %+v, want only shop, which stays down", all)
	}
	if all := w.predict(limited, "secret", time.Hour); len(all) != 0 {
		t.Errorf("got %+v for a hidden stack", all)
	}
}

func TestTimeLimitIsReported(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.run("shop_web", on(1))
	if f := w.predict(w.Control, "", 0)[0]; f.Node != "" || f.Unchecked != 1 || !strings.HasPrefix(f.Text, "no forecast") {
		t.Errorf("got %+v, want no forecast", f)
	}
}

// BenchmarkPredict predicts for one stack, which takes three rehearsals, in clusters with 20 tasks on each node.
func BenchmarkPredict(b *testing.B) {
	for _, nodes := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(nodes, " nodes"), func(b *testing.B) {
			w := newWorld(b, nodes, 3)
			for i := range nodes {
				var hosts []int
				for j := range 20 {
					hosts = append(hosts, (i+j)%nodes+1)
				}
				w.run(fmt.Sprint("stack", i, "_web"), hosts)
			}
			for b.Loop() {
				w.predict(w.Control, "stack0", time.Hour)
			}
		})
	}
}
