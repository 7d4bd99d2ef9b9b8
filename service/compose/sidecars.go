package compose

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A service that names another service in network_mode, pid, ipc or volumes_from becomes its sidecar. This step comes
// first under both semantics, and expresses these fields by the labels of api.SidecarOfLabel.

const servicePrefix = "service:"

// namespaceFields are the fields whose value can be service:NAME.
var namespaceFields = [...]string{"network_mode", "pid", "ipc"}

// namespaceOf returns the service that one of the namespaceFields names.
func namespaceOf(s types.ServiceConfig, field string) (key string, ok bool) {
	value := s.NetworkMode
	switch field {
	case "pid":
		value = s.Pid
	case "ipc":
		value = s.Ipc
	}
	return strings.CutPrefix(value, servicePrefix)
}

// makesSidecar reports whether a field has a value that both semantics honor, although they may ignore its other values.
func (c *checker) makesSidecar(pattern, value string) bool {
	field := strings.TrimPrefix(pattern, "services.*.")
	return slices.Contains(namespaceFields[:], field) && strings.HasPrefix(c.text(value), servicePrefix)
}

// serviceReference is a field of a service that names another service.
type serviceReference struct{ field, key string }

func namespaceReferences(s types.ServiceConfig) (list []serviceReference) {
	for _, field := range namespaceFields {
		if key, ok := namespaceOf(s, field); ok {
			list = append(list, serviceReference{field, key})
		}
	}
	return list
}

func volumeReferences(s types.ServiceConfig) (list []serviceReference) {
	for _, entry := range s.VolumesFrom {
		key, _ := volumesFrom(entry)
		list = append(list, serviceReference{"volumes_from", key})
	}
	return list
}

// grouper builds the model that formGroups returns.
type grouper struct {
	rewriter
	// mains maps each sidecar to the main service of its group, and members maps each main service to its sidecars.
	mains   map[string]string
	members map[string][]string
	// claims maps each port of a shared network namespace to the service that lists it.
	claims map[portClaim]string
}

