package session

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"github.com/tidwall/btree"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// endpoint is the encoded description of how a service is reached. It is immutable: a change creates a copy
// that shares the unchanged parts, so the cost is proportional to the number of changed tasks.
type endpoint struct {
	service  string
	head     []byte                    // encoded api.Endpoint without backends
	headTo   audience                  // nodes that need the endpoint for its ports, VIPs and DNS names
	wakes    bool                      // true if connections wait until the service's first task has started
	replicas int                       // desired number of replicas; 0 if the service is not in replicated mode
	prefer   string                    // node label whose value is sent as each backend's zone; see api.PreferLabel
	stay     string                    // the service's api.StayLabel
	backends *btree.Map[string, *item] // by task ID
	networks map[string]int            // number of backends on each network, keyed by network ID
	to       audience
	// level limits how many nodes are told about the service's backends: at level n, one in 2^n nodes knows a
	// backend. It is the highest level that any backend has had since the last time that all nodes knew all
	// backends.
	level uint8
}

// serves reports whether a task is a backend of this endpoint.
func (e *endpoint) serves(taskID string) bool {
	if e == nil {
		return false
	}
	_, ok := e.backends.Get(taskID)
	return ok
}

// send calls the send function with the encoded messages (frames) that a node needs about this service
// endpoint. The section s selects either the data that is the same for all nodes on the same networks, or the
// backends that only a subset of the nodes is told about.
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

// endpoints holds the endpoints of all services, keyed by service ID.
type endpoints struct {
	all *btree.Map[string, *endpoint]
	// large lists the services that, since this manager became the leader, have had tasks that only a subset
	// of the nodes was told about. level is the highest subset level of these services.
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

// backend returns the backend entry that nodes receive for a task, or nil if the task is not a backend.
func (e endpoints) backend(t *api.Task) *item {
	of := e.get(t.ServiceID)
	if of == nil {
		return nil
	}
	i, _ := of.backends.Get(t.ID)
	return i
}

// formerBackend returns a placeholder entry for a task that is no longer a load balancer backend. The entry
// says which subset of the nodes would be told about the task if it were still a backend.
func (e endpoints) formerBackend(t *api.Task, v *store.View) *item {
	of := e.get(t.ServiceID)
	if of == nil { // The task's service has been removed.
		return &item{subset: subsetOf(t, 0)}
	}
	return &item{subset: subsetOf(t, subsetLevel(t, of.size(), v.Nodes.Len()))}
}

// refresh recomputes the service endpoints from a read-only snapshot of the store (View). It returns the new
// endpoints, the changes to send to nodes, and the IDs of the tasks that are no longer load balancer
// backends. remote returns the routing information that other nodes had for a task before this refresh.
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
			next.markLarge(id, c.is.level)
		}
		changes = append(changes, c)
	}
	return next, changes, left
}

// markLarge adds a service to the list of large services, which have tasks that only a subset of the nodes is
// told about. It does nothing if level is 0, which means that all nodes are told about the task.
func (e *endpoints) markLarge(serviceID string, level uint8) {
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

// touched returns the services whose endpoints may have changed, and the changed tasks of each service.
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
			old, had := d.Old.(*api.Service)
			if s, ok := v.Services.Get(d.ID); ok && (s.PortChange != nil || had && old.PortChange != nil) {
				for t := range v.Tasks.By(store.ByService, d.ID) {
					touch(t)
				}
			}
		case api.KindTask:
			t, ok := v.Tasks.Get(d.ID)
			if ok {
				touch(t)
			}
			if old, had := d.Old.(*api.Task); had && (!ok || old.ServiceID != t.ServiceID) {
				touch(old)
			}
		case api.KindStackPreview, api.KindGitStack:
			for _, stack := range previewsWithNewAccess(v, d) {
				for s := range v.Services.By(store.ByStack, stack) {
					services[s.ID] = true
					for canary := range v.Services.By(store.ByCanary, s.Spec.Name) {
						services[canary.ID] = true
					}
				}
			}
		// A network change can affect any service, because a service only has DNS names on those of its
		// networks that exist.
		case api.KindNetwork:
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
			if !sameForBackends(old, n) || isDownNode(old) != isDownNode(n) || !slices.Equal(old.LiveTasks, n.LiveTasks) {
				for t := range v.Tasks.By(store.ByNode, d.ID) {
					touch(t)
				}
			}
		}
	}
	return services, tasks
}

// sameForBackends reports whether a change to a node leaves the backend entries of its tasks unchanged. The
// entries depend on the node's labels, and a container's hostname may contain the node's hostname.
func sameForBackends(a, b *api.Node) bool {
	return a != nil && b != nil && a.Description.Hostname == b.Description.Hostname && a.Description.Platform == b.Description.Platform &&
		maps.Equal(a.Spec.Labels, b.Spec.Labels) && maps.Equal(a.Description.Engine.Labels, b.Description.Engine.Labels)
}

