package backups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Machine is a server that is in no cluster, or alone in an empty one.
type Machine struct {
	// CheckSpace returns an error unless there is room for more bytes at each host path. The path "" stands for the
	// engine's volumes and images.
	CheckSpace func(ctx context.Context, needs map[string]uint64) error
	// Restore makes the server the manager of the cluster whose state it reads, in the format of package backup.
	Restore func(state io.Reader) error
}

var (
	errStackWithoutCluster = refuse(`--stack restores into a running cluster, and this server is in none: ` +
		`run "shoal swarm init" first, or leave out --stack to restore everything`)
	errRestoringCluster = refuse(`the cluster is still being restored: "shoal backup restore" waits for that`)
)

// RestoreCluster makes a server the manager of the cluster in a backup. The state that it starts from keeps all services
// waiting, and asks the leader to restore the rest, so the restore goes on after a crash.
func RestoreCluster(ctx context.Context, open Opener, r api.RestoreRequest, m Machine) (status api.RestoreStatus, _ error) {
	if err := validateRestore(r); err != nil {
		return status, err
	}
	if r.Stack != "" {
		return status, errStackWithoutCluster
	}
	archive, err := openForRequest(ctx, open, OpenOptions{FullBackupAccess: r.FullBackupAccess})
	if err != nil {
		return status, err
	}
	defer archive.Close()
	b, notes, err := choose(ctx, archive, r, nil)
	if err == nil {
		err = m.CheckSpace(ctx, b.spaceNeeded())
	}
	if err != nil {
		return status, refusal(fmt.Errorf("%w; nothing was changed", err))
	}
	restore := newRestore(r, archive, b, slices.Concat(notes, b.missingNotes()))
	restore.Status.Phase = api.RestoreNodes
	restore.Status.Volumes = clusterPlan(b).Volumes
	err = readState(ctx, archive, b.stateID(), func(state *store.Store, rest *bufio.Reader) error {
		if err := prepareState(ctx, state, restore, archive.ID(), b); err != nil {
			return err
		}
		return pipe(func(w io.Writer) error { return backup.Write(w, b.Header, stateAndRest{state.View(), rest}) }, m.Restore)
	})
	return restore.Status, refusal(err)
}

// spaceNeeded returns the bytes that a restore writes; see Machine.CheckSpace.
func (b Backup) spaceNeeded() map[string]uint64 {
	// An image is kept both as it was saved, and unpacked.
	needs := map[string]uint64{"": b.StateBytes + 2*imageBytes(b.Images)}
	for _, d := range b.Data {
		needs[d.HostPath] += uint64(d.Size.Bytes)
	}
	return needs
}

// stateAndRest writes a changed state, followed by the project files of the original.
type stateAndRest struct {
	view *store.View
	rest io.Reader
}

func (s stateAndRest) WriteTo(w io.Writer) (int64, error) {
	n, err := s.view.WriteTo(w)
	if err == nil {
		_, err = io.Copy(w, s.rest)
	}
	return n, err
}

// prepareState changes the state of a backup so that the new manager starts no task.
func prepareState(ctx context.Context, state *store.Store, restore *api.Restore, repository string, b Backup) error {
	v := state.View()
	var edits []func(*store.Tx) error
	put := func(o api.Object) { edits = append(edits, func(tx *store.Tx) error { return tx.Put(o) }) }
	remove := func(o api.Object, id string) {
		edits = append(edits, func(tx *store.Tx) error { return tx.Delete(o.Kind(), id) })
	}
	for old := range v.Restores.All() {
		remove(old, old.ID)
	}
	for s := range v.Services.All() {
		s = api.Clone(s)
		s.AwaitsRestore = true
		put(s)
	}
	for t := range v.Tasks.By(store.ByNode, b.Header.Manager.NodeID) {
		edits = append(edits, func(tx *store.Tx) error { return dropTask(tx, t.ID) })
	}
	for t := range v.FullBackupTargets.All() {
		t = resumedTarget(t, restore.Request.FullBackupAccess, repository, b)
		if t.Plan.Every > 0 {
			note := fmt.Sprintf("the scheduled backups to %s continue from this server, as a history of their own; "+
				`if this is a rehearsal, run "shoal backup save --all --every 0 %[1]s"`, t.Plan.Target.URL)
			restore.Status.Notes = append(restore.Status.Notes, note)
		}
		put(t)
	}
	for p := range v.StackPreviews.All() {
		if b.omitsPreview(v, p.Stack) && !p.Ending {
			p = api.Clone(p)
			p.Until = time.Now().UTC() // The leader removes a preview that has expired.
			put(p)
			restore.Status.Notes = append(restore.Status.Notes, "preview "+p.Stack+" is removed, because backups have no previews: deploy it again")
		}
	}
	restore.Status.Notes = bounded(restore.Status.Notes)
	put(api.Clone(restore))
	for _, edit := range edits {
		if err := state.Update(ctx, edit); err != nil {
			return fmt.Errorf("prepare the cluster's state: %w", err)
		}
	}
	return nil
}

// dropTask forgets a task whose container is lost with its node. It does not count as a failure of its service.
func dropTask(tx *store.Tx, id string) error {
	t, exists := tx.Tasks.Get(id)
	switch {
	case !exists || api.Terminal(t.Status.State):
		return nil
	case t.OneOff != nil: // Clients and updates wait for its result.
		t = api.Clone(t)
		t.DesiredState = swarm.TaskStateShutdown
		return tx.Put(t)
	}
	return tx.Delete(api.KindTask, id)
}

