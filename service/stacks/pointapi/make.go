package pointapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

const (
	// nodeTimeout is how long a point waits for a node that is up and does not answer, as after a change of leaders.
	nodeTimeout = 20 * time.Second
	// autoTimeout limits how long a point with the policy auto delays a deployment.
	autoTimeout = 5 * time.Minute
	// rollbackTimeout limits how long a point delays a rollback, which is often urgent.
	rollbackTimeout = 10 * time.Second
	// removalTimeout is how long a new point waits for an old one to make room.
	removalTimeout = time.Minute
)

// Make saves the data of a stack for its deployment in progress, or for a one-off command. It returns once the data may
// change, or, for a point that the user has demanded, once the nodes have it on their disks. A point that cannot be made
// is no error.
func Make(ctx context.Context, c *control.Control, stack string, r api.PointRequest) (api.PointResult, error) {
	if err := mayMake(c, stack, r); err != nil {
		return api.PointResult{}, err
	}
	if r.Purpose == api.PointForOneOff {
		r.Deployment = api.NewID()
	}
	if r.Policy != api.PointsAuto && r.Policy != api.PointsAlways {
		return api.PointResult{}, control.Invalid("Policy %.50q: must be auto or always", r.Policy)
	}
	if r.IsForMigration {
		r.Policy = api.PointsAlways
	}
	m := &maker{c: c, request: r, survey: volumes.NewSurvey(c.View())}
	if err := m.choose(stack); err != nil {
		return api.PointResult{}, err
	}
	if d := deployments.InProgress(c.View(), stack); d != nil && d.Status.RollbackTo != 0 && r.Purpose == api.PointForDeployment {
		m.isForRollback = true
		m.request.Policy = api.PointsAuto // No policy makes a rollback wait.
	}
	if r.Purpose == api.PointForBuild {
		if err := m.startFirstPass(ctx); err != nil {
			return api.PointResult{Skipped: err.Error()}, ctx.Err()
		}
		return api.PointResult{}, nil
	}
	if earlier, exists := c.View().RestorePoints.One(store.ByName, r.Deployment); exists {
		m.point = api.Clone(earlier)
	} else if len(m.chosen.gaps) > 0 && (r.IsForMigration || len(m.chosen.volumes) == 0) {
		return api.PointResult{Skipped: describeGaps(m.chosen.gaps)}, nil
	} else if len(m.chosen.volumes) == 0 {
		return api.PointResult{LeftOut: m.chosen.leftOut}, nil
	} else if err := m.reuseOneOffPoint(ctx); err != nil {
		return api.PointResult{}, err
	}
	err := m.make(ctx)
	if err != nil && m.point.OneOff && m.point.State == api.PointReading {
		// No deployment repeats the request. If this fails, the stack's next point replaces the record.
		_ = markForRemoval(context.WithoutCancel(ctx), c, m.point.ID)
	}
	if errors.Is(err, errNoData) {
		return api.PointResult{}, nil
	}
	if _, isSkipped := errors.AsType[skipped](err); isSkipped && ctx.Err() == nil {
		return api.PointResult{Skipped: err.Error()}, markForRemoval(ctx, c, m.point.ID)
	}
	if err != nil {
		return api.PointResult{}, errors.Join(ctx.Err(), err)
	}
	return api.PointResult{Point: new(statusOf(m.point))}, nil
}

var errNoData = errors.New("the stack has no data yet")

// skipped is the reason why a point cannot be made. Other errors are those of the leader.
type skipped struct{ error }

func (s skipped) Unwrap() error { return s.error }

func skip(format string, args ...any) error { return skipped{fmt.Errorf(format, args...)} }

type maker struct {
	c       *control.Control
	request api.PointRequest
	survey  *volumes.Survey
	chosen  choice
	point   *api.RestorePoint
	// isForRollback is set for a rollback without data.
	isForRollback bool
}

