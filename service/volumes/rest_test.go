package volumes_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// rest waits until all services are running and the cluster has no work left. It then checks that a new
// leader finds nothing to do either.
func (w *world) rest() {
	w.t.Helper()
	for range 20 {
		w.until(w.unfinished)
		before := w.View().Index
		if time.Sleep(2 * time.Second); w.View().Index != before || w.unfinished() != "" {
			continue
		}
		w.lead()
		if time.Sleep(2 * time.Second); w.View().Index == before {
			return
		}
		// A volume replication or a backup may have been due just then. That does not happen on every
		// attempt, so try again.
	}
	w.t.Fatal("the cluster does not come to rest, or each new leader writes something")
}

// unfinished describes one piece of work that the cluster has not finished, or returns "" if there is none.
func (w *world) unfinished() string {
	v := w.View()
	for s := range v.Services.All() {
		if on := w.runsOn(s.Spec.Name); s.Spec.Mode.Replicated != nil && len(on) != api.Replicas(s.Spec.Mode) {
			return fmt.Sprintf("service %s runs on %q", s.Spec.Name, on)
		}
	}
	active := 0
	for n := range v.Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive {
			active++
		}
	}
	for _, u := range volumes.NewSurvey(v).Volumes {
		g := volumes.GroupOf(u)
		switch {
		case u.State == api.VolumeShared || u.Home == "" && len(u.Tasks) == 0 && u.State == api.VolumeReady:
			continue
		case u.State != api.VolumeReady || u.Operation != nil || u.Problem != "" || u.Home == "":
			return fmt.Sprintf("volume %s is %q, with operation %+v: %s", u.Name, u.State, u.Operation, u.Problem)
		case !u.Created && len(w.holders(u.Name)) > 0:
			return "volume " + u.Name + " has data, which the leader does not know"
		case u.Created && len(u.Copies) != min(g.Settings().Copies, max(active, 1))-1,
			u.Created && slices.ContainsFunc(u.Copies, func(c api.VolumeCopy) bool { return g.CopiedAt(c.NodeID).IsZero() || c.Problem != "" }):
			return fmt.Sprintf("volume %s has the copies %+v", u.Name, u.Copies)
		}
		if left := w.leftover(u); left != "" {
			return left
		}
	}
	return ""
}

// leftover describes volume data that should have been deleted, or that is not reported to users. It returns
// "" if there is none.
func (w *world) leftover(u *volumes.Use) string {
	v := w.View()
	// After a move, the previous home node keeps its data until a task has run on the new home node.
	idle := u.Fresh && len(u.Users) > 0 && !slices.ContainsFunc(u.Tasks, func(t *api.Task) bool { return t.Status.State == swarm.TaskStateRunning })
	for _, h := range u.Former {
		if h.Aside == "" && (!h.Moved || !idle) {
			return fmt.Sprintf("volume %s has the former home %+v", u.Name, h)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, n := range w.nodes {
		if _, member := v.Nodes.Get(id); !member {
			continue
		}
		_, copied := u.CopyOn(id)
		listed := func(aside string) bool {
			return slices.ContainsFunc(u.Former, func(h api.FormerHome) bool { return h.NodeID == id && h.Aside == aside })
		}
		if copied && u.Created && n.dirs[copyPrefix+u.Name] == nil {
			return id + " lacks its copy of " + u.Name
		}
		for name, d := range n.dirs {
			switch {
			case name == u.Name && d.data != nil && id != u.Home && !listed(""),
				name == copyPrefix+u.Name && !copied && !listed(""), // a former home node may keep its data as a volume replica
				name == restorePrefix+u.Name && !copied,
				strings.HasPrefix(name, u.Name+".until-") && !listed(name):
				return id + " still has " + name
			}
		}
	}
	return ""
}
