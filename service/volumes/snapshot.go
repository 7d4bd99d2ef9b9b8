package volumes

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// SnapshotRequest says which data Snapshot saves, and where.
type SnapshotRequest struct {
	// Volumes names volumes and host paths.
	Volumes []string
	// Job is the template of the nodes' jobs. It needs a Backup, whose Keep is ignored: no older backup is removed.
	Job api.VolumeJob
	// ForNode, if set, completes the job for a node.
	ForNode func(nodeID string, job *api.VolumeJob)
	// RetryTimeout is how long a pause waits for a node that cannot be reached, or for data that is changing its home
	// node. The default is two minutes.
	RetryTimeout time.Duration
	// Progress, if set, is called with the bytes that all jobs have sent so far. Calls may be concurrent.
	Progress func(bytes uint64)
}

// Saved is the result of Snapshot for one volume.
type Saved struct {
	Name, NodeID string
	// Snapshot has only the time, by the leader's clock, if the node is still storing a restore point.
	Snapshot   api.VolumeSnapshot
	Repository api.RepositoryReport
	SSHHostKey string
	Warnings   []string
	Paused     time.Duration
	// Separate is set if the volume was saved, but not in one pause with the data that it should have been read with. It
	// is the reason why that pause has failed.
	Separate error
	Err      error
}

// Snapshot backs up volumes, and returns a result for each name in the request. All data of a stack on one node is read
// in one pause. Across nodes, dependencies are read before the services that depend on them, and nodes that depend on
// each other pause together. A group that fails does not stop the others. Snapshot stores nothing, so its caller has to
// repeat it on a new leader.
func Snapshot(ctx context.Context, st *store.Store, nodes control.VolumeNodes, r SnapshotRequest) []Saved {
	s := &snapshotter{SnapshotRequest: r, store: st, nodes: nodes, slots: map[string]chan struct{}{}}
	s.RetryTimeout = cmp.Or(r.RetryTimeout, longRetryTimeout)
	results := make([]Saved, len(r.Volumes))
	var running sync.WaitGroup
	for _, app := range NewSurvey(st.View()).Applications(r.Volumes) {
		running.Go(func() {
			for name, saved := range s.saveApplication(ctx, app.Volumes) {
				results[slices.Index(r.Volumes, name)] = saved
			}
		})
	}
	running.Wait()
	return results
}

type snapshotter struct {
	SnapshotRequest
	store *store.Store
	nodes control.VolumeNodes
	sent  atomic.Uint64

	mu    sync.Mutex
	slots map[string]chan struct{} // by node ID
}

// savedVolumes has results by volume name.
type savedVolumes map[string]Saved

// findError returns one of the errors that match, or nil.
func (all savedVolumes) findError(matches func(error) bool) error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].Err; err != nil && matches(err) {
			return err
		}
	}
	return nil
}

var errMoved = errors.New("it has moved to another node during the backup")

// maxPlans is how often an application is read if its volumes keep moving.
const maxPlans = 3

// saveApplication starts again if a volume has moved, because the volume then belongs in another pause.
func (s *snapshotter) saveApplication(ctx context.Context, names []string) savedVolumes {
	for plans := 1; ; plans++ {
		results := saveStages(ctx, planStages(NewSurvey(s.store.View()), names), s.saveSet)
		if plans == maxPlans || results.findError(func(err error) bool { return errors.Is(err, errMoved) }) == nil {
			return results
		}
	}
}

// saveStages saves one stage after another, and the sets of a stage concurrently.
func saveStages(ctx context.Context, stages []stage, save func(context.Context, pauseSet) savedVolumes) savedVolumes {
	results := savedVolumes{}
	for _, sets := range stages {
		each := make([]savedVolumes, len(sets))
		var running sync.WaitGroup
		for i, set := range sets {
			running.Go(func() { each[i] = save(ctx, set) })
		}
		running.Wait()
		for _, saved := range each {
			maps.Copy(results, saved)
		}
	}
	return results
}

