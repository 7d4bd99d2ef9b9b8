package session

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// endpoint is how a service is reached, encoded. It is immutable: a change makes a copy
// that shares what stays, and so costs by the tasks that changed.
type endpoint struct {
	service  string
	head     []byte                    // an api.Endpoint without backends
	headTo   audience                  // who needs it for its ports, VIPs and names
	wakes    bool                      // connections wait for its first task
	replicas int                       // that the service is to have; 0 if it is not replicated
	prefer   string                    // the label whose value backends have; see api.PreferLabel
	stay     string                    // the service's api.StayLabel
	backends *btree.Map[string, *item] // by task ID
	networks map[string]int            // of the backends: how many are on each
	to       audience
	// level is the highest of the backends' levels since all nodes knew all of them.
	level uint8
}

// serves reports whether a task is a backend.
func (e *endpoint) serves(taskID string) bool {
	if e == nil {
		return false
	}
	_, ok := e.backends.Get(taskID)
	return ok
}

// send sends a section of the endpoint.
func (e *endpoint) send(r *reader, s section, send func([]byte)) {
	if !s.few {
		send(e.head)
	} else if e.level == 0 {
		return
	}
	near := e.to.near(r)
	e.backends.Scan(func(_ string, b *item) bool {
		if b.level > 0 == s.few && (near || r.knows(b)) {
			send(b.data)
		}
		return true
	})
}

// endpoints are those of all services, by service ID.
type endpoints struct {
	all *btree.Map[string, *endpoint]
	// large are the services that have had tasks which only some nodes know, since this
	// manager leads, and level is the highest level of these.
	large large
	level uint8
}

// large is a sorted list of service IDs.
type large []string

func (e endpoints) get(serviceID string) *endpoint {
	if e.all == nil {
		return nil
	}
	found, _ := e.all.Get(serviceID)
	return found
}

// backend returns what nodes know of a task as a backend; nil if it is none.
func (e endpoints) backend(t *api.Task) *item {
	of := e.get(t.ServiceID)
	if of == nil {
		return nil
	}
	i, _ := of.backends.Get(t.ID)
	return i
}

// formerBackend returns what a task would be as a backend.
func (e endpoints) formerBackend(t *api.Task, v *store.View) *item {
	of := e.get(t.ServiceID)
	if of == nil { // of a removed service
		return &item{subset: subsetOf(t, 0)}
	}
	return &item{subset: subsetOf(t, subsetLevel(t, of.size(), v.Nodes.Len()))}
}

// refresh returns the endpoints as of a view, what changed for nodes, and the tasks that
// are backends no longer. remote returns the remote of a task before.
func (e endpoints) refresh(v *store.View, dirty []store.Dirty, all bool, remote func(*api.Task) *item) (next endpoints, changes []change, left []string) {
	if all || e.all == nil {
		e, all = endpoints{all: new(btree.Map[string, *endpoint])}, true
	}
	services, tasks := e.touched(v, dirty, all)
	next = endpoints{e.all.Copy(), e.large, e.level}
	for id := range services {
		c := &endpointChange{was: e.get(id)}
		s, ok := v.Services.Get(id)
		switch {
		case !ok && c.was == nil:
			continue
		case !ok:
			next.all.Delete(id)
			left = append(left, c.was.backends.Keys()...)
		default:
			changed := tasks[id]
			if c.was == nil || c.was.prefer != s.Spec.Labels[api.PreferLabel] || c.was.stay != s.Spec.Labels[api.StayLabel] {
				for t := range v.Tasks.By(store.ByService, id) {
					changed = append(changed, t.ID)
				}
			}
			var gone []string
			c.is, c.backends, gone = c.was.update(s, v, changed, remote)
			if c.is == c.was {
				continue
			}
			left = append(left, gone...)
			next.all.Set(id, c.is)
		}
		if c.was != nil {
			c.gone = encode(leaderFrame{EndpointGone: id})
		}
		if c.is != nil {
			next.divide(id, c.is.level)
		}
		changes = append(changes, c)
	}
	return next, changes, left
}

// divide notes that only some nodes know a task of a service, if its level says so.
func (e *endpoints) divide(serviceID string, level uint8) {
	if level > 0 {
		e.large, e.level = e.large.with(serviceID), max(e.level, level)
	}
}

func (l large) with(id string) large {
	i, has := slices.BinarySearch(l, id)
	if has {
		return l
	}
	return slices.Insert(slices.Clone(l), i, id)
}

