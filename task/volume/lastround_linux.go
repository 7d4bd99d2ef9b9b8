package volume

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/lease"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

const (
	// lastRoundRetryTime is how long a shutdown or a failover waits for a last round that keeps failing.
	lastRoundRetryTime = 20 * time.Second
	// lastRoundTimeout is how long they wait for a last round that is still running.
	lastRoundTimeout = 2 * time.Minute
	// lastRoundRetryMin and lastRoundRetryMax limit the backoff after a failed attempt.
	lastRoundRetryMin, lastRoundRetryMax = 100 * time.Millisecond, 2 * time.Second
	// exitPoll is how often the known writers are checked, and rescanEvery is how often all processes are.
	exitPoll, rescanEvery = 50 * time.Millisecond, 2 * time.Second
)

// errSuperseded means that a last round would overwrite a transfer that an activation may need.
var errSuperseded = errors.New("a later transfer has replaced this volume replica")

// lastRound sends the last writes of a stream when the engine or the daemon stops. It waits until the writers have exited,
// and repeats its transfer until that succeeds. The stream then accepts no job until the lastRound is canceled.
type lastRound struct {
	agent  *Agent
	stream *stream
	log    *zap.Logger
	// mayBeFinal is false if a writer can start later without a manager, as when only the daemon stops.
	mayBeFinal bool

	// stopWaiting makes the round begin although writers still run. It then pauses them.
	stopWaiting context.CancelFunc
	cancel      context.CancelFunc
	// decided is closed when nothing should wait for the round any more. exited is closed when it has released the stream.
	decided, exited chan struct{}
}

func (a *Agent) startLastRound(ctx context.Context, s *stream, release func(), mayBeFinal bool) *lastRound {
	r := &lastRound{agent: a, stream: s, mayBeFinal: mayBeFinal, decided: make(chan struct{}), exited: make(chan struct{})}
	if s.hasPlainWriter.Load() || hasStayingUser(a.State(), s) {
		r.mayBeFinal = false
	}
	r.log = a.Log.With(zap.String("volumes", s.key.volumes), zap.String("to", s.key.to))
	ctx, r.cancel = context.WithCancel(ctx)
	waiting, stopWaiting := context.WithCancel(ctx)
	r.stopWaiting = stopWaiting
	go func() {
		defer close(r.exited)
		defer release()
		r.run(ctx, waiting)
	}()
	return r
}

// hasStayingUser reports whether a task with api.StayLabel mounts a volume of a stream. Such a task must start again
// even if its node is cut off.
func hasStayingUser(state *api.NodeState, s *stream) bool {
	if state == nil {
		return false
	}
	isReplicated := func(m api.VolumeMount) bool { return s.volumes[m.Name] != nil }
	for _, a := range state.Tasks {
		if !a.Stay || a.Revision == nil {
			continue
		}
		service := &api.Service{Meta: api.Meta{ID: a.Task.ServiceID}, Spec: a.Revision.Spec}
		if slices.ContainsFunc(api.DataMounts(service, &service.Spec, a.Task.Slot), isReplicated) {
			return true
		}
	}
	return false
}

