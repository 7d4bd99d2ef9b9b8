package volumes

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// reconnectTime is how long a new leader waits for nodes that are down before it verifies a volume without
// these nodes.
const reconnectTime = 30 * time.Second

// AfterRecovery marks all volumes as unverified. It runs after a cluster restore or a forced new cluster, before the
// leader's jobs start. Data may have moved since the state was saved, so no operation or deletion that is pending in
// that state may be carried out. If AfterRecovery fails, it must be repeated.
func AfterRecovery(ctx context.Context, state *store.Store, now time.Time) error {
	view := state.View()
	if view.Volumes.Len() == 0 {
		return nil
	}
	var volumeIDs, taskIDs []string
	for vol := range view.Volumes.All() {
		if vol.State != api.VolumeShared {
			volumeIDs = append(volumeIDs, vol.ID)
		}
	}
	for t := range view.Tasks.All() {
		if len(t.PinnedData()) > 0 && placed(t.ForNode()) && api.Before(t.Status.State, running) {
			taskIDs = append(taskIDs, t.ID)
		}
	}
	err := state.UpdateEach(ctx, volumeIDs, func(tx *store.Tx, id string) error { return distrustVolume(tx, id, now.UTC()) })
	if err != nil {
		return err
	}
	return state.UpdateEach(ctx, taskIDs, cancelStart)
}

// distrustVolume cancels what is pending for a volume, and marks the volume as unverified.
func distrustVolume(tx *store.Tx, id string, now time.Time) error {
	vol, exists := tx.Volumes.Get(id)
	if !exists {
		return nil
	}
	u := &Use{Volume: vol, stored: vol}
	u.forgetOrders(now)
	u.unverify(now)
	return u.Put(tx)
}

// cancelStart shuts down a task that is not running yet. Its node would otherwise start it without waiting for the verification.
func cancelStart(tx *store.Tx, id string) error {
	t, exists := tx.Tasks.Get(id)
	if !exists {
		return nil
	}
	t = api.Clone(t)
	t.DesiredState = swarm.TaskStateShutdown
	t.Resumable = false
	return tx.Put(t)
}

// forgetOrders cancels the operation of a volume and all pending deletions of its data.
func (u *Use) forgetOrders(now time.Time) {
	v := u.Edit()
	if op := v.Operation; op != nil {
		if op.Phase == api.PhaseArriving { // if the data has already arrived, verification detects that from the data's identity
			v.Home = op.From
			v.Former = slices.DeleteFunc(v.Former, func(h api.FormerHome) bool { return h.NodeID == op.From && h.Aside == "" })
		}
		u.end("the cluster was restored or recovered", true, now)
	}
	v.Purge = false
	for i := range v.Former {
		v.Former[i].Moved = false
	}
	for i, c := range v.Copies {
		// The home node may have returned since the state was saved.
		v.Copies[i].HomeReadySince = time.Time{}
		v.Copies[i].Final = false
		if c.Unwanted {
			v.Copies[i] = api.VolumeCopy{NodeID: c.NodeID}
		}
	}
}

// unverify marks a volume as unverified, which makes its tasks wait until all nodes have been asked which
// data of the volume they have.
func (u *Use) unverify(now time.Time) {
	if u.Operation != nil {
		Group{u}.Fail("the data on the nodes differs from what the cluster expected", now)
	}
	v := u.Edit()
	v.State = api.VolumeLocating
	v.Unverified = true
}

// awaitsNodes reports whether nodes that have not answered may still connect to this leader.
func (p *planner) awaitsNodes(facts map[string]api.VolumeFacts) bool {
	for n := range p.view.Nodes.All() {
		if _, answered := facts[n.ID]; !answered && !n.HasLeft() {
			return !p.due(p.leading, reconnectTime)
		}
	}
	return false
}

// verify locates the data of a volume whose record may be out of date. Unlike find, it does not trust the
// stored tasks, and it never concludes that a volume that had data is empty.
func (l *Locator) verify(u *Use, facts map[string]api.VolumeFacts) location {
	if problem := l.nodes.silentNode(facts); problem != "" {
		return location{Problem: problem, Conflict: u.Conflict}
	}
	found := slices.DeleteFunc(identified(facts), func(f api.FoundData) bool {
		// Data with an unrelated identity may still belong to this volume, if the volume was removed and
		// recreated after the record was written.
		return !u.Data.Related(f.Data) && f.Data.Since.Before(u.Data.Since) && f.NodeID != u.Home
	})
	for _, f := range u.Conflict { // a conflict does not end because one of its nodes goes down
		if _, answered := facts[f.NodeID]; !answered && l.nodes.get(f.NodeID) != nil {
			found = append(found, f)
		}
	}
	if assumed, ok := l.assumedAtHome(u, facts, found); ok {
		found = append(found, assumed)
	}
	newest := u.newest(found)
	isRecorded := func(f api.FoundData) bool {
		return f.Data.ID == u.Data.ID && f.Replica || f.NodeID == u.Home && !f.Replica
	}
	if slices.ContainsFunc(newest, func(f api.FoundData) bool { return !isRecorded(f) }) {
		return l.choose(u, newest)
	}
	return l.verifyWithoutIdentity(u, facts)
}

