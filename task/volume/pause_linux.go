package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// maxPause is the longest time that containers stay paused, even if not all changes have been read. The
// availability of a service is more important than its volume replica.
const maxPause = 30 * time.Second

var errLongPause = errors.New("the last changes could not be read within a pause")

// errWritersChanged means that a pause has missed a writer, which the next pause probably includes.
var errWritersChanged = errdefs.ErrUnavailable.WithMessage("not all writers were paused")

const (
	// freezeAttempts and freezeRetry give the engine time to notice that a container has exited.
	freezeAttempts = 4
	freezeRetry    = 100 * time.Millisecond
)

// pauseLimit limits the length of a pause.
type pauseLimit struct {
	longest time.Duration
	// isStrict also counts the time until the last process has stopped, during which the other processes already wait.
	isStrict bool
	// ended, if set, is called with the whole length of a pause, even if the pause has failed.
	ended func(time.Duration)
	// writers, if set, lists the containers to pause instead of the engine.
	writers func(context.Context) ([]task.VolumeUser, error)
	// confirm, if set, gets the paused containers after all volumes have been read. An error fails the pause.
	confirm func([]task.VolumeUser) error
	// jointPause is api.VolumeJob.JointPause.
	jointPause string
}

func (a *Agent) toPause(ctx context.Context, volumes []api.JobVolume, limit pauseLimit) ([]task.VolumeUser, error) {
	if limit.writers != nil {
		return limit.writers(ctx)
	}
	return a.writers(ctx, volumes)
}

// pauseCheck returns a function that refuses to pause containers for a capture that would not end in time.
func (a *Agent) pauseCheck(volumes []api.JobVolume, limit pauseLimit) func(context.Context, time.Duration) error {
	return func(ctx context.Context, need time.Duration) error {
		if need <= limit.longest*5/4 { // Reading is somewhat faster while the containers are paused.
			return nil
		}
		if writers, err := a.toPause(ctx, volumes, limit); err != nil || len(writers) == 0 {
			return err
		}
		return limit.exceeded(volumes)
	}
}

func (l pauseLimit) exceeded(volumes []api.JobVolume) error {
	return fmt.Errorf("%w of %s: %s", errLongPause, l.longest, longPauseRemedy(volumes))
}

// freezeWriters freezes the containers that write to the volumes. A container may exit between being listed and being frozen.
func (a *Agent) freezeWriters(ctx context.Context, volumes []api.JobVolume, limit pauseLimit) (
	frozen []task.VolumeUser, thaw func(), began time.Time, err error,
) {
	for attempt := 1; ; attempt++ {
		if frozen, err = a.toPause(ctx, volumes, limit); err != nil {
			return nil, nil, began, err
		}
		thaw, began, err = a.freezeBetweenExecs(ctx, frozen, limit)
		hasPaused := !began.IsZero()
		if hasPaused || attempt == freezeAttempts || !notify.Sleep(ctx, freezeRetry) {
			return frozen, thaw, began, err
		}
	}
}

// pauser returns a function that pauses the containers that write to the given volumes. The capture of each
// volume calls the function once. The containers are paused when the last capture calls it, and resumed when
// the last capture is done, so that all volumes are captured at the same point in time. All captures get the same errors.
func (a *Agent) pauser(volumes []api.JobVolume, limit pauseLimit, paused *moment) tree.PauseFunc {
	var (
		ready    namedBarriers
		reading  sync.WaitGroup
		begin    sync.Once
		resume   func() error
		pauseErr error
	)
	reading.Add(len(volumes))
	resumeOnce := sync.OnceValue(func() error { return resume() })
	return func(ctx context.Context) (func() error, error) {
		if _, err := ready.wait(ctx, "", len(volumes), 0); err != nil {
			return nil, err
		}
		begin.Do(func() {
			resume, pauseErr = a.pauseJointly(ctx, volumes, limit)
			paused.set()
		})
		if pauseErr != nil {
			return nil, pauseErr
		}
		return func() error {
			reading.Done()
			reading.Wait()
			return resumeOnce()
		}, nil
	}
}

// moment holds the time at which the data for a replica or backup was read.
type moment struct {
	mu sync.Mutex
	at time.Time
}

func (m *moment) set() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.at = time.Now()
}

func (m *moment) age() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.at)
}

// pause freezes the containers that write to the given volumes, until resume is called, ctx is canceled, or
// the longest time has passed.
func (a *Agent) pause(ctx context.Context, volumes []api.JobVolume, limit pauseLimit) (resume func() error, err error) {
	if err := a.pausing.take(ctx); err != nil {
		return nil, err
	}
	before, thaw, began, err := a.freezeWriters(ctx, volumes, limit)
	if err != nil {
		a.pausing.release()
		return nil, err
	}
	deadline := time.Now().Add(limit.longest)
	if limit.isStrict && len(before) > 0 {
		deadline = began.Add(limit.longest)
	} else if limit.isStrict {
		deadline = began.Add(maxPause) // No container waits.
	}
	frozen, cancel := context.WithDeadline(ctx, deadline)
	thawed := make(chan struct{})
	context.AfterFunc(frozen, func() {
		thaw()
		a.pausing.release()
		close(thawed)
	})
	return func() error {
		var unconfirmed error
		if limit.confirm != nil {
			unconfirmed = limit.confirm(before)
		}
		late := frozen.Err()
		cancel()
		<-thawed
		if errors.Is(late, context.DeadlineExceeded) && ctx.Err() == nil {
			return limit.exceeded(volumes)
		}
		after, err := a.toPause(ctx, volumes, limit)
		if i := slices.IndexFunc(after, func(u task.VolumeUser) bool { return !slices.Contains(before, u) }); i >= 0 {
			return fmt.Errorf("%w: container %s started while the others were paused", errWritersChanged, after[i].Name)
		}
		return errors.Join(late, unconfirmed, err)
	}, nil
}

// freezeBetweenExecs freezes containers while no command starts in them, because the runtime would refuse that command.
func (a *Agent) freezeBetweenExecs(ctx context.Context, containers []task.VolumeUser, limit pauseLimit) (func(), time.Time, error) {
	var ids []string
	for _, c := range containers {
		ids = append(ids, c.ID)
	}
	release := a.Engine.HoldExecs(ctx, ids)
	thaw, began, err := freeze(ctx, containers, limit)
	if err != nil {
		release()
		return nil, began, err
	}
	return func() {
		thaw()
		release()
	}, began, nil
}

func longPauseRemedy(volumes []api.JobVolume) string {
	if slices.ContainsFunc(volumes, func(v api.JobVolume) bool { return api.IsHA(v.Labels) }) {
		return "put the engine's volumes on ext4, with Linux 6.4 or later"
	}
	return "put the engine's volumes on a file system with reflinks (XFS, btrfs), or do without the pause (" + api.PauseLabel + "=false)"
}

// usersOf returns the containers that mount a volume or a host path.
func (a *Agent) usersOf(ctx context.Context, v api.JobVolume) ([]task.VolumeUser, error) {
	if v.HostPath != "" {
		return a.Engine.PathUsers(ctx, v.HostPath)
	}
	return a.Engine.VolumeUsers(ctx, v.Name)
}

func (a *Agent) writers(ctx context.Context, volumes []api.JobVolume) (all []task.VolumeUser, err error) {
	for _, v := range volumes {
		users, err := a.usersOf(ctx, v)
		if err != nil {
			return nil, err
		}
		for _, u := range users {
			if u.Writes && !slices.Contains(all, u) {
				all = append(all, u)
			}
		}
	}
	return all, nil
}