// update rebuilds the service-level part of an endpoint and the backend entries of the given tasks. It
// returns the new endpoint, the backend changes, and the IDs of the tasks that are no longer backends. It
// returns e itself if nothing changed.
func (e *endpoint) update(
	s *api.Service,
	v *store.View,
	tasks []string,
	remote func(*api.Task) *item,
) (next *endpoint, changes []backendChange, left []string) {
	next = &endpoint{service: s.ID, backends: new(btree.Map[string, *item]), networks: map[string]int{}}
	if e != nil {
		*next = *e
		next.backends, next.networks = e.backends.Copy(), maps.Clone(e.networks)
	}
	next.prefer = s.Spec.Labels[api.PreferLabel]
	next.replicas, next.stay = 0, s.Spec.Labels[api.StayLabel]
	if m := s.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		next.replicas = int(*m.Replicas)
	}
	slices.Sort(tasks)
	for _, id := range slices.Compact(tasks) {
		var is *item
		if t, ok := v.Tasks.Get(id); ok && t.ServiceID == s.ID && isBackend(t, v) {
			is = backendItem(t, v, next.prefer)
		}
		was, had := next.backends.Get(id)
		switch {
		case is == nil && !had || is != nil && had && bytes.Equal(was.data, is.data):
			continue
		case is == nil:
			left = append(left, id)
		case had:
			// The task stays known to the same subset of nodes as before, because a task never moves to another node.
			is.subset = was.subset
		}
		next.count(was, -1)
		next.count(is, 1)
		changes = append(changes, next.replace(id, was, is))
	}
	head, headTo, wakes := headOf(s, v, next.backends.Len() > 0)
	sameHead := bytes.Equal(head, next.head)
	if !sameHead {
		next.head, next.headTo, next.wakes = head, headTo, wakes
	}
	if sameHead && len(changes) == 0 && next.stay == e.stay {
		return e, nil, nil
	}
	next.assignSubsetLevels(changes, v, remote)
	changes = append(changes, next.widenSubsets()...)
	next.to = next.headTo
	next.to.networks = slices.Concat(next.to.networks, slices.Sorted(maps.Keys(next.networks)))
	return next, changes, left
}

// assignSubsetLevels sets the subset level of each new backend, which determines how many nodes are told about the backend.
func (e *endpoint) assignSubsetLevels(changes []backendChange, v *store.View, remote func(*api.Task) *item) {
	for i := range changes {
		c := &changes[i]
		if c.was != nil {
			continue
		}
		t, _ := v.Tasks.Get(c.is.task)
		c.is.level = subsetLevel(t, e.size(), v.Nodes.Len())
		if r := remote(t); r != nil && r.finishing { // The task was a backend before, and was removed while it was unhealthy.
			c.is.level = min(c.is.level, r.level)
		}
		c.itemChange, e.level = newItemChange(nil, c.is), max(e.level, c.is.level)
	}
}

// size returns the endpoint's current or desired number of backends, whichever is larger.
func (e *endpoint) size() int { return max(e.backends.Len(), e.replicas) }

// count adjusts the endpoint's backend count for each of a backend's networks by the given amount.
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

// widenSubsets lowers the subset levels of the backends when few backends remain, so that more nodes are told
// about each backend.
func (e *endpoint) widenSubsets() (changes []backendChange) {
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

// headOf encodes a service's endpoint without its backends, and returns the nodes that need it: every node if
// the service publishes ports, otherwise only the nodes on the service's networks.
func headOf(s *api.Service, v *store.View, hasBackends bool) (head []byte, to audience, wakes bool) {
	e := &api.Endpoint{
		ServiceID:     s.ID,
		ServiceName:   s.Spec.Name,
		Stack:         s.Spec.Labels[api.StackLabel],
		ProxyProtocol: s.Settings().ProxyProtocol,
		Wake:          s.Wake(),
		HTTP:          v.RouteLabels(s),
		WebPorts:      s.WebPorts(),
		Canary:        api.CanaryOf(s.Spec.Labels),
		Prefer:        s.Spec.Labels[api.PreferLabel],
		Scope:         s.Scope(),
		HostIP:        s.Spec.Labels[api.HostIPLabel],
		ScrapePorts:   v.IngressScrapePorts(s),
	}
	if len(e.HTTP) > 0 || !hasBackends && api.PublishesIngress(&s.Spec) {
		e.Recovery = recoveryOf(s.ID, v)
	}
	if len(e.HTTP) > 0 {
		addSite(e, s, v, hasBackends)
	}
	if s.RouteChange != nil {
		e.FormerHTTPPort = s.RouteChange.FormerPort
	}
	if s.PortChange != nil {
		e.FormerPorts = s.PortChange.Former
	}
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
	e.Names, e.Starting = names(s, v), startingTasks(s, v)
	if preview, ok := v.StackPreviews.One(store.ByName, e.Stack); ok {
		e.PreviewOf = preview.Of
	}
	for _, n := range e.Names {
		to.networks = append(to.networks, n.NetworkID)
	}
	to.everywhere = len(e.Ports)+len(e.BoundPorts) > 0 || len(e.HTTP) > 0 || len(e.WebPorts) > 0 || e.Canary != nil
	return encode(leaderFrame{Endpoint: e}), to, e.Wake != nil
}

func backendItem(t *api.Task, v *store.View, prefer string) *item {
	b := api.Backend{TaskID: t.ID, NodeID: t.NodeID, Slot: t.Slot, Networks: t.Networks, Hosts: hosts(t, v), Exposed: t.Exposed, Stay: v.Stays(t)}
	b.Ports, b.BoundPorts = ownPorts(t, v)
	if s, ok := v.Services.Get(t.ServiceID); ok {
		b.FormerPorts = s.FormerPortsOf(t)
	}
	if r, ok := v.Revisions.Get(t.Revision); ok {
		b.Revision = r.Number
	}
	if l := t.Listening; l != nil && (len(l.Closed) > 0 || l.NoPorts) {
		b.Listening = l
	}
	if t.Listening != nil {
		b.IPv4Only = t.Listening.IPv4Only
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