// choose decides which data the point gets, and which release it belongs to.
func (m *maker) choose(stack string) error {
	m.point = &api.RestorePoint{Meta: api.Meta{ID: api.NewID()}, Stack: stack, Deployment: m.request.Deployment, State: api.PointReading}
	if m.request.Purpose == api.PointForPreview {
		preview, err := originalOf(m.c, stack)
		if err == nil {
			m.chosen = chooseForPreview(m.survey, preview.Of, m.request.Volumes)
		}
		return err
	}
	ended := releases.Ended(m.survey.View(), stack)
	if len(ended) == 0 {
		return nil // There is no code to return to.
	}
	last := releases.LastDeployed(ended)
	m.point.Release, m.point.ReleaseID = last.Number, last.Release.ID
	switch m.request.Purpose {
	case api.PointForDeployment, api.PointForOneOff, api.PointForBuild, api.PointForUndo:
		m.point.OneOff = m.request.Purpose == api.PointForOneOff
		m.chosen = chooseForStack(m.survey, stack, m.request)
	default:
		return control.Invalid("Purpose %.50q: must be undo, preview, one-off, build or empty", m.request.Purpose)
	}
	return nil
}

func (m *maker) make(ctx context.Context) error {
	if m.point.State == api.PointReading {
		if err := m.read(ctx); err != nil {
			return err
		}
	}
	if m.point.State == api.PointRemoving || m.waitsUntilStored() {
		_, err := awaitComplete(ctx, m.c, m.point.ID)
		return err
	}
	return nil
}

// awaitComplete returns a point once its nodes have stored it.
func awaitComplete(ctx context.Context, c *control.Control, id string) (*api.RestorePoint, error) {
	feed := c.Watch(api.KindRestorePoint, api.KindNode)
	defer feed.Close()
	for {
		v, _, _ := feed.TakeView()
		p, exists := v.RestorePoints.Get(id)
		if !exists || p.State == api.PointRemoving {
			return nil, skip("a node could not store the data: see the log of the leader's daemon")
		}
		if p.State == api.PointComplete {
			return p, nil
		}
		for _, part := range p.Volumes {
			if !isUp(v, part.NodeID) {
				return nil, skip("node %s is down", control.NodeName(v, part.NodeID))
			}
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-feed.Ready():
		}
	}
}

