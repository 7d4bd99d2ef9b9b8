package reconcile

import (
	"context"
	"sync"
	"time"
)

// Job is a named part of a daemon's work.
type Job struct {
	// Name identifies the job in the log and in metrics.
	Name string
	// Run works until its context ends, or returns nil when it has nothing more to do.
	// After an error it is called again, so it must not rely on the state of an earlier run.
	Run func(context.Context) error
}

const (
	// minJobBackoff and maxJobBackoff bound the wait before a failed job runs again.
	minJobBackoff = 100 * time.Millisecond
	maxJobBackoff = 5 * time.Second
	// stableJobRun is how long a job must have run for its backoff to start again at the minimum.
	stableJobRun = time.Minute
)

// Failure describes a run of a job that returned an error.
type Failure struct {
	Job     string
	Err     error
	Backoff time.Duration // the delay before the job runs again
}

// Supervise runs jobs concurrently, and returns when every job is done or has returned after ctx was
// canceled. If a job returns an error, the callback named "failed" is called and only that job is restarted.
// Several jobs may call the callback at the same time.
func Supervise(ctx context.Context, failed func(Failure), jobs ...Job) {
	var running sync.WaitGroup
	for _, job := range jobs {
		running.Go(func() { job.supervise(ctx, failed) })
	}
	running.Wait()
}

// supervise runs a job until the job is done or ctx is canceled, and restarts the job after each error. Other
// jobs are not affected.
func (j Job) supervise(ctx context.Context, failed func(Failure)) {
	backoff := Backoff{Min: minJobBackoff, Max: maxJobBackoff}
	for range backoff.Attempts(ctx) {
		started := time.Now()
		err := j.runOnce(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if time.Since(started) >= stableJobRun {
			backoff.Reset()
		}
		failed(Failure{Job: j.Name, Err: err, Backoff: backoff.Peek()})
	}
}

// runOnce runs the job with a new context, so that nothing started by a failed run keeps running afterward.
func (j Job) runOnce(ctx context.Context) error {
	ctx, cancel := context.WithCancel(context.WithValue(ctx, jobKey{}, j.Name))
	defer cancel()
	return j.Run(ctx)
}

type jobKey struct{}

// JobName returns the name of the supervised job that a context belongs to, or "" if it belongs to no job.
func JobName(ctx context.Context) string {
	name, _ := ctx.Value(jobKey{}).(string)
	return name
}
