package volumeapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Restoration gives volumes the data of snapshots, in two steps. Prepare downloads all of them while their tasks keep
// running, and Commit replaces the data. Both can be repeated, also by a new leader. The restore of a single
// group of volumes takes both steps at once.
type Restoration struct {
	// ID must be the same in all repetitions.
	ID      string
	Volumes []VolumeRestore
	// Discard moves the replaced data of volumes to the trash, instead of setting it aside.
	Discard bool

	// request is set for a restore that takes both steps at once. ID is then the ID of its only operation.
	request *api.BackupRequest
}

// VolumeRestore is one volume or host path of a Restoration. It does not have to exist.
type VolumeRestore struct {
	Name string
	// Source is the name that the volume had when it was saved.
	Source, Snapshot string
	Plan             *api.BackupPlan
	// NodeID is the node that reads the snapshot, and becomes the home node.
	NodeID string
	// Labels and HostPath describe a volume that has no record yet.
	Labels   map[string]string
	HostPath string
	// Hostnames replaces the hostnames in the snapshot, if it is set.
	Hostnames []api.DataHostname
	// Notice names the origin of the data, if the snapshot cannot: the moments of an idle volume share one old snapshot.
	Notice string
}

// progressEvery is how often Prepare reports its progress.
const progressEvery = 500 * time.Millisecond

// Prepare returns when all snapshots are complete on their nodes. After an error, no data has changed. A volume that has
// no data is marked as awaited, so that no task starts with it until a restore has succeeded. progress may be nil.
func (r Restoration) Prepare(ctx context.Context, c *control.Control, progress func(bytes uint64)) error {
	if err := r.checkDestinations(ctx, c); err != nil {
		return err
	}
	err := update(ctx, c, func(v *store.View, survey *volumes.Survey) (volumes.Group, error) { return r.begin(v, survey, c.Now()) })
	if err == nil {
		err = r.await(ctx, c, func(op *api.VolumeOperation) bool { return op.Downloaded }, progress)
	}
	if err != nil && ctx.Err() == nil {
		return errors.Join(err, r.Cancel(ctx, c))
	}
	return err
}

// Commit stops the tasks that mount the volumes, and returns when the prepared data has taken the place of the old data.
func (r Restoration) Commit(ctx context.Context, c *control.Control) error {
	err := update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		for _, m := range r.Volumes {
			if u := survey.Volume(m.Name); u == nil || !r.hasBegun(u.Volume) {
				return nil, failureOf(m.Name, survey.View())
			}
		}
		g := r.inProgress(survey)
		for _, u := range g {
			op := api.Clone(u.Operation)
			op.Held, op.Discard = false, r.Discard
			u.Edit().Operation = op
		}
		return g, nil
	})
	if err != nil {
		return err
	}
	return r.await(ctx, c, func(*api.VolumeOperation) bool { return false }, nil)
}

// Cancel ends the restores that have not begun to replace data.
func (r Restoration) Cancel(ctx context.Context, c *control.Control) error {
	return update(ctx, c, func(_ *store.View, survey *volumes.Survey) (volumes.Group, error) {
		g := slices.DeleteFunc(r.inProgress(survey), func(u *volumes.Use) bool { return u.Operation.Phase == api.PhaseArriving })
		g.Fail("it was canceled", c.Now())
		return g, nil
	})
}

func (r Restoration) isRestoring(vol *api.Volume) bool {
	return vol.Operation != nil && vol.Operation.Restoration == r.ID
}

func (r Restoration) hasBegun(vol *api.Volume) bool {
	return vol.RestoredBy == r.ID || r.isRestoring(vol)
}

func (r Restoration) inProgress(survey *volumes.Survey) volumes.Group {
	return slices.DeleteFunc(slices.Clone(survey.Volumes), func(u *volumes.Use) bool { return !r.isRestoring(u.Volume) })
}

