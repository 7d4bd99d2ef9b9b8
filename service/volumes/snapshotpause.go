package volumes

import (
	"context"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// snapshotJob is the backup job of a batch, and its result.
type snapshotJob struct {
	nodeID string
	// volumes are those of the batch that can be read.
	volumes Group
	job     api.VolumeJob

	// running is canceled when the job has ended, and cancel ends the job.
	running context.Context
	cancel  context.CancelFunc
	answer  api.JobResult
	err     error
}

// runJobs runs the jobs of one pause, which are sorted by node. Several jobs take the steps of a joint pause, so that
// there is a moment at which the containers of all nodes are paused. A job that fails does not stop the others.
func (s *snapshotter) runJobs(ctx context.Context, jobs []*snapshotJob) {
	var running sync.WaitGroup
	defer running.Wait()
	if len(jobs) == 1 {
		s.start(ctx, &running, jobs[0])
		return
	}
	// The nodes take their locks, and later pause, one after another. So two joint pauses never wait for each other.
	id := api.NewID()
	for _, j := range jobs {
		j.job.JointPause = id
		s.start(ctx, &running, j)
		s.takeStep(api.PauseStarted, j)
	}
	s.takeStep(api.PauseGathered, jobs...)
	s.takeStep(api.PauseCatchUp, jobs...)
	s.takeStep(api.PauseReady, jobs...)
	for _, j := range jobs {
		s.takeStep(api.PauseFreeze, j)
		s.takeStep(api.PauseFrozen, j)
	}
	s.takeStep(api.PauseResume, jobs...)
}

func (s *snapshotter) start(ctx context.Context, running *sync.WaitGroup, j *snapshotJob) {
	j.running, j.cancel = context.WithCancel(ctx)
	running.Go(func() {
		defer j.cancel()
		var counted uint64
		j.answer, j.err = s.nodes.RunVolumeJob(j.running, j.nodeID, j.job, func(bytes uint64) {
			total := s.sent.Add(max(bytes, counted) - counted)
			counted = max(bytes, counted)
			if s.Progress != nil {
				s.Progress(total)
			}
		})
	})
}

// takeStep returns when each job has taken a step of its joint pause, or has ended.
func (s *snapshotter) takeStep(step api.PauseStep, jobs ...*snapshotJob) {
	var waiting sync.WaitGroup
	for _, j := range jobs {
		if j.running.Err() != nil {
			continue
		}
		waiting.Go(func() {
			job := api.VolumeJob{Kind: api.JobPauseStep, Volumes: j.job.Volumes, JointPause: j.job.JointPause, PauseStep: step}
			if _, err := s.nodes.RunVolumeJob(j.running, j.nodeID, job, func(uint64) {}); err != nil {
				j.cancel() // The job would wait for this step forever. It fails as if its connection were lost.
			}
		})
	}
	waiting.Wait()
}
