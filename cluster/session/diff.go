package session

import (
	"reflect"
	"slices"

	"shoal/internal/api"
)

// diff returns the frames that change old into next. old is nil for a node that has
// no state. New objects come before those that refer to them, removals come after.
func diff(old, next *api.NodeState) []leaderFrame {
	if old == nil {
		old = &api.NodeState{}
	}
	var out []leaderFrame
	if old.Node == nil || old.Node.Version != next.Node.Version {
		out = append(out, leaderFrame{Node: next.Node})
	}
	if !slices.Equal(old.GossipKeys, next.GossipKeys) {
		out = append(out, leaderFrame{GossipKeys: next.GossipKeys})
	}
	if !next.WireGuardFrom.Equal(old.WireGuardFrom) { // it only increases
		out = append(out, leaderFrame{WireGuard: next.WireGuardFrom})
	}
	if !slices.Equal(old.TrustedProxies, next.TrustedProxies) {
		out = append(out, leaderFrame{Proxies: &proxies{next.TrustedProxies}})
	}
	if old.ImageGC != next.ImageGC {
		out = append(out, leaderFrame{ImageGC: &imageGC{next.ImageGC}})
	}
	if old.ImageLimit != next.ImageLimit {
		out = append(out, leaderFrame{ImageLimit: &next.ImageLimit})
	}
	if old.Console != next.Console {
		out = append(out, leaderFrame{Console: &next.Console})
	}
	if !slices.Equal(old.Addresses, next.Addresses) {
		out = append(out, leaderFrame{Addresses: &addresses{next.Addresses}})
	}
	if old.Underlay != next.Underlay {
		out = append(out, leaderFrame{Underlay: &next.Underlay})
	}
	if next.Trust != nil && !reflect.DeepEqual(old.Trust, next.Trust) {
		out = append(out, leaderFrame{Trust: next.Trust})
	}
	for id, n := range next.Networks {
		if o := old.Networks[id]; o == nil || o.Version != n.Version {
			out = append(out, leaderFrame{Network: n})
		}
	}
	out = diffFiles(out, old, next)
	out = diffTasks(out, old, next)
	for id := range old.Networks {
		if next.Networks[id] == nil {
			out = append(out, leaderFrame{NetworkGone: id})
		}
	}
	return filesGone(out, old, next)
}

func diffTasks(out []leaderFrame, old, next *api.NodeState) []leaderFrame {
	had, have := revisions(old), revisions(next)
	for id, r := range have {
		if had[id] == nil {
			out = append(out, leaderFrame{Revision: r})
		}
	}
	for id, a := range next.Tasks {
		if o := old.Tasks[id]; o == nil || !sameCommon(o, a) || !sameTask(o.Task, a.Task) {
			out = append(out, taskFrame(a))
		}
	}
	for id := range old.Tasks {
		if next.Tasks[id] == nil {
			out = append(out, leaderFrame{TaskGone: id})
		}
	}
	for id := range had {
		if have[id] == nil {
			out = append(out, leaderFrame{RevisionGone: id})
		}
	}
	return out
}

func revisions(s *api.NodeState) map[string]*api.Revision {
	m := map[string]*api.Revision{}
	for _, a := range s.Tasks {
		m[a.Revision.ID] = a.Revision
	}
	return m
}

// sameCommon reports whether two assignments are the same, apart from their tasks and revisions.
func sameCommon(a, b *api.Assignment) bool {
	return a.RegistryAuth == b.RegistryAuth && a.ClusterAuth == b.ClusterAuth && reflect.DeepEqual(a.MountAuths, b.MountAuths) &&
		a.Draining == b.Draining && reflect.DeepEqual(a.AllowFrom, b.AllowFrom) && a.Scope.Equal(b.Scope) && a.Stay == b.Stay &&
		reflect.DeepEqual(a.PullLimit, b.PullLimit)
}

// sameTask ignores a task's status, because the node itself reported that.
func sameTask(a, b *api.Task) bool {
	return a == b || a.DesiredState == b.DesiredState && a.Revision == b.Revision && reflect.DeepEqual(a.Networks, b.Networks)
}
