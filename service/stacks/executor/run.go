// Package executor runs a stored deployment on the leader: it takes the steps of the plan, waits for the services, and
// reverts the deployment if it fails.
package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/stacks/planning"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// Job is a stored deployment, as the leader passes it to Run.
type Job struct {
	Stack   string
	Request api.DeploymentRequest
	Journal Journal
	// Backup is set if the request restores a backup.
	Backup Backup
	// Checkpoint is the last value that was passed to Journal.Save, if any.
	Checkpoint []byte
	// Elapsed is the time since the deployment was submitted.
	Elapsed time.Duration
	// Abort, if set, fails the deployment without further steps, because it was canceled or its tasks have crashed.
	Abort *api.DeploymentError
	// IsLastAttempt makes a temporary error of the cluster fail the deployment.
	IsLastAttempt bool
}

// Journal keeps what a deployment reports and decides.
type Journal interface {
	Log(api.DeploymentEvent)
	// Save stores a checkpoint durably. It fails if the caller is no longer the one that runs the deployment.
	Save(ctx context.Context, phase api.DeploymentPhase, checkpoint []byte) error
	// RevertTarget returns the release that the stack would return to after a failure.
	RevertTarget() decide.RevertTarget
	// BeginRevert records a failure in the stack's history, unless an earlier run has done so.
	BeginRevert(ctx context.Context, failure api.ReleaseEnding) error
}

// Outcome is how a deployment has ended. The first fields are those of api.DeploymentStatus and api.DeploymentLog.
type Outcome struct {
	Result     api.ReleaseResult
	Problem    string
	ReturnedTo uint64
	Error      *api.DeploymentError
	// Ending is that of the revert, if there was one.
	Ending api.ReleaseEnding
}

// Failed returns the outcome of a deployment that cannot be run.
func Failed(why string) Outcome {
	ending := api.ReleaseEnding{Result: api.ReleaseFailed, Problem: why}
	return Outcome{Result: ending.Result, Problem: why, Error: &api.DeploymentError{Message: why}, Ending: ending}
}

// execution is one run of a stored deployment, or of its revert.
type execution struct {
	api.DeploymentOptions
	cluster *Cluster
	// id identifies the deployment and its release.
	id string
	// stack is that of the request, and later that of the plan.
	stack *compose.Stack
	// Decrypted has the secrets that must not appear in the log or in the release history. It may be nil.
	Decrypted *redact.Redactor
	logger    *eventLogger

	policy decide.RevertPolicy
	// rollbackTo is the release that a rollback returns to, or 0.
	rollbackTo uint64
	// backup is nil unless the deployment restores the stack from a backup.
	backup Backup
	// request is nil for a revert.
	request       *api.DeploymentRequest
	journal       Journal
	isLastAttempt bool
	submittedAt   time.Time
	submitter     submitterWait
	// hadSucceeded is set if tasks have crashed after the deployment's success.
	hadSucceeded bool

	checkpoint *decide.Checkpoint
	// start is the part of the checkpoint that belongs to this deployment, which may be the revert of another one.
	start    *decide.Start
	isRevert bool
	// isResumed is set if an earlier run has recorded the start.
	isResumed bool
	// savedPoint is the ID of the restore point that this run has made.
	savedPoint string
}

func (d *execution) changesOnlyImages() bool { return d.request != nil && len(d.request.Images) > 0 }

// hasDefaultTimeout reports whether the timeout is the default for deployments from git. It does not interrupt work on data.
func (d *execution) hasDefaultTimeout() bool {
	return d.Unattended && d.Timeout == api.DefaultGitTimeout
}

// errRepeat marks an error after which the leader must run the deployment again.
var errRepeat = errors.New("the deployment was interrupted")

// Run runs a stored deployment to its end, or continues it. An error means that the deployment has no outcome yet, and
// that Run must be called again.
func Run(ctx context.Context, cluster *Cluster, job Job) (Outcome, error) {
	run, err := executionOf(cluster, job)
	if err != nil {
		return Failed(err.Error()), nil
	}
	if len(job.Checkpoint) == 0 {
		if err := run.recordSources(ctx); err != nil {
			return Outcome{}, err
		}
	}
	if job.Abort != nil {
		if mayAbort, err := run.mayAbort(ctx); run.isInterrupted(ctx, err) {
			return Outcome{}, cmp.Or(ctx.Err(), err)
		} else if !mayAbort {
			job.Abort = nil
		}
	}
	if failure := cmp.Or(run.checkpoint.Failure, job.Abort); failure != nil {
		err = run.withDiagnosis(ctx, failure)
	} else if err = run.planAndApply(ctx); err == nil && cluster.Leader.AwaitImages != nil {
		// The loss of a node right after the deployment must not take the only copy of a built image.
		for _, service := range cluster.Leader.AwaitImages(ctx, job.Stack) {
			run.warn("the image of service " + service + " does not have its spare copies yet: the cluster continues to make them")
		}
	}
	if run.checkpoint.Failure == nil && run.isInterrupted(ctx, err) {
		return Outcome{}, cmp.Or(ctx.Err(), err)
	}
	outcome, err := run.conclude(ctx, err)
	if ctx.Err() != nil || errors.Is(err, errRepeat) {
		return Outcome{}, cmp.Or(ctx.Err(), err)
	}
	outcome.Error = run.storedError(err)
	return outcome, nil
}