// touched returns the services whose endpoint may differ, and their tasks that changed.
func (e endpoints) touched(v *store.View, dirty []store.Dirty, all bool) (services map[string]bool, tasks map[string][]string) {
	services, tasks = map[string]bool{}, map[string][]string{}
	if all {
		for s := range v.Services.All() {
			services[s.ID] = true
		}
		return services, tasks
	}
	touch := func(t *api.Task) {
		services[t.ServiceID] = true
		tasks[t.ServiceID] = append(tasks[t.ServiceID], t.ID)
	}
	for _, d := range dirty {
		switch d.Kind {
		case api.KindService:
			services[d.ID] = true
		case api.KindTask:
			t, ok := v.Tasks.Get(d.ID)
			if ok {
				touch(t)
			}
			if old, had := d.Old.(*api.Task); had && (!ok || old.ServiceID != t.ServiceID) {
				touch(old)
			}
		case api.KindNetwork: // a service has names on those of its networks that exist
			n, ok := v.Networks.Get(d.ID)
			if old, had := d.Old.(*api.Network); had && ok && old.Spec.Name == n.Spec.Name {
				continue
			}
			for s := range v.Services.All() {
				if len(s.Spec.TaskTemplate.Networks) > 0 {
					services[s.ID] = true
				}
			}
		case api.KindNode:
			old, _ := d.Old.(*api.Node)
			n, _ := v.Nodes.Get(d.ID)
			if !sameForBackends(old, n) {
				for t := range v.Tasks.By(store.ByNode, d.ID) {
					touch(t)
				}
			}
		}
	}
	return services, tasks
}

// sameForBackends reports whether a node's backends stay the same: they have its labels, and the
// hostname of a container may contain the node's.
func sameForBackends(a, b *api.Node) bool {
	return a != nil && b != nil && a.Description.Hostname == b.Description.Hostname && a.Description.Platform == b.Description.Platform &&
		maps.Equal(a.Spec.Labels, b.Spec.Labels) && maps.Equal(a.Description.Engine.Labels, b.Description.Engine.Labels)
}

// update returns the endpoint with its head and some of its tasks compiled again, what
// differs of its backends, and the tasks that are backends no longer. It returns e if nothing
// differs.
func (e *endpoint) update(s *api.Service, v *store.View, tasks []string, remote func(*api.Task) *item) (next *endpoint, changes []backendChange, left []string) {
	next = &endpoint{service: s.ID, backends: new(btree.Map[string, *item]), networks: map[string]int{}}
	if e != nil {
		*next = *e
		next.backends, next.networks = e.backends.Copy(), maps.Clone(e.networks)
	}
	head, headTo, wakes := headOf(s, v)
	sameHead := bytes.Equal(head, next.head)
	if !sameHead {
		next.head, next.headTo, next.wakes, next.prefer = head, headTo, wakes, s.Spec.Labels[api.PreferLabel]
	}
	next.replicas, next.stay = 0, s.Spec.Labels[api.StayLabel]
	if m := s.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		next.replicas = int(*m.Replicas)
	}
	slices.Sort(tasks)
	for _, id := range slices.Compact(tasks) {
		var is *item
		if t, ok := v.Tasks.Get(id); ok && t.ServiceID == s.ID && serves(t) {
			is = backendItem(t, v, next.prefer)
		}
		was, had := next.backends.Get(id)
		switch {
		case is == nil && !had || is != nil && had && bytes.Equal(was.data, is.data):
			continue
		case is == nil:
			left = append(left, id)
		case had:
			is.subset = was.subset // a task never moves
		}
		next.count(was, -1)
		next.count(is, 1)
		changes = append(changes, next.replace(id, was, is))
	}
	if sameHead && len(changes) == 0 && next.stay == e.stay {
		return e, nil, nil
	}
	next.choose(changes, v, remote)
	changes = append(changes, next.enlarge()...)
	next.to = next.headTo
	next.to.networks = slices.Concat(next.to.networks, slices.Sorted(maps.Keys(next.networks)))
	return next, changes, left
}

