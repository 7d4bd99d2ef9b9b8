package volumes

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Data that services use together needs one home node. The first member of such a group to get a home decides for all
// the others, so that choice has to consider where their files are, including those of services that do not exist yet.

// Reports holds what nodes have said about data: by api.Volume.InspectName, and then by node ID.
type Reports map[string]map[string]api.VolumeFacts

// Related returns the names under which nodes know the other data of a volume's group, as far as it has no home node.
func (l *Locator) Related(u *Use) (names []string) {
	if _, isNamed := u.namedMount(); isNamed && u.IsHostPath() {
		names = append(names, u.Name)
	}
	for _, other := range u.with {
		if other.Home == "" && other.IsHostPath() {
			names = append(names, other.HostPath)
		}
	}
	for _, svc := range u.Users {
		for _, data := range svc.DataGroup.Data {
			known := l.byName[data.Name]
			// The group is user input. A limited token must not learn from a task's node where other data is.
			isOwn := data.HostPath == "" && strings.HasPrefix(data.Name, svc.Spec.Labels[api.StackLabel]+"_")
			if known != u && (known == nil || known.Home == "") && (svc.Scope() == nil || isOwn) {
				names = append(names, cmp.Or(data.HostPath, data.Name))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// askAboutGroup asks all nodes about a volume and its related data.
func (p *planner) askAboutGroup(u *Use, purpose ...string) (reports Reports, done bool) {
	reports, done = Reports{}, true
	for _, name := range append(p.Locator.Related(u), u.InspectName()) {
		facts, answered := p.ask("", name, askAgain, purpose...)
		reports[name] = facts
		done = done && answered
	}
	return reports, done
}

// homeOfGroup returns the home node of other data that a volume's services use, or "" if none of it has one.
func (l *Locator) homeOfGroup(u *Use) string {
	others := slices.Clone(u.with)
	for _, svc := range u.Users {
		for _, data := range svc.DataGroup.Data {
			others = append(others, l.byName[data.Name])
		}
	}
	for _, other := range others {
		if other != nil && other != u && !other.Logs && other.State != api.VolumeRemoving && l.nodes.allowsAny(u.Users, other.Home) {
			return other.Home
		}
	}
	return ""
}

// nodeWithMostData returns the node that has files in most of the reported places, among those where a volume's services
// may run. It returns "" if no node has more than the others.
func (l *Locator) nodeWithMostData(u *Use, reports Reports) string {
	type score struct {
		withData, existing int
		modified           time.Time
	}
	scores := map[string]score{}
	candidates := l.nodes.allowedNodes(u)
	for name, facts := range reports {
		if strings.HasPrefix(name, "/") {
			facts = l.nodes.withoutRemoved(facts)
		}
		if isSharedPath(facts, candidates) {
			continue
		}
		for _, id := range candidates {
			f, sum := facts[id], scores[id]
			if f.Exists && (f.Driver == "" || f.HostPath != "") {
				sum.existing++
			}
			if f.HasData {
				sum.withData++
			}
			if f.HasData && f.Modified.After(sum.modified) {
				sum.modified = f.Modified
			}
			scores[id] = sum
		}
	}
	if len(scores) == 0 {
		return ""
	}
	compare := func(a, b string) int {
		x, y := scores[a], scores[b]
		return cmp.Or(
			cmp.Compare(x.withData, y.withData),
			cmp.Compare(x.existing, y.existing),
			cmp.Compare(l.nodes.availability(a), l.nodes.availability(b)),
			x.modified.Compare(y.modified),
		)
	}
	ranked := slices.SortedStableFunc(slices.Values(slices.Sorted(maps.Keys(scores))), compare)
	worst, best := ranked[0], ranked[len(ranked)-1]
	// An empty directory is worth using, because a bind mount may need it, but is not worth waiting for.
	if scores[best].withData == 0 && (scores[best].existing == scores[worst].existing || l.nodes.availability(best) == 0) {
		return ""
	}
	return best
}

// homeAmongReaders chooses the home node of an empty volume among the nodes on which readers have started before any
// writer. It returns "" if a writer has a node, a node has not answered, or none of the nodes suits all services.
func (l *Locator) homeAmongReaders(u *Use, nodeIDs []string, facts map[string]api.VolumeFacts) string {
	mayWrite := func(t *api.Task) bool {
		isWriter := slices.ContainsFunc(u.Writers, func(s *api.Service) bool { return s.ID == t.ServiceID })
		return isWriter && t.NodeID != ""
	}
	if slices.ContainsFunc(u.Tasks, mayWrite) || l.nodes.silentNode(facts) != "" {
		return ""
	}
	var suitable []string
	for _, id := range nodeIDs {
		if _, answered := facts[id]; !answered {
			return ""
		}
		refusesNode := func(s *api.Service) bool { return !l.nodes.allows(s, id) }
		if l.nodes.availability(id) > 0 && !slices.ContainsFunc(u.Users, refusesNode) {
			suitable = append(suitable, id)
		}
	}
	if home := l.homeOfGroup(u); home != "" {
		suitable = slices.DeleteFunc(suitable, func(id string) bool { return id != home })
	}
	return cmp.Or(suitable...)
}

// LocateAll locates all volumes that wait for it. Host paths come last, because they depend on the volumes of their services.
func (s *Survey) LocateAll(answers api.VolumeAnswers, now time.Time) {
	wasHostPath := map[*Use]bool{} // The answers say nothing about a path that is found only now.
	for _, u := range s.Volumes {
		wasHostPath[u] = u.IsHostPath()
	}
	for _, hostPaths := range []bool{false, true} {
		for _, u := range s.Volumes {
			if u.State != api.VolumeLocating || wasHostPath[u] != hostPaths {
				continue
			}
			reports := Reports{}
			for _, name := range append(s.Locator.Related(u), u.InspectName()) {
				reports[name] = answers.Of(name)
			}
			s.Locator.Locate(u, reports, now)
		}
	}
}
