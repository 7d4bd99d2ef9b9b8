package volumes

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
	"shoal/cluster/store"
	"shoal/service/control"
)

// SnapshotRequest says which data Snapshot saves, and where.
type SnapshotRequest struct {
	// Volumes names volumes and host paths.
	Volumes []string
	// Job is the template of the nodes' jobs. It needs a Backup, whose Keep is ignored: no older backup is removed.
	Job api.VolumeJob
	// ForNode, if set, completes the job for a node.
	ForNode func(nodeID string, job *api.VolumeJob)
	// RetryTimeout is how long a group waits for a node that cannot be reached, or for data that is changing its home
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
	Err        error
}

// Snapshot backs up volumes, each group at one moment, and returns a result for each name in the request. A group that
// fails does not stop the others. Snapshot stores nothing, so its caller has to repeat it on a new leader.
func Snapshot(ctx context.Context, st *store.Store, nodes control.VolumeNodes, r SnapshotRequest) []Saved {
	s := &snapshotter{SnapshotRequest: r, store: st, nodes: nodes}
	s.RetryTimeout = cmp.Or(r.RetryTimeout, longRetryTimeout)
	results := make([]Saved, len(r.Volumes))
	survey := NewSurvey(st.View())
	slots := map[string]chan struct{}{}
	var running sync.WaitGroup
	for _, names := range groupsAmong(survey, r.Volumes) {
		var home string
		if u := survey.Volume(names[0]); u != nil {
			home = u.Home
		}
		if slots[home] == nil {
			slots[home] = make(chan struct{}, routinePerNode)
		}
		slot := slots[home]
		running.Go(func() {
			slot <- struct{}{}
			defer func() { <-slot }()
			for _, saved := range s.saveGroup(ctx, names) {
				results[slices.Index(r.Volumes, saved.Name)] = saved
			}
		})
	}
	running.Wait()
	return results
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

type snapshotter struct {
	SnapshotRequest
	store *store.Store
	nodes control.VolumeNodes
	sent  atomic.Uint64
}

// saveGroup makes attempts until each member is saved, or has an error that is not temporary.
func (s *snapshotter) saveGroup(ctx context.Context, names []string) []Saved {
	var failing time.Time
	for {
		began := time.Now()
		results := s.attempt(ctx, names)
		if failing.IsZero() || time.Since(began) > s.RetryTimeout {
			failing = time.Now()
		}
		isTemporary := slices.ContainsFunc(results, func(r Saved) bool { return errdefs.IsUnavailable(r.Err) })
		if !isTemporary || time.Since(failing) >= s.RetryTimeout || !notify.Sleep(ctx, reachAgain+time.Since(failing)/4) {
			return results
		}
	}
}

func (s *snapshotter) attempt(ctx context.Context, names []string) []Saved {
	survey := NewSurvey(s.store.View())
	results := make([]Saved, len(names))
	var g Group
	var without []string
	for i, name := range names {
		u := survey.Volume(name)
		results[i] = Saved{Name: name, Err: survey.whyNoSnapshot(u)}
		if results[i].Err == nil && len(g) > 0 && u.Home != g[0].Home {
			results[i].Err = errors.New("it has moved away from the rest of its group")
		}
		if results[i].Err != nil {
			without = append(without, name)
			continue
		}
		results[i].NodeID = u.Home
		g = append(g, u)
	}
	// The other members would be saved again in each attempt.
	if i := slices.IndexFunc(results, func(r Saved) bool { return errdefs.IsUnavailable(r.Err) }); i >= 0 {
		for j := range results {
			results[j].Err = cmp.Or(results[j].Err, results[i].Err)
		}
		return results
	}
	if len(g) == 0 {
		return results
	}
	var counted uint64
	answer, err := s.nodes.RunVolumeJob(ctx, g[0].Home, s.jobFor(survey, g, without), func(bytes uint64) {
		total := s.sent.Add(max(bytes, counted) - counted)
		counted = max(bytes, counted)
		if s.Progress != nil {
			s.Progress(total)
		}
	})
	for i, u := range g {
		saved := &results[slices.Index(names, u.Name)]
		saved.Err = cmp.Or(err, s.checkUnmoved(u))
		if saved.Err == nil {
			saved.fill(answer, i == 0)
		}
	}
	return results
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
	case !u.Created:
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
	job.Kind = api.JobBackup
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

// fill takes a volume's part from the result of its group's job.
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