// choose sets the levels of new backends.
func (e *endpoint) choose(changes []backendChange, v *store.View, remote func(*api.Task) *item) {
	for i := range changes {
		c := &changes[i]
		if c.was != nil {
			continue
		}
		t, _ := v.Tasks.Get(c.is.task)
		c.is.level = subsetLevel(t, e.size(), v.Nodes.Len())
		if r := remote(t); r != nil && r.finishing { // it was one before, as a task that was unhealthy
			c.is.level = min(c.is.level, r.level)
		}
		c.itemChange, e.level = newItemChange(nil, c.is), max(e.level, c.is.level)
	}
}

// size returns how many backends the endpoint has or is to have.
func (e *endpoint) size() int { return max(e.backends.Len(), e.replicas) }

// count adds a backend's networks to those of the endpoint, or takes them away.
func (e *endpoint) count(b *item, by int) {
	if b == nil {
		return
	}
	for _, network := range b.to.networks {
		if e.networks[network] += by; e.networks[network] == 0 {
			delete(e.networks, network)
		}
	}
}

func (e *endpoint) replace(taskID string, was, is *item) backendChange {
	c := backendChange{newItemChange(was, is)}
	if is != nil {
		e.backends.Set(taskID, is)
	} else {
		e.backends.Delete(taskID)
	}
	if was != nil {
		c.gone = encode(leaderFrame{BackendGone: &backendKey{ServiceID: e.service, TaskID: taskID}})
	}
	return c
}

// enlarge lets more nodes know each backend if few are left.
func (e *endpoint) enlarge() (changes []backendChange) {
	highest := highestLevel(e.size())
	if e.level <= highest {
		return nil
	}
	e.level = highest
	var known []*item
	e.backends.Scan(func(_ string, b *item) bool {
		if b.level > highest {
			known = append(known, b)
		}
		return true
	})
	for _, was := range known {
		is := *was
		is.level = highest
		changes = append(changes, e.replace(was.task, was, &is))
	}
	return changes
}

// headOf compiles an endpoint without its backends, and who needs it: every node if it
// publishes ports, else those on its networks.
func headOf(s *api.Service, v *store.View) (head []byte, to audience, wakes bool) {
	e := &api.Endpoint{ServiceID: s.ID, ServiceName: s.Spec.Name, Stack: s.Spec.Labels[api.StackLabel], ProxyProtocol: s.Settings().ProxyProtocol, Wake: s.Wake(), HTTP: api.HTTPLabels(s.Spec.Labels), WebPorts: s.WebPorts(), Canary: api.CanaryOf(s.Spec.Labels), Prefer: s.Spec.Labels[api.PreferLabel], Scope: s.Scope(), HostIP: s.Spec.Labels[api.HostIPLabel]}
	bound := api.HostIPsOf(s.Spec.Labels)
	for _, p := range s.Endpoint.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			continue
		}
		port := api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)}
		if len(bound.Of(port.Protocol, port.Published)) > 0 {
			e.BoundPorts = append(e.BoundPorts, port)
		} else {
			e.Ports = append(e.Ports, port)
		}
	}
	for _, vip := range s.Endpoint.VirtualIPs {
		if p, err := netip.ParsePrefix(vip.Addr); err == nil {
			e.VIPs = append(e.VIPs, api.VIP{NetworkID: vip.NetworkID, Addr: p.Addr()})
			to.networks = append(to.networks, vip.NetworkID)
		}
	}
	e.Names = names(s, v)
	for _, n := range e.Names {
		to.networks = append(to.networks, n.NetworkID)
	}
	to.everywhere = len(e.Ports)+len(e.BoundPorts) > 0 || len(e.HTTP) > 0 || len(e.WebPorts) > 0 || e.Canary != nil
	return encode(leaderFrame{Endpoint: e}), to, e.Wake != nil
}

func backendItem(t *api.Task, v *store.View, prefer string) *item {
	b := api.Backend{TaskID: t.ID, NodeID: t.NodeID, Slot: t.Slot, Networks: t.Networks, Hosts: hosts(t, v), Exposed: t.Exposed, Stay: v.Stays(t)}
	b.Ports, b.BoundPorts = ownPorts(t, v)
	if l := t.Listening; l != nil && len(l.Closed) > 0 {
		b.Listening = l
	}
	if n, ok := v.Nodes.Get(t.NodeID); ok && prefer != "" {
		b.Zone = n.Label(prefer)
	}
	i := &item{data: encode(leaderFrame{Backend: &backend{ServiceID: t.ServiceID, Backend: b}}), subset: subsetOf(t, 0)}
	for _, at := range t.Networks {
		i.to.networks = append(i.to.networks, at.NetworkID)
	}
	return i
}
