package forecast

import (
	"cmp"
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// busiestNodes is the number of nodes that are checked for a stack although it would keep running without them. Their
// loss shows whether the other nodes have room for the replacements.
const busiestNodes = 3

// stack is a stack, or a service without one, as far as the caller may read it.
type stack struct {
	name     string
	services []*api.Service // sorted by name
	volumes  []*volumes.Use
	// notRunning has the names of the services that are down already.
	notRunning []string
	// exposure has the nodes that the stack uses and that were not checked yet, by ID.
	exposure map[string]exposure
	// checked has a forecast for each node that was checked.
	checked []endpoint.Forecast
}

// exposure says how much a stack depends on a node. It decides only the order in which nodes are checked.
type exposure struct {
	quorum   int // 1 if the cluster needs the node to have a leader
	volumes  int
	services int // the services that run on no other node
	tasks    int
}

func (e exposure) mayCauseOutage() bool { return e.quorum+e.volumes+e.services > 0 }

// stacks returns the stack with a name, or all stacks other than previews, sorted by name.
func (cl *cluster) stacks(name string) (all []*stack) {
	byKey, byService := map[string]*stack{}, map[string]*stack{}
	byName := func(a, b *api.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }
	for _, svc := range slices.SortedFunc(cl.visible.Services.All(), byName) {
		label := svc.Spec.Labels[api.StackLabel]
		if name != "" && label != name || name == "" && cl.view.Stack(label).PreviewOf != "" {
			continue
		}
		key := cmp.Or(label, svc.ID)
		if byKey[key] == nil {
			byKey[key] = &stack{name: cmp.Or(label, svc.Spec.Name), exposure: map[string]exposure{}}
			all = append(all, byKey[key])
		}
		byService[svc.ID] = byKey[key]
		byKey[key].addService(cl, svc)
	}
	for _, u := range cl.survey.Volumes {
		for _, svc := range u.Users {
			if s := byService[svc.ID]; s != nil && !u.Logs && isUp(cl.view, u.Home) && !slices.Contains(s.volumes, u) {
				s.volumes = append(s.volumes, u)
				s.expose(u.Home, exposure{volumes: 1})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *stack) int { return cmp.Compare(a.name, b.name) })
	return slices.DeleteFunc(all, func(s *stack) bool { return len(s.exposure) == 0 })
}

func (s *stack) addService(cl *cluster, svc *api.Service) {
	s.services = append(s.services, svc)
	if !keepsRunning(svc) {
		return
	}
	tasks := servingTasks(cl.view, svc.ID)
	if len(tasks) == 0 && !wakesOnRequest(svc) {
		if slices.ContainsFunc(slices.Collect(cl.view.Tasks.By(store.ByService, svc.ID)), (*api.Task).Expected) {
			s.notRunning = append(s.notRunning, svc.Spec.Name)
		}
		return
	}
	for _, t := range tasks {
		s.expose(t.NodeID, exposure{tasks: 1})
	}
	if len(tasks) > 0 && !slices.ContainsFunc(tasks, func(t *api.Task) bool { return t.NodeID != tasks[0].NodeID }) {
		s.expose(tasks[0].NodeID, exposure{services: 1})
	}
	for _, id := range cl.reachable {
		if cl.isNeededForQuorum(id) {
			s.expose(id, exposure{quorum: 1})
		}
	}
}

// dependents returns the names of the other services that need one of the given services, according to depends_on.
func (s *stack) dependents(v *store.View, down []string) (names []string) {
	if len(down) == 0 {
		return nil
	}
	after := releases.Dependencies(v, s.name)
	isDown := func(name string) bool { return slices.Contains(down, name) }
	for _, svc := range s.services {
		name := svc.Spec.Name
		if keepsRunning(svc) && !isDown(name) && slices.ContainsFunc(releases.Needs(after, name), isDown) {
			names = append(names, name)
		}
	}
	return names
}

func (s *stack) expose(nodeID string, more exposure) {
	e := s.exposure[nodeID]
	s.exposure[nodeID] = exposure{max(e.quorum, more.quorum), e.volumes + more.volumes, e.services + more.services, e.tasks + more.tasks}
}

// candidates returns the nodes to check for a stack, the most important one first.
func (s *stack) candidates() []string {
	ids := slices.SortedFunc(maps.Keys(s.exposure), func(a, b string) int {
		x, y := s.exposure[a], s.exposure[b]
		return cmp.Or(y.quorum-x.quorum, y.volumes-x.volumes, y.services-x.services, y.tasks-x.tasks, cmp.Compare(a, b))
	})
	return ids[:min(len(ids), s.unchecked()+busiestNodes)]
}

// unchecked counts the nodes whose loss may take the stack down, and has not been rehearsed.
func (s *stack) unchecked() (count int) {
	for _, e := range s.exposure {
		if e.mayCauseOutage() {
			count++
		}
	}
	return count
}

// rehearsalOrder returns the candidates of all stacks. The first candidate of every stack comes before any second one.
func rehearsalOrder(stacks []*stack) []string {
	ranks := map[string]int{}
	for _, s := range stacks {
		for rank, id := range s.candidates() {
			if best, isListed := ranks[id]; !isListed || rank < best {
				ranks[id] = rank
			}
		}
	}
	return slices.SortedFunc(maps.Keys(ranks), func(a, b string) int { return cmp.Or(ranks[a]-ranks[b], cmp.Compare(a, b)) })
}