func (r *lastRound) run(ctx, waiting context.Context) {
	var once sync.Once
	decide := func(err error) {
		once.Do(func() {
			if err == nil {
				r.log.Info("replicated the last writes")
			} else if ctx.Err() == nil && !errors.Is(err, errSuperseded) {
				r.log.Warn("cannot replicate the last writes", zap.Error(err))
			}
			close(r.decided)
		})
	}
	defer decide(context.Canceled)
	r.awaitWriters(waiting)
	if ctx.Err() != nil {
		return
	}
	_, unlock, err := r.agent.streams.turns.take(ctx, r.stream.key.String(), false)
	if err != nil {
		return
	}
	defer unlock()
	var failingSince time.Time
	backoff := reconcile.Backoff{Min: lastRoundRetryMin, Max: lastRoundRetryMax}
	for range backoff.Attempts(ctx) {
		isFinal, err := r.send(ctx)
		if err != nil && !isTemporary(err) {
			decide(err)
			return
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if err == nil || time.Since(failingSince) > lastRoundRetryTime {
			decide(err)
		}
		if err == nil && (isFinal || !r.mayBeFinal) {
			<-ctx.Done()
		}
	}
}

func isTemporary(err error) bool {
	return errdefs.IsUnavailable(err) || errors.Is(err, errLongPause) || errors.Is(err, tree.ErrWritten) || errors.Is(err, tree.ErrEventsLost)
}

// wait returns when the round has succeeded, or is not worth waiting for any more.
func (r *lastRound) wait(ctx context.Context) {
	select {
	case <-r.decided:
	case <-ctx.Done():
	}
}

// writers returns the containers that can write to the stream's volumes.
func (r *lastRound) writers(context.Context) ([]task.VolumeUser, error) {
	var dirs []string
	for _, v := range r.stream.source.Load().volumes {
		dirs = append(dirs, v.Dir)
	}
	if err := r.agent.Disks.Mounts.Check(dirs...); err != nil {
		return nil, err
	}
	return r.agent.Host.FindWriters(dirs)
}

// awaitWriters returns when no writer runs, or if that cannot be known.
func (r *lastRound) awaitWriters(ctx context.Context) {
	runs := func(u task.VolumeUser) bool {
		return r.agent.Host.Processes.Sees(lease.Lease{Container: u.ID, PID: u.PID})
	}
	for ctx.Err() == nil {
		writers, _ := r.writers(ctx) // The transfer reports the error.
		if len(writers) == 0 {
			return
		}
		if slices.ContainsFunc(writers, func(u task.VolumeUser) bool { return !r.agent.Gate.controls(u.ID) }) {
			r.mayBeFinal = false
		}
		rescanAt := time.Now().Add(rescanEvery)
		for notify.Sleep(ctx, exitPoll) && time.Now().Before(rescanAt) && slices.ContainsFunc(writers, runs) {
		}
	}
}

// send makes one transfer. It needs no engine, and also contacts the replica of an idle volume, whose node then tells the
// leader how recent the replica is.
func (r *lastRound) send(ctx context.Context) (isFinal bool, err error) {
	s, source := r.stream, r.stream.source.Load()
	if s.isSuperseded.Load() {
		return false, errSuperseded
	}
	writers, err := r.writers(ctx)
	if err != nil {
		return false, err
	}
	for name, v := range s.volumes {
		if found := source.volumes[name]; v.Dir != found.Dir {
			r.agent.streams.untrack(v)
			v.local = found
		}
	}
	job := source.job
	job.Pause = true
	t := newTransfer(job, new(atomic.Uint64))
	t.stream = s
	t.pause = pauseLimit{longest: r.agent.streams.longestPause, isStrict: true, writers: r.writers}
	t.offer.Final = r.mayBeFinal && len(writers) == 0 && r.agent.Gate.starting.Load() == 0
	if t.offer.Final {
		t.pause.confirm = func(paused []task.VolumeUser) error { return r.confirmFinal(source, paused) }
	}
	s.isCommitted = false // The next round of continuous replication must replace a final replica.
	_, err = r.agent.sendAll(ctx, t)
	return t.offer.Final, err
}

// confirmFinal ensures that no writer starts unnoticed after a transfer. It runs before the receiver can commit, but
// only once the receiver has accepted the transfer. So a node that stops without a quorum can start its tasks again.
func (r *lastRound) confirmFinal(source *streamSource, paused []task.VolumeUser) error {
	for _, v := range source.volumes {
		if err := atomicfile.Write(v.beside(finalFile), nil, 0o600); err != nil {
			r.mayBeFinal = false // On a full disk, the last writes still matter.
			return errdefs.ErrUnavailable.WithMessage(err.Error())
		}
	}
	// A start that begins later finds the files. A start that has ended by now has a process, which the pause lists.
	if len(paused) > 0 || r.agent.Gate.starting.Load() > 0 {
		return errWritersChanged
	}
	return nil
}

// standBy keeps a stream ready for a last round until the leader cancels the job.
func (a *Agent) standBy(ctx context.Context, job api.VolumeJob) error {
	_, release, err := a.attach(ctx, job)
	if err != nil {
		return err
	}
	defer release()
	<-ctx.Done()
	return ctx.Err()
}