// read has the nodes read the volumes. The record comes first, so that no node ever has a point that no leader removes.
func (m *maker) read(ctx context.Context) error {
	limited, timeout := ctx, autoTimeout
	if m.isForRollback {
		timeout = rollbackTimeout
	}
	if m.request.Policy == api.PointsAuto {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	parts, err := m.measure(limited)
	if err != nil {
		return err
	}
	if len(parts) == 0 {
		return errNoData
	}
	m.point.Volumes, m.point.LeftOut = parts, m.chosen.leftOut
	if err := m.store(ctx); err != nil {
		return err
	}
	err = m.snapshot(limited)
	for api.ReasonOf(err).Code == api.ReasonNoRoomForPoint && m.makeRoom(limited) {
		err = m.snapshot(limited)
	}
	if err != nil && limited.Err() != nil {
		return skip("reading the data took more than %s", units.HumanDuration(timeout))
	}
	if err != nil {
		return err
	}
	m.point.State = api.PointStoring
	return m.store(ctx)
}

func (m *maker) store(ctx context.Context) error {
	return m.c.Store.Update(ctx, func(tx *store.Tx) error {
		next := api.Clone(m.point)
		if stored, exists := tx.RestorePoints.Get(next.ID); exists {
			if stored.State == api.PointRemoving {
				return skipped{errRemoved}
			}
			next.Meta = stored.Meta
		}
		return errors.Join(control.CheckDeployment(ctx, tx), tx.Put(next))
	})
}

// measure returns the parts of the point with their sizes. The size is 0 if a volume has too many files to measure. It
// takes the host paths out of the choice that no task has created yet.
func (m *maker) measure(ctx context.Context) (parts []api.PointVolume, _ error) {
	var names, nodes []string
	for _, u := range m.chosen.volumes {
		if !m.survey.Nodes.Up(u.Home) {
			return nil, skip("%s is on a node that is not available: %s", nameOf(u), m.survey.Nodes.WhyUnavailable(u.Home))
		}
		names, nodes = append(names, u.InspectName()), append(nodes, u.Home)
	}
	nodes = slices.Compact(slices.Sorted(slices.Values(nodes)))
	answers := inspect(ctx, m.c, names, nodes)
	isUnmeasured := func(u *volumes.Use) bool {
		facts := answers[u.Home].Volumes[u.InspectName()]
		return facts.HasData && facts.Bytes == nil
	}
	if len(answers) == len(nodes) && slices.ContainsFunc(m.chosen.volumes, isUnmeasured) {
		answers = inspect(ctx, m.c, names, nodes) // The first attempt has filled the kernel's caches.
	}
	m.chosen.volumes = slices.DeleteFunc(m.chosen.volumes, func(u *volumes.Use) bool {
		facts, hasAnswered := answers[u.Home].Volumes[u.InspectName()]
		return !u.Created && hasAnswered && !facts.Exists && facts.Lost == ""
	})
	var total uint64
	for _, u := range m.chosen.volumes {
		part := api.PointVolume{Name: u.Name, NodeID: u.Home}
		answer, hasAnswered := answers[u.Home]
		switch bytes := answer.Volumes[u.InspectName()].Bytes; {
		case !hasAnswered:
			return nil, skip("node %s does not report the size of %s", m.survey.Nodes.Name(u.Home), nameOf(u))
		case bytes != nil:
			part.Bytes = *bytes
		case isUnmeasured(u) && m.request.Policy == api.PointsAuto:
			return nil, skip("%s has too many files to be saved quickly", nameOf(u))
		}
		total += part.Bytes
		parts = append(parts, part)
	}
	if total > api.MaxAutoPoint && m.request.Policy == api.PointsAuto {
		return nil, skip("the stack has %s of data, and the default limit is %s", size(total), size(api.MaxAutoPoint))
	}
	return parts, nil
}

// inspect asks nodes for the sizes of volumes and for their free space.
func inspect(ctx context.Context, c *control.Control, names, nodes []string) (answers api.VolumeAnswers) {
	limited, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	notify.Until(limited, time.Second/4, func() bool {
		answers = c.Volumes.InspectVolumes(limited, names, true, nodes...)
		return len(answers) == len(nodes)
	})
	return answers
}

// autoPause limits the pause of a point that no user has demanded. An application that stands still for longer is down.
const autoPause = 5 * time.Second

func (m *maker) snapshot(ctx context.Context) error {
	parts := slices.Clone(m.point.Volumes)
	job := api.VolumeJob{Backup: api.PointsPlan(), Point: m.point.ID}
	if m.request.Policy == api.PointsAuto {
		job.PointPause = autoPause
	}
	results := volumes.Snapshot(ctx, m.c.Store, m.c.Volumes, volumes.SnapshotRequest{
		Volumes:      m.chosen.volumes.Names(),
		Job:          job,
		RetryTimeout: nodeTimeout,
		ForNode: func(nodeID string, job *api.VolumeJob) {
			for _, part := range m.point.Volumes {
				if part.NodeID == nodeID {
					job.PointBytes += part.Bytes
				}
			}
			if !m.waitsUntilStored() {
				job.PointDelay = storeDelay(job.PointBytes)
				job.PointOfReplaced = m.isAboutToBeReplaced()
			}
		},
	})
	var failure error
	hasMoved := false
	for i, saved := range results {
		if saved.Err != nil && failure == nil {
			failure = skip("%s: %w", nameOf(m.chosen.volumes[i]), saved.Err)
		}
		if saved.NodeID != "" && saved.NodeID != parts[i].NodeID {
			parts[i].NodeID, hasMoved = saved.NodeID, true
		}
		parts[i].At, parts[i].Paused = saved.Snapshot.At, saved.Paused
	}
	m.point.Volumes = parts
	if failure != nil && hasMoved {
		return errors.Join(failure, m.store(ctx)) // The removal must reach the new node.
	}
	return failure
}

// makeRoom removes the stack's oldest point that it can do without, and reports whether there was one.
func (m *maker) makeRoom(ctx context.Context) bool {
	spare := expendable(m.c.View(), m.point.Stack)
	if len(spare) == 0 || m.point.OneOff || m.isForRollback || markForRemoval(ctx, m.c, spare[0].ID) != nil {
		return false
	}
	limited, cancel := context.WithTimeout(ctx, removalTimeout)
	defer cancel()
	isGone := func(v *store.View) bool {
		_, exists := v.RestorePoints.Get(spare[0].ID)
		return !exists
	}
	return awaitView(limited, m.c, isGone) == nil
}

func size(bytes uint64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }
