package session

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// wholeEndpoint builds a service's endpoint from scratch, as a reference for the incremental code.
func wholeEndpoint(s *api.Service, v *store.View) *api.Endpoint {
	e := &api.Endpoint{ServiceID: s.ID, ServiceName: s.Spec.Name, Stack: s.Spec.Labels[api.StackLabel]}
	e.ProxyProtocol, e.Prefer = s.Settings().ProxyProtocol, s.Spec.Labels[api.PreferLabel]
	for _, p := range s.Endpoint.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			continue
		}
		e.Ports = append(e.Ports, api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)})
	}
	for _, vip := range s.Endpoint.VirtualIPs {
		if p, err := netip.ParsePrefix(vip.Addr); err == nil {
			e.VIPs = append(e.VIPs, api.VIP{NetworkID: vip.NetworkID, Addr: p.Addr()})
		}
	}
	e.Names = names(s, v)
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if serves(t) {
			b := api.Backend{TaskID: t.ID, NodeID: t.NodeID, Slot: t.Slot, Networks: t.Networks, Hosts: hosts(t, v), Stay: v.Stays(t)}
			b.Ports, _ = ownPorts(t, v)
			if n, ok := v.Nodes.Get(t.NodeID); ok {
				b.Zone = n.Label(e.Prefer)
			}
			e.Backends = append(e.Backends, b)
		}
	}
	slices.SortFunc(e.Backends, func(a, b api.Backend) int { return strings.Compare(a.TaskID, b.TaskID) })
	return e
}

// needed reports whether a node with the given networks needs a service's endpoint.
func needed(e *api.Endpoint, networks map[string]*api.Network) bool {
	var on []string
	for _, vip := range e.VIPs {
		on = append(on, vip.NetworkID)
	}
	for _, n := range e.Names {
		on = append(on, n.NetworkID)
	}
	for _, b := range e.Backends {
		for _, at := range b.Networks {
			on = append(on, at.NetworkID)
		}
	}
	return len(e.Ports) > 0 || slices.ContainsFunc(on, func(id string) bool { return networks[id] != nil })
}

// wholeState builds the complete state that a node needs from scratch, as a reference for the incremental code.
func wholeState(v *store.View, nodeID string, now tables, restricted map[string]bool) *api.NodeState {
	s := ownState(v, nodeID, now)
	s.Endpoints, s.Remotes, s.Peers = map[string]*api.Endpoint{}, map[string]*api.Remote{}, map[string]api.Peer{}
	for svc := range v.Services.All() {
		if e := wholeEndpoint(svc, v); needed(e, s.Networks) {
			s.Endpoints[svc.ID] = e
		}
	}
	for id := range s.Networks {
		for t := range v.Tasks.By(store.ByNetwork, id) {
			if t.NodeID != nodeID && mayHaveTraffic(t) {
				s.Remotes[t.ID] = &api.Remote{TaskID: t.ID, NodeID: t.NodeID, Networks: t.Networks, Service: identity(t, v, restricted)}
			}
		}
		for g := range v.ContainerAttachments.By(store.ByNetwork, id) {
			if g.Addr.IsValid() {
				s.Remotes[g.ID] = &api.Remote{TaskID: g.ID, NodeID: g.NodeID, Names: g.Names, Networks: []api.Attachment{{NetworkID: id, Addr: g.Addr}}}
			}
		}
	}
	for n := range v.Nodes.All() {
		if n.ID == nodeID {
			continue
		}
		p := api.Peer{NodeID: n.ID, Hostname: n.Description.Hostname, Addr: n.Addr, Manager: n.Role == swarm.NodeRoleManager, Down: n.Status.State == swarm.NodeStateDown}
		p.DataPath, _ = netip.ParseAddr(n.DataPath) // A node that has not reported its data path address yet has no tunnel.
		p.WireGuard, p.Networkless = n.WireGuard, n.Networkless != ""
		s.Peers[n.ID] = p
	}
	return s
}