// assumedAtHome returns the data that the home node has according to the volume's record. It is used when the
// home node has not reported a data identity.
func (l *Locator) assumedAtHome(u *Use, facts map[string]api.VolumeFacts, found []api.FoundData) (api.FoundData, bool) {
	home, answered := facts[u.Home]
	assumed := api.FoundData{NodeID: u.Home, Data: u.Data}
	switch {
	case u.Data.IsUnset() || !u.Created || l.nodes.get(u.Home) == nil:
		return assumed, false
	case answered:
		return assumed, home.HasData && home.Data.IsUnset()
	}
	accountedFor := func(f api.FoundData) bool {
		return !f.Replica && (f.NodeID == u.Home || f.Data.ID == u.Data.ID && l.nodes.hasRejoined(u.Home, f.NodeID))
	}
	return assumed, !slices.ContainsFunc(found, accountedFor)
}

// verifyWithoutIdentity locates the data of a volume when no data identity contradicts the record. Data
// without an identity may still be newer than the data on the home node.
func (l *Locator) verifyWithoutIdentity(u *Use, facts map[string]api.VolumeFacts) location {
	home, answered := facts[u.Home]
	if u.Home == "" || !u.Created && !home.HasData && home.Lost == "" {
		return l.search(u, facts)
	}
	homeHasNone := answered && !home.HasData && home.Data.IsUnset()
	var others []string
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		f := facts[id]
		_, hadReplica := u.CopyOn(id)
		unidentified := f.HasData && f.Data.IsUnset() && (u.Data.IsUnset() || !l.nodes.Up(id))
		if id != u.Home && unidentified && (hadReplica || u.isFormer(id) || homeHasNone || !answered) {
			others = append(others, id)
		}
	}
	switch {
	case len(others) == 0:
		return location{Home: u.Home, Created: true, Data: home.Data}
	case homeHasNone && len(others) == 1:
		return location{Home: others[0], Created: true}
	case !homeHasNone:
		others = append(others, u.Home)
	}
	return undecided(u, "it has data on "+l.nodes.list(others))
}

// resume makes a volume ready again, with the data that the verification has found.
func (l *Locator) resume(u *Use, at location, facts map[string]api.VolumeFacts, now time.Time) {
	v := u.Edit()
	v.State = api.VolumeReady
	v.Created = true
	home, answered := facts[at.Home]
	if !answered {
		return // the volume is verified again when its home node is back
	}
	if from := v.Home; from != at.Home {
		rejoined := at.Data.ID == v.Data.ID && !at.Data.IsUnset()
		if rejoined {
			v.Home = "" // The volume's former home node ID has no separate data that would have to be set aside.
		}
		u.changeHome(at.Home, now, false)
		v.Fresh, v.Notice, v.Bytes = false, "", 0
	}
	v.Unverified = false
	if slices.ContainsFunc(identified(facts), func(f api.FoundData) bool { return f.Replica && f.Data.ID == v.Data.ID }) {
		v.Identified = true // only a home node that had this identity can have sent the replica
	}
	u.setLost(l.LossAtHome(u, home), now)
	// Nodes that have not answered may have newer data. Starting a new generation makes it possible to detect
	// later that both copies were written to.
	switch {
	// The home node has an older version of the volume's data than it had before. Do not start a new data
	// generation, because that would hide this rollback.
	case u.isRolledBack(home):
	case !home.Data.IsUnset() && !v.Data.Replaces(home.Data):
		u.setData(home.Data.Next(now, v.Data))
	case v.Lost == "" || !home.Data.IsUnset():
		u.setData(v.Data.Next(now))
	}
}

// learnReplicas corrects the volume's list of replicas to match what the nodes report.
func (l *Locator) learnReplicas(u *Use, facts map[string]api.VolumeFacts) {
	for _, id := range slices.Sorted(maps.Keys(facts)) {
		r := facts[id].Replica
		c, listed := u.CopyOn(id)
		switch {
		case !l.nodes.Up(id) || c.Unwanted:
		case r == nil || !r.Complete:
			if listed && !c.At.IsZero() {
				*u.editCopy(id) = api.VolumeCopy{NodeID: id}
			}
		case !r.Data.IsUnset() && (listed || u.Data.Related(r.Data) || u.inConflict(r.Data)) && !c.At.Equal(r.At):
			*u.editCopy(id) = api.VolumeCopy{NodeID: id, At: r.At, Frozen: c.Frozen, Superseded: u.supersedes(r)}
		}
	}
}
