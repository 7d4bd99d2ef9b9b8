package volumes

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file decides which data a snapshot reads in one pause, and in which order.

// Stacks returns the sorted names of the stacks that own or use the group's volumes.
func (g Group) Stacks() (stacks []string) {
	for _, u := range g {
		stacks = append(stacks, u.Labels[api.StackLabel])
		for _, svc := range u.Users {
			stacks = append(stacks, svc.Spec.Labels[api.StackLabel])
		}
	}
	slices.Sort(stacks)
	return slices.DeleteFunc(slices.Compact(stacks), func(stack string) bool { return stack == "" })
}

// named returns the volumes with these names that exist.
func (s *Survey) named(names []string) (g Group) {
	for _, name := range names {
		if u := s.Volume(name); u != nil {
			g = append(g, u)
		}
	}
	return g
}

// Application is data that must fit together: that of one stack, of several stacks that share data, or of one group
// outside any stack.
type Application struct {
	// Volumes and Stacks are sorted names.
	Volumes, Stacks []string
}

// Applications splits volumes into the sets that Snapshot saves independently of each other.
func (s *Survey) Applications(names []string) (all []Application) {
	for _, group := range groupsAmong(s, names) {
		joined := Application{Volumes: group, Stacks: s.named(group).Stacks()}
		all = slices.DeleteFunc(all, func(other Application) bool {
			sharesStack := slices.ContainsFunc(other.Stacks, func(stack string) bool { return slices.Contains(joined.Stacks, stack) })
			if sharesStack {
				joined.Volumes = slices.Concat(joined.Volumes, other.Volumes)
				joined.Stacks = slices.Concat(joined.Stacks, other.Stacks)
			}
			return sharesStack
		})
		slices.Sort(joined.Volumes)
		slices.Sort(joined.Stacks)
		joined.Stacks = slices.Compact(joined.Stacks)
		all = append(all, joined)
	}
	return all
}

// groupsAmong splits names into the sets that tasks use together.
func groupsAmong(s *Survey, names []string) (groups [][]string) {
	isGrouped := map[string]bool{}
	for _, name := range names {
		if isGrouped[name] {
			continue
		}
		group := []string{name}
		if u := s.Volume(name); u != nil {
			group = slices.DeleteFunc(BackupGroupOf(u).Names(), func(other string) bool { return !slices.Contains(names, other) })
		}
		for _, member := range group {
			isGrouped[member] = true
		}
		groups = append(groups, group)
	}
	return groups
}

// batch is the data that one job reads on one node.
type batch struct {
	nodeID string
	groups [][]string
	// isPaused is false for a group whose volumes all have the label api.PauseLabel=false.
	isPaused bool
}

func (b batch) names() []string { return slices.Concat(b.groups...) }

// pauseSet has the batches that are read in one pause, sorted by node. Several batches need a joint pause.
type pauseSet []batch

func (p pauseSet) groups() (all [][]string) {
	for _, b := range p {
		all = append(all, b.groups...)
	}
	return all
}

// stage has the pauses that may happen in any order, once the earlier stages have been read.
type stage []pauseSet

// planStages returns the order in which an application is read. All data on a node is one batch, and nodes that depend
// on each other share a pause.
func planStages(s *Survey, names []string) []stage {
	var batches []batch
	for _, b := range batchPerGroup(s, groupsAmong(s, names)) {
		i := slices.IndexFunc(batches, func(other batch) bool { return other.nodeID == b.nodeID && other.isPaused })
		if i >= 0 && b.isPaused {
			batches[i].groups = append(batches[i].groups, b.groups...)
		} else {
			batches = append(batches, b)
		}
	}
	return inDependencyOrder(s, batches)
}

// planSeparateStages is like planStages, but gives each group a pause of its own.
func planSeparateStages(s *Survey, groups [][]string) (stages []stage) {
	for _, sets := range inDependencyOrder(s, batchPerGroup(s, groups)) {
		var separate stage
		for _, b := range slices.Concat(sets...) {
			separate = append(separate, pauseSet{b})
		}
		stages = append(stages, separate)
	}
	return stages
}

// batchPerGroup returns batches that are sorted by node.
func batchPerGroup(s *Survey, groups [][]string) (batches []batch) {
	for _, names := range groups {
		b := batch{groups: [][]string{names}}
		for _, u := range s.named(names) {
			b.nodeID = u.Home
			b.isPaused = b.isPaused || !u.Settings().NoPause
		}
		batches = append(batches, b)
	}
	slices.SortStableFunc(batches, func(a, b batch) int { return strings.Compare(a.nodeID, b.nodeID) })
	return batches
}

// inDependencyOrder puts each batch after those that it depends on. A service stores an upload before it sends the row to
// its database, so the older database refers only to uploads that the newer data has.
func inDependencyOrder(s *Survey, batches []batch) (stages []stage) {
	needs := dependenciesAmong(s, batches)
	left := map[int]bool{}
	for i := range batches {
		left[i] = true
	}
	for len(left) > 0 {
		var next stage
		waiting := slices.Sorted(maps.Keys(left))
		for _, i := range waiting {
			cycle := slices.DeleteFunc(slices.Clone(waiting), func(j int) bool { return !needs[i][j] })
			isBlocked := slices.ContainsFunc(cycle, func(j int) bool { return !needs[j][i] })
			if isBlocked || cycle[0] != i {
				continue
			}
			// Data without a pause cannot join the pause of its cycle, and follows that pause.
			paused := slices.DeleteFunc(slices.Clone(cycle), func(j int) bool { return !batches[j].isPaused })
			if len(paused) == 0 {
				paused = cycle[:1]
			}
			var set pauseSet
			for _, j := range paused {
				set = append(set, batches[j])
				delete(left, j)
			}
			next = append(next, set)
		}
		stages = append(stages, next)
	}
	return stages
}

// dependenciesAmong reports for two batches i and j whether a writer of i depends on a writer of j, directly or through
// other services and batches. Each batch depends on itself.
func dependenciesAmong(s *Survey, batches []batch) [][]bool {
	needs := make([][]bool, len(batches))
	for i := range needs {
		needs[i] = make([]bool, len(batches))
		needs[i][i] = true
	}
	if len(batches) < 2 {
		return needs // Decoding a release is expensive.
	}
	after := map[string][]api.Dependency{}
	writtenBy := map[string][]int{}
	var all Group
	for i, b := range batches {
		for _, u := range s.named(b.names()) {
			all = append(all, u)
			for _, svc := range u.Writers {
				writtenBy[svc.Spec.Name] = append(writtenBy[svc.Spec.Name], i)
			}
		}
	}
	for _, stack := range all.Stacks() {
		maps.Copy(after, releases.Dependencies(s.view, stack))
	}
	for service, written := range writtenBy {
		for _, dependency := range releases.Needs(after, service) {
			for _, i := range written {
				for _, j := range writtenBy[dependency] {
					needs[i][j] = true
				}
			}
		}
	}
	closeTransitively(needs)
	return needs
}

// closeTransitively adds the indirect edges to a graph, with Warshall's algorithm.
func closeTransitively(edges [][]bool) {
	for via := range edges {
		for from := range edges {
			for to := range edges {
				edges[from][to] = edges[from][to] || edges[from][via] && edges[via][to]
			}
		}
	}
}