// resumedTarget returns the record of a target as a restored cluster continues with it. A backup has the state from
// before its own end.
func resumedTarget(t *api.FullBackupTarget, access api.FullBackupAccess, repository string, b Backup) *api.FullBackupTarget {
	if t.Repository == repository && t.Run != nil {
		t = withOutcome(t, api.FullBackupOutcome{RunID: t.Run.ID, At: b.At(), Backup: new(b.summary(b.history()))}, &b)
	}
	t = api.Clone(t)
	if t.Repository == repository && t.Plan.Every > 0 {
		t.Plan.FullBackupAccess = access
	}
	t.Run, t.Continuous, t.DueFrom = nil, nil, time.Now().UTC()
	return t
}

// repeatTime is how long a repeated command still reports the success of the restore that it has lost sight of.
const repeatTime = time.Hour

// repeatClusterRestore handles a request to restore the cluster that it is sent to. last is nil if that was never restored.
func repeatClusterRestore(
	ctx context.Context, c *control.Control, open Opener, r api.RestoreRequest, last *api.Restore,
) (api.RestoreStatus, error) {
	switch {
	case last != nil && len(last.Status.Problems) > 0:
		if isRepetition(r, last) {
			r.Backup = last.Status.Backup // The cluster may have saved newer backups, which lack the same data.
		}
		return begin(ctx, c, open, r, func(_ Archive, b Backup) error {
			if b.Header.ClusterID != c.View().Cluster().ID {
				return errors.New("the backup is of another cluster than the one that is being restored here")
			}
			return nil
		})
	case last != nil && isRepetition(r, last) && c.Now().Sub(last.Status.EndedAt) < repeatTime:
		status := last.Status
		status.Notes = append(slices.Clip(status.Notes), "this restore had already ended, so nothing was restored again")
		return status, nil
	}
	return api.RestoreStatus{}, errInCluster(c.View())
}

// errInCluster says why the leader of a cluster does not restore another cluster.
func errInCluster(v *store.View) error {
	if err := checkNoContent(v); err != nil {
		return err
	}
	// Only the node itself can replace its cluster, so the client has to send the request to another endpoint.
	return refusal(api.WithCode(errors.New("this server is already in a cluster, which is empty: "+
		`run "shoal swarm leave --force" first`), api.ReasonClusterEmpty))
}

// restoreAwaited restores the built images, and the volumes that wait for their data. One failure does not stop the rest.
func (r *restorer) restoreAwaited(ctx context.Context) {
	r.problems = append(r.problems, r.restoreImages(ctx, r.backup.neededImages(r.View()))...)
	var awaited []Data
	for _, u := range volumes.NewSurvey(r.View()).Volumes {
		switch d, isSaved := r.backup.data(u.Name); {
		case u.Awaited && isSaved:
			awaited = append(awaited, d)
		case u.Awaited && len(u.Users) > 0:
			r.problem(`volume %s is not in this backup, so its services wait: see "shoal volume status %[1]s"`, u.Name)
		}
	}
	report, done := r.step("restoring volumes", dataBytes(awaited)), uint64(0)
	for _, unit := range unitsOf(awaited) {
		restoration := volumeapi.Restoration{ID: r.id + "/" + unit[0].Name}
		for _, d := range unit {
			restoration.Volumes = append(restoration.Volumes, r.volumeRestore(d, r.self))
		}
		err := checkOverlaps(unit)
		if err == nil {
			err = restoration.Prepare(ctx, r.Control, func(bytes uint64) { report(done + bytes) })
		}
		if err == nil {
			err = restoration.Commit(ctx, r.Control)
		}
		if err != nil {
			r.problem("%v", err)
		}
		done += dataBytes(unit)
	}
}

func (r *restorer) volumeRestore(d Data, nodeID string) volumeapi.VolumeRestore {
	plan := r.archive.Plan()
	plan.Limit = r.request.Limit
	return volumeapi.VolumeRestore{
		Name: d.Name, Source: d.Name, Snapshot: d.Snapshot, Plan: plan, NodeID: nodeID, HostPath: d.HostPath,
		Notice: "the backup of " + r.backup.timeOf(d),
	}
}

// unitsOf splits data into the sets that are restored together: groups, and host paths that have files in common.
func unitsOf(all []Data) (units [][]Data) {
	for _, d := range all {
		joined := []Data{d}
		units = slices.DeleteFunc(units, func(unit []Data) bool {
			isRelated := slices.ContainsFunc(unit, func(o Data) bool { return o.Group == d.Group || overlap(o, d) })
			if isRelated {
				joined = slices.Concat(unit, joined)
			}
			return isRelated
		})
		units = append(units, joined)
	}
	return units
}

func overlap(a, b Data) bool {
	return a.HostPath != "" && b.HostPath != "" && api.PathsOverlap(a.HostPath, b.HostPath)
}

// checkOverlaps returns an error if one server cannot hold the host paths that several nodes had.
func checkOverlaps(unit []Data) error {
	for _, a := range unit {
		for _, b := range unit {
			if overlap(a, b) && a.NodeID != b.NodeID {
				return fmt.Errorf(`the host paths %s (%s) and %s (%s) were on two nodes, and do not fit on one: add a node, `+
					`and restore each with "shoal volume restore --node"`, a.HostPath, a.Name, b.HostPath, b.Name)
			}
		}
	}
	return nil
}
