package session

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// largeService returns a service with a published port, and its running tasks.
func largeService(tasks, nodes int) (all []api.Object) {
	s := &api.Service{Meta: api.Meta{ID: "web"}}
	s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(tasks))}
	s.Endpoint.Ports = []swarm.PortConfig{{Protocol: swarm.PortConfigProtocolTCP, TargetPort: 80, PublishedPort: 8080}}
	all = append(all, s)
	for i := range tasks {
		t := serving(fmt.Sprint("task", i), nodeName(i%nodes))
		t.ServiceID, t.Slot = s.ID, i+1
		t.Networks = []api.Attachment{{NetworkID: "ingress", Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 16)}}
		all = append(all, t)
	}
	return all
}

func nodeName(i int) string { return fmt.Sprint("node", i) }

// largeRig returns a journal test rig for a cluster with a large service.
func largeRig(t *testing.T, tasks, nodes int) *journalRig {
	r := newJournalRig(t)
	ingress := &api.Network{Meta: api.Meta{ID: "ingress"}}
	ingress.Spec.Name, ingress.Spec.Ingress = "ingress", true
	first := []api.Object{ingress}
	for i := range nodes {
		first = append(first, &api.Node{Meta: api.Meta{ID: nodeName(i)}})
	}
	r.put(first...)
	for several := range slices.Chunk(largeService(tasks, nodes), 500) {
		r.put(several...)
	}
	return r
}

// node returns a node's connection, and a function that reads the journal as that node would and returns the
// node's state.
func (r *journalRig) node(id string) (c *conn, read func() *api.NodeState) {
	c = newConn(r.server, r.t.Context(), id)
	sent, has := subscription{nodeID: id, packs: &r.server.packs}, newAssembly(welcome{})
	return c, func() *api.NodeState {
		r.t.Helper()
		frames, shared, _, _, err := c.compile(&sent)
		if err != nil {
			r.t.Fatal(err)
		}
		for line := range bytes.Lines(bytes.Join(append(shared, encode(frames...)), nil)) {
			var f leaderFrame
			if err := json.Unmarshal(line, &f); err != nil {
				r.t.Fatal(err)
			}
			if f.Packed == nil {
				has.add(&f)
			} else if err := unpack(f.Packed, has.add); err != nil {
				r.t.Fatal(err)
			}
		}
		s, err := has.state(1)
		if err != nil {
			r.t.Fatal(err)
		}
		return s
	}
}

// TestLoadIsEven checks that all tasks of a large service get the same number of connections, whichever nodes
// the clients connect through. Nodes without clients know only a subset of the tasks.
func TestLoadIsEven(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a cluster of 10,000 tasks")
	}
	const tasks, nodes = 10_000, 200
	r := largeRig(t, tasks, nodes)
	for i := range 5 {
		id := nodeName(i * 7)
		_, read := r.node(id)
		s := read()
		known := len(s.Endpoints["web"].Backends)
		if known < knownToAll || known > 3*knownToAll {
			t.Errorf("%s knows %d tasks without clients", id, known)
		}
		if len(s.Remotes) > known {
			t.Errorf("%s has %d routes", id, len(s.Remotes))
		}
	}
	for _, entries := range []int{1, 3, 40} { // the number of nodes that clients connect through, with uneven load
		load := map[string]float64{}
		for i := range entries {
			c, read := r.node(nodeName(i * 3))
			before := read()
			c.setClients([]string{"web"})
			s := read()
			for _, b := range before.Endpoints["web"].Backends {
				if !hasBackend(s.Endpoints["web"], b.TaskID) {
					t.Fatalf("the first clients were sent to %s, which the node has forgotten", b.TaskID)
				}
			}
			for _, b := range s.Endpoints["web"].Backends {
				load[b.TaskID] += float64(1+i%4) / float64(len(s.Endpoints["web"].Backends))
			}
		}
		least, most := 1e9, 0.0
		for i := range tasks {
			l := load[fmt.Sprint("task", i)]
			least, most = min(least, l), max(most, l)
		}
		if most > 1.2*least {
			t.Errorf("clients of %d nodes: a task gets %g, another %g", entries, least, most)
		}
	}
}

// TestFewerTasks checks that nodes learn about all remaining tasks when a large service is scaled down.
func TestFewerTasks(t *testing.T) {
	const tasks, nodes = 3000, 2 * ManyNodes
	r := largeRig(t, tasks, nodes)
	_, read := r.node("node1")
	read()
	for left := tasks; left > 60; left /= 2 {
		stopped := largeService(left/2, nodes)[:1]
		for i := range left - left/2 { // stop the tasks in the first slots, which all nodes know
			was, _ := r.store.View().Tasks.Get(fmt.Sprint("task", tasks-left+i))
			task := api.Clone(was)
			task.DesiredState = swarm.TaskStateShutdown
			stopped = append(stopped, task)
		}
		for several := range slices.Chunk(stopped, 500) {
			r.put(several...)
		}
		s := read()
		if known, want := len(s.Endpoints["web"].Backends), min(left/2, knownToAll/4); known < want {
			t.Errorf("of %d tasks, the node knows %d", left/2, known)
		}
	}
}

// TestSmallClusters checks that in a small cluster every node knows all tasks.
func TestSmallClusters(t *testing.T) {
	r := largeRig(t, 1000, 20)
	_, read := r.node("node1")
	if known := len(read().Endpoints["web"].Backends); known != 1000 {
		t.Errorf("%d", known)
	}
}

// TestLeaderChangesWhileAllStop checks that nodes keep their routes to the tasks that they have sent clients
// to, even if a new leader has never seen these tasks serve and no other task is left.
func TestLeaderChangesWhileAllStop(t *testing.T) {
	const tasks, nodes = 1000, 2 * ManyNodes
	r := largeRig(t, tasks, nodes)
	for several := range slices.Chunk(largeService(tasks, nodes)[1:], 500) {
		for _, o := range several {
			o.(*api.Task).DesiredState = swarm.TaskStateShutdown
		}
		r.put(several...)
	}
	routes := func(clients ...string) map[string]*api.Remote {
		c, read := r.node("node1")
		c.setClients(clients)
		return read().Remotes
	}
	some, all := routes(), routes("web")
	r.server = NewServer(r.server.cfg)
	r.server.refresh(r.store.View(), nil, true)
	if now := routes(); len(now) != len(some) {
		t.Errorf("without clients: %d routes, %d before", len(now), len(some))
	}
	if now := routes("web"); len(now) != len(all) {
		t.Errorf("with clients: %d routes, %d before", len(now), len(all))
	}
}