// saveSet saves the groups of a set in one pause. One group can make that pause fail, so the groups that have no snapshot
// afterwards get a pause each.
func (s *snapshotter) saveSet(ctx context.Context, set pauseSet) savedVolumes {
	groups := set.groups()
	if len(groups) == 1 {
		return s.saveWithRetries(ctx, set)
	}
	if node := s.findOldNode(set); node != "" {
		results := saveStages(ctx, planSeparateStages(NewSurvey(s.store.View()), groups), s.saveWithRetries)
		for name, saved := range results {
			saved.Warnings = append(saved.Warnings, "it was not read in one pause with the rest of its stack: upgrade node "+node)
			results[name] = saved
		}
		return results
	}
	together := s.saveWithRetries(ctx, set)
	if s.Job.Point != "" || ctx.Err() != nil {
		return together // A restore point has all of its data, or is not made.
	}
	failed := slices.DeleteFunc(groups, func(names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			return together[name].Err == nil || errors.Is(together[name].Err, errMoved)
		})
	})
	for name, saved := range saveStages(ctx, planSeparateStages(NewSurvey(s.store.View()), failed), s.attempt) {
		if saved.Err == nil {
			saved.Separate = together[name].Err
		}
		together[name] = saved
	}
	return together
}

// findOldNode returns the name of a node of a set that would save several groups as one, or "".
func (s *snapshotter) findOldNode(set pauseSet) string {
	nodes := NodeView{view: s.store.View()}
	for _, b := range set {
		if nodes.Up(b.nodeID) && !nodes.get(b.nodeID).Supports(api.Version07) {
			return nodes.Name(b.nodeID)
		}
	}
	return ""
}

// saveWithRetries makes attempts until each volume is saved, or has an error that is not temporary.
func (s *snapshotter) saveWithRetries(ctx context.Context, set pauseSet) savedVolumes {
	var failing time.Time
	for {
		began := time.Now()
		results := s.attempt(ctx, set)
		if failing.IsZero() || time.Since(began) > s.RetryTimeout {
			failing = time.Now()
		}
		isTemporary := results.findError(errdefs.IsUnavailable) != nil
		if !isTemporary || time.Since(failing) >= s.RetryTimeout || !notify.Sleep(ctx, reachAgain+time.Since(failing)/4) {
			return results
		}
	}
}

// takeSlots waits until each node of a set runs fewer than routinePerNode jobs of the snapshot.
func (s *snapshotter) takeSlots(set pauseSet) (release func()) {
	var slots []chan struct{}
	s.mu.Lock()
	for _, b := range set {
		if s.slots[b.nodeID] == nil {
			s.slots[b.nodeID] = make(chan struct{}, routinePerNode)
		}
		slots = append(slots, s.slots[b.nodeID])
	}
	s.mu.Unlock()
	for _, slot := range slots {
		slot <- struct{}{}
	}
	return func() {
		for _, slot := range slots {
			<-slot
		}
	}
}

func (s *snapshotter) attempt(ctx context.Context, set pauseSet) savedVolumes {
	release := s.takeSlots(set)
	defer release()
	survey := NewSurvey(s.store.View())
	results := savedVolumes{}
	var jobs []*snapshotJob
	for _, b := range set {
		if j := s.prepareJob(survey, b, results); j != nil {
			jobs = append(jobs, j)
		}
	}
	// The other volumes would be saved again in each attempt.
	if err := results.findError(errdefs.IsUnavailable); err != nil {
		for name, saved := range results {
			saved.Err = cmp.Or(saved.Err, err)
			results[name] = saved
		}
		return results
	}
	s.runJobs(ctx, jobs)
	for _, j := range jobs {
		for i, u := range j.volumes {
			saved := results[u.Name]
			saved.Err = cmp.Or(j.err, s.checkUnmoved(u))
			if saved.Err == nil {
				saved.fill(j.answer, i == 0)
			}
			results[u.Name] = saved
		}
	}
	return results
}

// prepareJob adds the volumes of a batch to results, with an error if they cannot be read now. It returns the job for the
// others, or nil if there are none.
func (s *snapshotter) prepareJob(survey *Survey, b batch, results savedVolumes) *snapshotJob {
	var readable Group
	var without []string
	for _, name := range b.names() {
		u := survey.Volume(name)
		saved := Saved{Name: name, Err: survey.whyNoSnapshot(u)}
		if saved.Err == nil && u.Home != b.nodeID {
			saved.Err = errMoved
		}
		if saved.Err == nil {
			saved.NodeID = u.Home
			readable = append(readable, u)
		} else {
			without = append(without, name)
		}
		results[name] = saved
	}
	if len(readable) == 0 {
		return nil
	}
	job := s.jobFor(survey, readable, without)
	if len(b.groups) > 1 {
		job.Groups = b.groups
	}
	return &snapshotJob{nodeID: b.nodeID, volumes: readable, job: job}
}