// checkDestinations returns an error if a node could download a volume's data, but not rename it into place.
func (r Restoration) checkDestinations(ctx context.Context, c *control.Control) error {
	names := map[string][]string{}
	for _, m := range r.Volumes {
		vol, isStored := c.View().Volumes.One(store.ByName, m.Name)
		if m.HostPath == "" && (!isStored || vol.Type != api.DataHostPath && !r.hasBegun(vol)) {
			names[m.NodeID] = append(names[m.NodeID], m.Name)
		}
	}
	for nodeID, names := range names {
		answers, err := awaitAnswer(ctx, c, names, nodeID)
		if err != nil {
			return err
		}
		node := control.NodeName(c.View(), nodeID)
		for name, f := range answers[nodeID].Volumes {
			if err := checkReplaceable(name, node, f, ""); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitAnswer is like inspect, but gives the node the time to connect to a new leader.
func awaitAnswer(ctx context.Context, c *control.Control, names []string, nodeID string) (answers api.VolumeAnswers, err error) {
	const connectTimeout = 30 * time.Second
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	notify.Until(limited, progressEvery, func() bool {
		answers = c.Volumes.InspectVolumes(limited, names, false, nodeID)
		_, hasAnswered := answers[nodeID]
		return hasAnswered || !volumes.NewSurvey(c.View()).Nodes.Up(nodeID)
	})
	return checkAnswers(c, answers, names, nodeID)
}

// begin starts a restore on each volume that has none yet. Volumes with the same old and new home node share an operation.
func (r Restoration) begin(v *store.View, survey *volumes.Survey, now time.Time) (g volumes.Group, _ error) {
	ids := map[[2]string]string{}
	for i, m := range r.Volumes {
		u, err := m.record(v, survey)
		if err != nil {
			return nil, err
		}
		if r.hasBegun(u.Volume) {
			continue
		}
		if err := r.checkNotBusy(u); err != nil {
			return nil, err
		}
		// Otherwise tasks could run on a new home node that has not received the data.
		if u.Operation != nil {
			volumes.Group{u}.Fail("the operation was replaced by a restore", now.UTC())
		}
		op := m.operationOn(u)
		if r.request != nil {
			op.ID = r.ID
			op.Limit = r.request.Limit
			op.Partial = r.request.Partial
			op.Implied = i > 0
		} else {
			route := [2]string{u.Home, m.NodeID}
			ids[route] = cmp.Or(ids[route], api.NewID())
			op.ID = ids[route]
			op.Restoration = r.ID
			op.Held = true
			op.Discard = r.Discard
			isEmptyPath := u.IsHostPath() && m.Plan.IsForPoints() // A restore point also has the host paths without files.
			if !u.Created && !isEmptyPath || u.Lost != "" || !survey.Nodes.IsMember(u.Home) {
				u.Edit().Awaited = true
			}
		}
		u.Edit().State = api.VolumeReady
		volumes.Group{u}.Begin(op, now)
		g = append(g, u)
	}
	return g, nil
}

func (m VolumeRestore) operationOn(u *volumes.Use) api.VolumeOperation {
	return api.VolumeOperation{
		Kind:      api.OperationRestore,
		From:      u.Home,
		To:        m.NodeID,
		Limit:     m.Plan.Limit,
		Backup:    m.Plan,
		Source:    m.Source,
		Snapshot:  m.Snapshot,
		Hostnames: m.Hostnames,
		Notice:    m.Notice,
	}
}

// record returns the volume that gets the data, which may be new.
func (m VolumeRestore) record(v *store.View, survey *volumes.Survey) (*volumes.Use, error) {
	u := survey.Volume(m.Name)
	switch {
	case u == nil && m.HostPath != "":
		u = survey.Add(m.Name)
	case u == nil:
		var err error
		if u, err = findOrAdd(v, survey, m.Name); err != nil {
			return nil, err
		}
	}
	if u.Version == 0 {
		if m.Labels != nil {
			u.Labels, u.Declared = m.Labels, m.Labels
		}
		if m.HostPath != "" {
			u.Type, u.HostPath = api.DataHostPath, m.HostPath
		}
	}
	return u, nil
}

// checkNotBusy returns an error if a volume is busy with something that the restore may not end. A restore in two steps
// may end a backup, or a restore that was prepared and then abandoned.
func (r Restoration) checkNotBusy(u *volumes.Use) error {
	switch op := u.Operation; {
	case r.request != nil:
		return checkIdleOrForced(u, r.request.Force)
	case op != nil && (op.Kind == api.OperationBackup || op.Held):
	case op != nil || u.State == api.VolumeRemoving || u.State == api.VolumeShared:
		return checkIdle(u)
	}
	return nil
}

// await waits until each volume is restored, or its operation is as far as isEnough wants.
func (r Restoration) await(
	ctx context.Context, c *control.Control, isEnough func(*api.VolumeOperation) bool, progress func(bytes uint64),
) error {
	feed := c.Watch(api.KindVolume)
	defer feed.Close()
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		v, _, _ := feed.TakeView()
		isDone := true
		transferred := map[string]uint64{}
		for _, m := range r.Volumes {
			vol, isStored := v.Volumes.One(store.ByName, m.Name)
			switch {
			case !isStored || !r.hasBegun(vol):
				return failureOf(m.Name, v)
			case !r.isRestoring(vol):
				continue
			case vol.Operation.Phase == api.PhaseArriving && vol.Problem != "" && c.Now().Sub(vol.Operation.Since) > arrivalTimeout:
				return fmt.Errorf("restore volume %s: %s; the cluster keeps trying", m.Name, vol.Problem)
			}
			isDone = isDone && isEnough(vol.Operation)
			if _, isCounted := transferred[vol.Operation.ID]; !isCounted && progress != nil && c.Transferred != nil {
				transferred[vol.Operation.ID] = c.Transferred(vol.Operation)
			}
		}
		if isDone {
			return nil
		}
		if progress != nil {
			var sum uint64
			for _, bytes := range transferred {
				sum += bytes
			}
			progress(sum)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
		case <-tick.C:
		}
	}
}

// arrivalTimeout is how long Commit waits for a node that cannot rename the data into place.
const arrivalTimeout = 2 * time.Minute

// failureOf returns the error for a volume whose restore has ended without its data.
func failureOf(name string, v *store.View) error {
	why := "the volume was removed, or another operation has replaced the restore"
	if vol, isStored := v.Volumes.One(store.ByName, name); isStored && vol.Outcome != nil && vol.Outcome.Failed {
		why = vol.Outcome.Text
	}
	return fmt.Errorf("restore volume %s: %s", name, why)
}