// formGroups returns a copy of the model in which the members of groups have their labels, and the main service of each
// sidecar. It returns the model itself if there are no groups.
func (c converter) formGroups() (_ *types.Project, mains map[string]string, _ error) {
	var keys []string
	for key, s := range c.model.Services {
		if len(namespaceReferences(s))+len(s.VolumesFrom) > 0 {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return c.model, nil, nil
	}
	slices.Sort(keys)
	g := c.newGrouper()
	for _, key := range keys {
		g.checkReferences(key)
	}
	order := g.startOrder(keys)
	if len(g.wrong) > 0 {
		return nil, nil, errors.Join(g.wrong...)
	}
	for _, key := range order {
		if !g.attach(key) {
			return nil, nil, errors.Join(g.wrong...)
		}
	}
	return g.out, g.mains, errors.Join(g.wrong...)
}

func (c converter) newGrouper() *grouper {
	model := *c.model
	model.Services = types.Services{}
	for key, s := range c.model.Services {
		// The grouper changes these parts in place.
		s.Deploy = new(copied(s.Deploy))
		s.Deploy.Labels, s.Labels = cloneMap(s.Deploy.Labels), cloneMap(s.Labels)
		s.DependsOn = cloneMap(s.DependsOn)
		model.Services[key] = s
	}
	return &grouper{
		rewriter: rewriter{converter: c, out: &model, awaited: c.awaitedServices(), ownTraefik: c.runsTraefik()},
		mains:    map[string]string{},
		members:  map[string][]string{},
		claims:   map[portClaim]string{},
	}
}

// checkReferences checks the services that a service names, and makes it start after them.
func (g *grouper) checkReferences(key string) {
	s, path := g.out.Services[key], "services."+key
	g.orderVolumesFrom(path, &s)
	for _, ref := range namespaceReferences(s) {
		switch _, known := g.out.Services[ref.key]; {
		case !known:
			g.refuse(path+"."+ref.field, "%q is not a service of the project, or its profile is not active", ref.key)
		case g.isJob(key) || g.isJob(ref.key):
			g.refuse(path+"."+ref.field, "service:%s is not supported here, because jobs cannot be or have sidecars: "+
				"run the command with the label %s or with \"shoal run\" instead", ref.key, api.BeforeLabel)
		default:
			startAfter(&s, ref.key)
		}
	}
}

func (g *grouper) isJob(key string) bool {
	scheduled := g.label(key, api.ScheduleLabel) != "" || g.label(key, "swarm.cronjob.schedule") != ""
	return scheduled || g.awaited[key] || strings.HasSuffix(g.out.Services[key].Deploy.Mode, "-job")
}

// label returns the value of a label that the converted service will have.
func (g *grouper) label(key, label string) string {
	s := g.out.Services[key]
	if g.semantics == ComposeSemantics {
		return cmp.Or(s.Deploy.Labels[label], s.Labels[label])
	}
	return s.Deploy.Labels[label]
}

// startOrder returns the given services and their dependencies, each after those that it depends on. It refuses a cycle.
func (g *grouper) startOrder(keys []string) (order []string) {
	done, open := map[string]bool{}, map[string]bool{}
	var visit func(key string, path []string)
	visit = func(key string, path []string) {
		s, known := g.out.Services[key]
		switch {
		case !known || done[key] || len(g.wrong) > 0:
		case open[key]:
			g.refuseCycle(append(path[slices.Index(path, key):], key))
		default:
			open[key], path = true, append(path, key)
			for _, next := range slices.Sorted(maps.Keys(s.DependsOn)) {
				visit(next, path)
			}
			done[key], order = true, append(order, key)
		}
	}
	for _, key := range keys {
		visit(key, nil)
	}
	return order
}

func (g *grouper) refuseCycle(cycle []string) {
	text := "services have a circular dependency: " + strings.Join(cycle, " > ")
	for i, key := range cycle[:len(cycle)-1] {
		s := g.out.Services[key]
		for _, ref := range slices.Concat(namespaceReferences(s), volumeReferences(s)) {
			if ref.key == cycle[i+1] {
				g.refuse("services."+key+"."+ref.field, "%s; a service starts after the service that its %s names, "+
					"so set %[2]s only on the service that should start later", text, ref.field)
				return
			}
		}
	}
	g.refuse("services."+cycle[0]+".depends_on", "%s", text)
}

func (g *grouper) mainOf(key string) string { return cmp.Or(g.mains[key], key) }

// creatorOf returns the service that creates the namespace in which a service runs.
func (g *grouper) creatorOf(key, field string) string {
	for {
		next, shared := namespaceOf(g.out.Services[key], field)
		if !shared {
			return key
		}
		key = next
	}
}

// ownerOf returns the owner of a service, and the field that has chosen it. The key is "" if the service is no sidecar.
// The owner is as close to the main service as possible, so that fewer restarts affect the sidecar.
func (g *grouper) ownerOf(key string) serviceReference {
	s := g.out.Services[key]
	shared := namespaceReferences(s)
	for _, ref := range shared {
		for _, owner := range []string{g.creatorOf(key, ref.field), ref.key} {
			differs := func(r serviceReference) bool { return g.creatorOf(owner, r.field) != g.creatorOf(key, r.field) }
			if !slices.ContainsFunc(shared, differs) {
				return serviceReference{ref.field, owner}
			}
		}
	}
	if len(shared) > 0 {
		last := shared[len(shared)-1]
		g.refuse("services."+key+"."+last.field, "service:%s conflicts with another field: "+
			"name the same service in network_mode, pid and ipc", last.key)
		return serviceReference{}
	}
	for _, ref := range volumeReferences(s) {
		if !g.isJob(key) && !g.isJob(ref.key) {
			return serviceReference{ref.field, g.mainOf(ref.key)}
		}
	}
	return serviceReference{}
}

// attach makes a service a sidecar if it names another service. It returns false if the group has become too large.
func (g *grouper) attach(key string) bool {
	defer g.checkVolumeSources(key)
	owner := g.ownerOf(key)
	if owner.key == "" {
		return true
	}
	s, main := g.out.Services[key], g.mainOf(owner.key)
	g.mains[key], g.members[main] = main, append(g.members[main], g.nameOf(key))
	if len(g.members[main]) >= api.MaxGroupSize {
		g.refuse("services."+key+"."+owner.field, "the group of service %s has more than %d services", main, api.MaxGroupSize)
		return false
	}
	s.Deploy.Labels[api.SidecarOfLabel] = g.nameOf(owner.key)
	g.out.Services[main].Deploy.Labels[api.SidecarsLabel] = strings.Join(g.members[main], ",")
	var shares api.SharedNamespaces
	_, shares.Network = namespaceOf(s, "network_mode")
	_, shares.PID = namespaceOf(s, "pid")
	_, shares.IPC = namespaceOf(s, "ipc")
	if shares.Any() {
		s.Deploy.Labels[api.SidecarSharesLabel] = shares.String()
	}
	if shares.IPC {
		g.out.Services[owner.key].Deploy.Labels[api.IPCLabel] = "shareable"
	}
	g.orderStart(key, owner.key)
	g.shareReplicas(key, main)
	if shares.Network {
		g.shareNetwork(key, g.creatorOf(key, "network_mode"))
	}
	return true
}

// nameOf returns the name that a service has in the cluster.
func (g *grouper) nameOf(key string) string {
	if g.semantics == ComposeSemantics {
		key = (&Stack{Name: g.stack}).KeyOf(key)
	}
	return scope(g.stack, key)
}

// orderStart converts the dependencies of a sidecar on the members of its group to a label.
func (g *grouper) orderStart(key, owner string) {
	s := g.out.Services[key]
	var entries []string
	for _, other := range slices.Sorted(maps.Keys(s.DependsOn)) {
		d := s.DependsOn[other]
		after := api.StartAfter{Service: g.nameOf(other), Healthy: d.Condition == types.ServiceConditionHealthy}
		if g.mainOf(other) == g.mainOf(key) && (other != owner || after.Healthy) {
			entries = append(entries, after.String())
		}
	}
	if len(entries) > 0 {
		s.Deploy.Labels[api.SidecarAfterLabel] = strings.Join(entries, ",")
	}
}

// shareReplicas gives a sidecar the mode and the replicas of its main service, and refuses others.
func (g *grouper) shareReplicas(key, mainKey string) {
	s, main, path := g.out.Services[key], g.out.Services[mainKey], "services."+key
	mode := cmp.Or(main.Deploy.Mode, "replicated")
	own, shared := cmp.Or(s.Deploy.Replicas, s.Scale), cmp.Or(main.Deploy.Replicas, main.Scale)
	field := ".deploy.replicas"
	if s.Deploy.Replicas == nil {
		field = ".scale"
	}
	switch want := *cmp.Or(shared, new(1)); {
	case cmp.Or(s.Deploy.Mode, mode) != mode:
		g.refuse(path+".deploy.mode", "%s differs from the mode of service %s, which is %s: "+
			"a sidecar runs one task beside each task of that service, so set the mode only there", s.Deploy.Mode, mainKey, mode)
	case own != nil && *own != want:
		g.refuse(path+field, "%d differs from the replicas of service %s, which has %d: "+
			"a sidecar runs one task beside each task of that service, so set the replicas only there", *own, mainKey, want)
	}
	s.Deploy.Mode, s.Deploy.Replicas, s.Scale = main.Deploy.Mode, shared, nil
	if g.label(mainKey, api.AutoscaleLabel) != "" {
		s.Deploy.Replicas = nil
	}
	if mode == "global" { // The main service would otherwise have a waiting task on each node that the sidecar excludes.
		placement := &main.Deploy.Placement
		placement.Constraints = slices.Concat(placement.Constraints, s.Deploy.Placement.Constraints)
	}
	g.out.Services[key] = s
}

// checkVolumeSources refuses volumes_from with a service outside the group, which may run on another node. Under
// ComposeSemantics, such volumes get a home node instead.
func (g *grouper) checkVolumeSources(key string) {
	for _, ref := range volumeReferences(g.out.Services[key]) {
		if g.semantics != ComposeSemantics && g.mainOf(ref.key) != g.mainOf(key) {
			g.refuse("services."+key+".volumes_from", "the service cannot run beside %s, because one of the two is a job "+
				"or belongs to another group: declare a named volume, and mount it in both services", ref.key)
		}
	}
}
