package session

import (
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// diff returns the frames that change a node's state from old to next. old is nil for a node that has no
// state yet. New objects are sent before the objects that refer to them, and removals are sent afterward.
func diff(old, next *api.NodeState) []leaderFrame {
	if old == nil {
		old = &api.NodeState{}
	}
	var out []leaderFrame
	if old.Node == nil || old.Node.Version != next.Node.Version {
		out = append(out, leaderFrame{Node: next.Node})
	}
	out = diffSettings(out, old, next)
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
		if had[id] == nil || had[id].Version != r.Version { // The leader adds the mounts of kept volumes in place.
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
		reflect.DeepEqual(a.PullLimit, b.PullLimit) && a.Data == b.Data && slices.Equal(a.UnfollowedVolumes, b.UnfollowedVolumes)
}

// sameTask reports whether two versions of a task are equal for the purpose of sending the task to its node.
// It ignores the task's status, because the node itself reported the status. TestEveryFieldReachesTheNode
// lists the other ignored fields with the reasons, and fails for a new field that is neither compared nor
// listed.
func sameTask(a, b *api.Task) bool {
	return a == b || a.DesiredState == b.DesiredState && a.Resumable == b.Resumable && a.Revision == b.Revision &&
		a.Leased == b.Leased && reflect.DeepEqual(a.Networks, b.Networks) && sameData(a, b)
}

// sameData compares the data of two versions of a task. TaskVolume.OneWriter can change while a task waits to start.
func sameData(a, b *api.Task) bool {
	isSame := func(x, y api.TaskVolume) bool { return x.OneWriter == y.OneWriter }
	return slices.EqualFunc(a.PinnedData(), b.PinnedData(), isSame)
}

// addFiles adds a task's secrets and configs to a node's state for as long as the task should run on that
// node. A secret or config and its data chunks are separate objects, because each frame carries only one
// object.
func addFiles(s *api.NodeState, v *store.View, t *api.Task, r *api.Revision) {
	if api.Terminal(t.Status.State) || !api.Before(t.DesiredState, swarm.TaskStateShutdown) {
		return
	}
	secrets, configs := api.FileIDs(r.Spec.TaskTemplate.ContainerSpec)
	add := func(table *store.Table[*api.File], ids []string) {
		for _, id := range ids {
			f, ok := table.Get(id)
			if !ok {
				continue // The node reports the missing secret or config as an error of the task.
			}
			s.Files[id] = f
			for _, id := range f.Pieces {
				if p, ok := v.Chunks.Get(id); ok {
					s.Pieces[id] = p
				}
			}
		}
	}
	add(&v.Secrets, secrets)
	add(&v.Configs, configs)
}

// diffFiles appends frames for new or changed secrets and configs. These frames must be sent before the tasks
// that use them.
func diffFiles(out []leaderFrame, old, next *api.NodeState) []leaderFrame {
	for id, p := range next.Pieces {
		if old.Pieces[id] == nil {
			out = append(out, leaderFrame{Piece: p})
		}
	}
	for id, f := range next.Files {
		if o := old.Files[id]; o == nil || o.Version != f.Version {
			out = append(out, leaderFrame{File: f})
		}
	}
	return out
}

// filesGone appends frames that remove secrets and configs that the node no longer needs. These frames must
// be sent after the frames of the tasks that used them.
func filesGone(out []leaderFrame, old, next *api.NodeState) []leaderFrame {
	for id := range old.Files {
		if next.Files[id] == nil {
			out = append(out, leaderFrame{FileGone: id})
		}
	}
	for id := range old.Pieces {
		if next.Pieces[id] == nil {
			out = append(out, leaderFrame{PieceGone: id})
		}
	}
	return out
}