// whyNoSnapshot returns an error if a volume cannot be read now. The volume may be nil.
func (s *Survey) whyNoSnapshot(u *Use) error {
	switch {
	case u == nil || u.State == api.VolumeShared || u.State == api.VolumeRemoving:
		return errors.New("it has no home node")
	case len(u.Conflict) > 0:
		return errors.New("it needs a decision: " + u.Problem)
	case u.Home != "" && !s.Nodes.Up(u.Home):
		return errors.New(s.Nodes.WhyUnavailable(u.Home))
	case u.State != api.VolumeReady || u.Unverified:
		return errdefs.ErrUnavailable.WithMessage("the leader is still looking for its data")
	case isSwitching(u.Operation):
		return errdefs.ErrUnavailable.WithMessage("a " + string(u.Operation.Kind) + " is replacing its data")
	case !u.Created && !u.IsHostPath(): // The node knows better than the record whether a host path exists.
		return errors.New("no task has run with it yet")
	case u.Lost != "":
		return errors.New(api.VolumeMissing(u.Name, s.Nodes.Name(u.Home), u.Lost))
	case u.Home == "":
		return errors.New("it has no home node")
	}
	if why := s.WhyNoBackup(u); why != "" {
		return errors.New(why)
	}
	return nil
}

func isSwitching(op *api.VolumeOperation) bool {
	return op != nil && (op.Phase == api.PhaseStopping || op.Phase == api.PhaseArriving)
}

// checkUnmoved returns an error if a volume's directory may have changed its role while the node was reading it.
func (s *snapshotter) checkUnmoved(was *Use) error {
	now, ok := s.store.View().Volumes.One(store.ByName, was.Name)
	isArriving := ok && now.Operation != nil && now.Operation.Phase == api.PhaseArriving
	isReplaced := ok && !was.Data.IsUnset() && now.Data.ID != was.Data.ID
	if !ok || now.Home != was.Home || isArriving || isReplaced {
		return errdefs.ErrUnavailable.WithMessage("its data was moved or replaced while it was being read")
	}
	return nil
}

func (s *snapshotter) jobFor(survey *Survey, g Group, without []string) api.VolumeJob {
	job, all := s.Job, g.jobVolumes()
	job.Backup = api.Clone(job.Backup)
	job.Backup.Keep = 0
	job.Kind = cmp.Or(job.Kind, api.JobBackup)
	job.Volumes = all[:1]
	job.Without = without
	job.Pause = !g[0].Settings().NoPause
	job.Limit = cmp.Or(job.Limit, job.Backup.Limit)
	job.ClusterID = cmp.Or(job.ClusterID, survey.view.Cluster().ID)
	for _, v := range all[1:] {
		job.With = append(job.With, api.BackupMember{Volume: v, Plan: *job.Backup})
	}
	if s.ForNode != nil {
		s.ForNode(g[0].Home, &job)
	}
	return job
}

// fill takes a volume's part from the result of its job.
func (s *Saved) fill(r api.JobResult, isFirst bool) {
	s.Paused, s.SSHHostKey = r.Paused, r.SSHHostKey
	i := slices.IndexFunc(r.With, func(m api.MemberResult) bool { return m.Name == s.Name })
	switch {
	case isFirst && len(r.Snapshots) > 0:
		s.Snapshot, s.Warnings = r.Snapshots[0], r.Warnings
		s.Repository = *cmp.Or(r.Repository, &api.RepositoryReport{})
	case isFirst || i < 0:
		s.Err = errors.New(noSnapshot)
	case r.With[i].Repository.Full:
		s.Err = api.WithCode(errors.New(r.With[i].Error), api.ReasonTargetFull)
	case r.With[i].Error != "":
		s.Err = errors.New(r.With[i].Error)
	default:
		s.Snapshot, s.Repository, s.Warnings = r.With[i].Snapshot, r.With[i].Repository, r.With[i].Warnings
	}
	if s.Err == nil && s.Snapshot.At.IsZero() {
		s.Snapshot.At = time.Now().UTC().Add(-r.Age)
	}
}