// drawChange makes one random change to a small cluster. The affected object may or may not exist already.
func drawChange(t *rapid.T, tx *store.Tx) error {
	pick := func(what string, of ...string) string { return rapid.SampledFrom(of).Draw(t, what) }
	network := func() string { return pick("network", "net1", "net2", "net3") }
	attached := func(id string) api.Attachment {
		return api.Attachment{NetworkID: id, Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, id[3], byte(rapid.IntRange(1, 9).Draw(t, "address"))}), 24)}
	}
	allowFrom := func() map[string]string {
		if rapid.IntRange(0, 3).Draw(t, "restricted") > 0 {
			return nil
		}
		return map[string]string{api.AllowFromLabel: pick("allow from", "web", "none")}
	}
	var o api.Object
	switch kind := rapid.IntRange(0, 14).Draw(t, "kind"); kind {
	case 0:
		n := &api.Node{Meta: api.Meta{ID: pick("node", "n1", "n2", "n3")}, Addr: pick("addr", "192.0.2.1:1", "192.0.2.2:1")}
		n.Description.Hostname = pick("hostname", "h1", "h2")
		n.Status.State = swarm.NodeState(pick("state", "ready", "down"))
		n.Spec.Labels = map[string]string{"zone": pick("zone", "", "east", "west"), api.StayLabel: pick("node stays", "false", "true")}
		n.Description.Engine.Labels = map[string]string{"zone": pick("engine's zone", "north", "south")}
		o = n
	case 1:
		n := &api.Network{Meta: api.Meta{ID: network()}}
		n.Spec.Name, n.Spec.Attachable, n.Spec.Ingress = n.ID, rapid.Bool().Draw(t, "attachable"), n.ID == "net3"
		n.Spec.Labels = allowFrom()
		o = n
	case 2, 3:
		s := &api.Service{Meta: api.Meta{ID: pick("service", "s1", "s2")}, RegistryAuth: secret.New(pick("auth", "", "x"))}
		s.Spec.Name, s.Spec.Labels = s.ID, allowFrom()
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: pick("image", "a.example/x", "b.example/x")}
		if rapid.Bool().Draw(t, "has logins") { // Services stored by earlier releases have no credentials per registry.
			s.Previous = &swarm.ServiceSpec{}
			s.Previous.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "a.example/x"}
			s.SetRegistryAuths(map[string]secret.Value{"a.example": secret.New(pick("login", "", "y")), "b.example": secret.New("z")})
		}
		if s.Spec.Labels == nil {
			s.Spec.Labels = map[string]string{}
		}
		if label := pick("prefers", "", "node.labels.zone", "engine.labels.zone"); label != "" {
			s.Spec.Labels[api.PreferLabel] = label
		}
		if value := pick("stays", "", "true", "false"); value != "" {
			s.Spec.Labels[api.StayLabel] = value
		}
		if rapid.Bool().Draw(t, "publishes") {
			s.Endpoint.Ports = []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: 8080}}
		}
		if rapid.Bool().Draw(t, "has a VIP") {
			s.Endpoint.VirtualIPs = []swarm.EndpointVirtualIP{{NetworkID: network(), Addr: "10.0.9.9/24"}}
		}
		if rapid.Bool().Draw(t, "has a name") {
			s.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: network(), Aliases: []string{"www"}}}
		}
		o = s
	case 4:
		o = &api.ContainerAttachment{Meta: api.Meta{ID: pick("attachment", "a1", "a2")}, NodeID: pick("node", "n1", "n2"), NetworkID: network(), Addr: attached("net1").Addr}
	default:
		old, id := taskNumber(tx, rapid.IntRange(1, 16).Draw(t, "task"))
		if old == nil {
			task := &api.Task{Meta: api.Meta{ID: id}, ServiceID: pick("service", "s1", "s2"), Revision: pick("revision", "r1", "r2"), NodeID: pick("node", "", "n1", "n2", "n3"), DesiredState: swarm.TaskStateRunning}
			task.Slot = rapid.IntRange(0, 16).Draw(t, "slot")
			task.Status.State = swarm.TaskStateAssigned
			for _, n := range []string{"net1", "net2", "net3"} {
				if rapid.IntRange(0, 5).Draw(t, n) < map[bool]int{true: 5, false: 1}[n == "net3"] {
					task.Networks = append(task.Networks, attached(n))
				}
			}
			return tx.Put(task)
		}
		task := api.Clone(old)
		if task.NodeID == "" {
			task.NodeID = pick("node", "n1", "n2", "n3")
		}
		if !api.Terminal(old.Status.State) {
			task.Status.State = swarm.TaskState(pick("state", "running", "running", "running", "running", "failed"))
		}
		task.DesiredState = swarm.TaskState(pick("desired", "running", "running", "running", "running", "shutdown"))
		task.Unhealthy = rapid.IntRange(0, 5).Draw(t, "unhealthy") == 0
		o = task
	}
	// Never delete net3, because tasks stay attached to it for their whole lifetime.
	if o.GetMeta().ID != "net3" && rapid.IntRange(0, 6).Draw(t, "delete") == 0 {
		if err := tx.Delete(o.Kind(), o.GetMeta().ID); err == nil {
			return nil
		}
	}
	return tx.Put(o)
}

// taskNumber returns the task with the number n or, if there is no such task, a fresh ID for it. Task IDs are
// never reused, because nodes rely on a task ID always belonging to the same service.
func taskNumber(tx *store.Tx, n int) (*api.Task, string) {
	prefix := fmt.Sprintf("t%d.", n)
	for t := range tx.Tasks.All() {
		if strings.HasPrefix(t.ID, prefix) {
			return t, t.ID
		}
	}
	return nil, fmt.Sprint(prefix, tx.Index)
}

// inSubsets reduces the expected state to what a node really has, because a node may know only a subset of
// the tasks behind published ports. The test fails if the node is missing something that it needs. The
// argument last is the node's previous state, or nil after a reconnect. The argument paused lists the tasks
// that stopped serving at some point since that state.
func inSubsets(t *rapid.T, v *store.View, want, got, last *api.NodeState, read time.Time, before, now *reader, restricted, paused map[string]bool) {
	near := func(s *api.NodeState, on []api.Attachment) bool {
		return s != nil && slices.ContainsFunc(on, func(at api.Attachment) bool {
			n := s.Networks[at.NetworkID]
			return n != nil && !n.Spec.Ingress
		})
	}
	on := func(e *api.Endpoint) (all []api.Attachment) {
		for _, vip := range e.VIPs {
			all = append(all, api.Attachment{NetworkID: vip.NetworkID})
		}
		for _, n := range e.Names {
			all = append(all, api.Attachment{NetworkID: n.NetworkID})
		}
		for _, b := range e.Backends {
			all = append(all, b.Networks...)
		}
		return all
	}
	for id, e := range want.Endpoints {
		if near(want, on(e)) || now.reachable(id) {
			continue
		}
		svc, _ := v.Services.Get(id)
		same := last != nil && svc.CreatedAt.Before(read) // The creation time rules out a new service that reuses the ID.
		knew := same && last.Endpoints[id] != nil && !near(last, on(last.Endpoints[id])) && !before.reachable(id)
		e.Backends = slices.DeleteFunc(e.Backends, func(b api.Backend) bool {
			switch {
			case hasBackend(got.Endpoints[id], b.TaskID):
				return false
			case b.NodeID == want.Node.ID:
				t.Fatalf("the node does not know its own backend %s", b.TaskID)
			case knew && hasBackend(last.Endpoints[id], b.TaskID) && !paused[b.TaskID]:
				t.Fatalf("the node has lost backend %s", b.TaskID)
			}
			return true
		})
	}
	by := func(s *api.NodeState, id string) *api.Endpoint { // by returns the endpoint that has the given task as a backend.
		for _, e := range s.Endpoints {
			if hasBackend(e, id) {
				return e
			}
		}
		return nil
	}
	for id, r := range want.Remotes {
		if near(want, r.Networks) {
			continue
		}
		if got.Remotes[id] != nil {
			if !restricted["net3"] {
				r.Service = got.Remotes[id].Service // The task's clients may be anywhere on the ingress network.
			}
			continue
		}
		task, _ := v.Tasks.Get(id)
		had := last != nil && by(last, id) != nil && !near(last, on(by(last, id))) && !before.reachable(by(last, id).ServiceID)
		if by(got, id) != nil || had && task.Status.State == swarm.TaskStateRunning {
			t.Fatalf("the node has no route to %s, which it sends clients to, or has", id)
		}
		delete(want.Remotes, id)
	}
}

// notePauses adds to paused the backends in a node's state that are currently not serving, such as unhealthy tasks.
func notePauses(v *store.View, state *api.NodeState, paused map[string]bool) {
	for id, e := range state.Endpoints {
		svc, ok := v.Services.Get(id)
		for _, b := range e.Backends {
			if !ok || !hasBackend(wholeEndpoint(svc, v), b.TaskID) {
				paused[b.TaskID] = true
			}
		}
	}
}

// TestJournal generates random histories of a cluster. Nodes read the leader's journal of changes at random
// times, some from the beginning and some from a later point. Each node must end up with the state that is in
// the store.
func TestJournal(t *testing.T) {
	resumed := false
	many, known := subsetNodes, knownToAll
	subsetNodes, knownToAll = 2, 2
	defer func() { subsetNodes, knownToAll = many, known }()
	revision := func(id, service string) *api.Revision {
		r := &api.Revision{Meta: api.Meta{ID: id}, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: service}}}
		r.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Image:  map[string]string{"r1": "a.example/x", "r2": "b.example/x"}[id],
			Mounts: []mount.Mount{{Type: mount.TypeImage, Source: "b.example/y"}},
		}
		return r
	}
	ingress := &api.Network{Meta: api.Meta{ID: "net3"}}
	ingress.Spec.Name, ingress.Spec.Ingress = "net3", true
	rapid.Check(t, func(t *rapid.T) {
		s := store.New()
		if err := s.Update(context.Background(), func(tx *store.Tx) error {
			return errors.Join(tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}, DataPathPort: 4789}), tx.Put(revision("r1", "web")), tx.Put(revision("r2", "db")), tx.Put(ingress))
		}); err != nil {
			t.Fatal(err)
		}
		feed := s.Watch(api.KindCluster, api.KindNode, api.KindService, api.KindRevision, api.KindTask, api.KindNetwork, api.KindContainerAttachment)
		server := &Server{cfg: ServerConfig{Store: s, Hosts: allThere{}}}
		type session struct {
			conn
			sent   subscription
			has    *assembly
			last   *api.NodeState
			read   time.Time       // The time when the node last read the journal.
			paused map[string]bool // The backends in the node's last state that have stopped serving at some point since.
		}
		sessions := map[string]*session{}
		left := map[string]*assembly{} // left holds the state of nodes that have lost their session with the leader.
		restore := packFrom
		packFrom = rapid.SampledFrom([]int{0, 300, restore}).Draw(t, "pack from")
		defer func() { packFrom = restore }()
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			for range rapid.SampledFrom([]int{0, 1, 2, 3, 20}).Draw(t, "changes") {
				// A change that the store rejects has no effect, so ignore the error.
				_ = s.Update(context.Background(), func(tx *store.Tx) error { return drawChange(t, tx) })
			}
			server.sessions = map[string]*conn{}
			for id, r := range sessions {
				server.sessions[id] = &r.conn
			}
			server.refresh(feed.TakeView())
			for _, r := range sessions {
				notePauses(s.View(), r.last, r.paused)
			}
			id := rapid.SampledFrom([]string{"n1", "n2", "n3"}).Draw(t, "reads")
			if _, ok := s.View().Nodes.Get(id); !ok {
				delete(sessions, id) // The node was removed, so its session ends.
				continue
			}
			r := sessions[id]
			before := left[id]
			delete(left, id)
			if r != nil && rapid.IntRange(0, 4).Draw(t, "connects again") == 0 {
				if before, r = r.has, nil; rapid.Bool().Draw(t, "to another leader") {
					for id, other := range sessions {
						left[id] = other.has
					}
					clear(sessions)
					server = &Server{cfg: server.cfg}
					server.refresh(s.View(), nil, true)
				}
			}
			if r == nil {
				r = &session{sent: subscription{nodeID: id, packs: &server.packs, has: before.digest()}, has: newAssembly(welcome{ClusterID: "c", DataPathPort: 4789})}
				r.conn = conn{server: server, nodeID: id}
				r.own.add(ownChange{all: true})
				sessions[id] = r
			}
			if rapid.IntRange(0, 5).Draw(t, "clients come") == 0 {
				r.setClients(rapid.SampledFrom([][]string{{"s1"}, {"s2"}, {"s1", "s2"}, {AnyService}, {}}).Draw(t, "for"))
			}
			reads := r.sent.reader
			frames, shared, _, _, err := r.compile(&r.sent)
			if err != nil {
				t.Fatal(err)
			}
			lines := bytes.Join(append(shared, encode(frames...)), nil)
			for line := range bytes.Lines(lines) {
				var f leaderFrame
				if err := json.Unmarshal(line, &f); err != nil {
					t.Fatal(err)
				}
				if f.Resume {
					resumed = true
					r.has.resume(before)
				} else if f.Packed == nil {
					r.has.add(&f)
				} else if err := unpack(f.Packed, r.has.add); err != nil {
					t.Fatal(err)
				}
			}
			got, err := r.has.state(s.View().Index)
			if err != nil {
				t.Fatal(err)
			}
			want := wholeState(s.View(), id, server.tables, server.journal.shared.restricted)
			want.CertificateVersion = api.CertificatesPending
			for id, a := range want.Tasks {
				if a.AllowFrom == nil && got.Tasks[id] != nil {
					a.AllowFrom = got.Tasks[id].AllowFrom // see TestRestrictionsStay
				}
			}
			inSubsets(t, s.View(), want, got, r.last, r.read, reads, r.sent.reader, server.journal.shared.restricted, r.paused)
			r.last, r.read, r.paused = got, time.Now(), map[string]bool{}
			if d := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{}), cmpopts.IgnoreFields(api.Task{}, "Status", "Unhealthy", "Meta.Version", "Meta.UpdatedAt", "Meta.CreatedAt")); d != "" {
				t.Fatalf("%s (-store +node)\n%s", id, d)
			}
		}
	})
	if !resumed {
		t.Error("every node that connected again got its whole state again")
	}
}

// hasBackend reports whether a task is a backend of an endpoint, which may be nil.
func hasBackend(e *api.Endpoint, taskID string) bool {
	return e != nil && slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.TaskID == taskID })
}