// withDiagnosis returns the error for a stored failure, with the last output of the failed tasks.
func (d *execution) withDiagnosis(ctx context.Context, failure *api.DeploymentError) error {
	err := events.ErrorWithTasks(failure, func(id string) (swarm.Task, error) { return d.cluster.Task(ctx, id) })
	if report, ok := errors.AsType[*events.RolloutError](err); ok {
		for i := range report.Services {
			if s := &report.Services[i]; s.Task != nil && len(s.Details) == 0 {
				s.Details, s.Outcome = observe.Diagnose(ctx, d.cluster, s.Name, *s.Task, health.Update{}, s.Reason)
			}
		}
	}
	return err
}

// isInterrupted reports whether an error on the leader says nothing about the deployment, as after the loss of leadership.
func (d *execution) isInterrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, errRepeat) || errdefs.IsUnavailable(err) && !d.isLastAttempt
}

func (d *execution) planAndApply(ctx context.Context) (err error) {
	if d.backup != nil {
		return d.restoreBackup(ctx)
	}
	if d.rollbackTo == 0 && !d.start.Recorded && !d.checkpoint.Data.IsPrepared {
		if err := d.awaitMigrations(ctx); err != nil {
			return err
		}
	}
	if d.IfIndex != nil && !d.start.Recorded && !d.checkpoint.Data.IsPrepared {
		d.cluster.condition = &control.Precondition{Stack: d.stack.Name, Index: *d.IfIndex}
		if err := d.cluster.Leader.Holds(*d.cluster.condition); err != nil {
			return err
		}
	}
	defer d.warnIfPointIsLost(ctx)
	switch {
	case d.restoresData():
		err = d.rollBackData(ctx)
	case d.copiesData():
		err = d.copyData(ctx)
	}
	if err != nil {
		return err
	}
	plan, err := d.plan(ctx, nil)
	if err != nil {
		return err
	}
	d.stack = plan.Stack
	if err := plan.Refused(); err != nil {
		return err
	}
	if err := d.savePoint(ctx, plan); err != nil {
		return err
	}
	return d.apply(ctx, plan)
}

// plan returns the steps that the deployment still needs. release, if set, takes the place of the request's stack.
func (d *execution) plan(ctx context.Context, release *api.Rollback) (*planner.Plan, error) {
	request := cmp.Or(d.request, &api.DeploymentRequest{ID: d.id, Options: d.DeploymentOptions})
	return read(ctx, d.cluster, access.Services, d.stack.Name, func(c *control.Control) (*planner.Plan, error) {
		return planning.Plan(ctx, c, planner.Input{DeploymentRequest: request, Stack: d.stack, Release: release}, planner.ForRunning)
	})
}

func executionOf(cluster *Cluster, job Job) (*execution, error) {
	request := &job.Request
	in, err := planner.InputOf(job.Stack, request)
	if err != nil {
		return nil, err
	}
	secrets := redactorOf(request.Redaction)
	run := &execution{
		DeploymentOptions: request.Options,
		cluster:           cluster,
		id:                request.ID,
		stack:             in.Stack,
		Decrypted:         secrets,
		logger:            &eventLogger{journal: job.Journal, secrets: secrets},
		rollbackTo:        request.RollbackTo,
		backup:            job.Backup,
		request:           request,
		journal:           job.Journal,
		isLastAttempt:     job.IsLastAttempt,
		submittedAt:       time.Now().Add(-job.Elapsed),
		hadSucceeded:      job.Abort != nil && len(job.Abort.Services) > 0,
		checkpoint:        &decide.Checkpoint{},
	}
	run.start = &run.checkpoint.Deployment
	cluster.isRollback = request.RollbackTo != 0
	run.policy.IsForced = request.Options.Rollback == api.RollbackAlways
	// An automatic image update has no files, so those of the last deployment apply.
	if sources := cmp.Or(in.Stack.Sources, variableapi.SourcesOf(cluster.Leader.View(), job.Stack)); sources != nil {
		run.policy.NoFailureAction = sources.NoFailureAction
	}
	if !run.Unattended { // Stopping halfway would leave mixed versions, so only the submitter stops waiting.
		run.submitter = submitterWait{detach: run.Detach, timeout: run.Timeout}
		run.Detach, run.Timeout = false, 0
	}
	if len(job.Checkpoint) > 0 {
		if err := rangejson.Unmarshal(job.Checkpoint, run.checkpoint); err != nil {
			return nil, fmt.Errorf("read the state of the deployment: %w", err)
		}
	}
	return run, nil
}

// submitterWait says when the submitter of a deployment stops waiting.
type submitterWait struct {
	detach  bool
	timeout time.Duration
	ended   bool
}

// releaseSubmitter tells the submitter to stop waiting, if it is time. isWritten says whether all services were written.
func (w *waiter) releaseSubmitter(ctx context.Context, isWritten bool) {
	s := &w.submitter
	event := api.DeploymentEvent{Type: api.EventStopWaiting}
	switch {
	case s.ended:
		return
	case s.detach && isWritten:
	case s.timeout > 0 && time.Since(w.submittedAt) >= s.timeout:
		report, ok := errors.AsType[*events.RolloutError](w.report(ctx, true))
		if !ok {
			return
		}
		report.Skipped, report.Next = nil, events.HowToFollow(w.stack.Name)
		event.Error = w.storedError(report)
	default:
		return
	}
	s.ended = true
	w.journal.Log(event)
}
