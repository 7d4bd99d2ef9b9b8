package deployapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
)

const (
	// storeLogEvery is how often the log of a running deployment is stored, if it has changed.
	storeLogEvery = 2 * time.Second
	// After maxRetries runs, a temporary error fails a deployment. After maxRuns runs, the deployment is not run again, in
	// case it is what makes the leaders fail.
	maxRetries = 10
	maxRuns    = 30
)

// errOutdated is the error of a write by a run that a later run, a later deployment or a cancellation has replaced.
var errOutdated = errors.New("the deployment was changed in the meantime")

// execution is one run of a deployment. It implements executor.Journal.
type execution struct {
	c     *control.Control
	parts Parts
	// began is the deployment at the start of the run.
	began *api.StoredDeployment
	log   *deployments.Log
	// logged is notified of each new event.
	logged notify.Chan
}

// execute runs a deployment until it has a result, and stores the result.
func execute(ctx context.Context, c *control.Control, parts Parts, d *api.StoredDeployment) error {
	e := &execution{c: c, parts: parts, began: d, logged: notify.NewChan()}
	if err := e.update(ctx, func(tx *store.Tx, d *api.StoredDeployment) error {
		if d.Runs == 0 {
			d.CrashedBefore = deployments.CrashedBefore(&tx.View, d, c.Now())
		}
		d.Runs++
		return tx.Put(d)
	}); err != nil {
		return err
	}
	e.began = api.Clone(d)
	e.began.Runs++
	var earlier []api.DeploymentEvent
	if stored, ok := c.View().DeploymentLogs.Get(d.ID); ok {
		earlier = stored.Events
	}
	e.log = c.Deployments.Open(e.began, earlier)
	defer e.log.Close()

	outcome, err := e.runWhileStoringLog(ctx)
	if err != nil {
		// The next run begins with the stored log. If the leader is lost, the last events are lost with it.
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		return errors.Join(err, e.storeLog(limited))
	}
	return e.storeOutcome(ctx, outcome)
}

func (e *execution) runWhileStoringLog(ctx context.Context) (executor.Outcome, error) {
	var storing sync.WaitGroup
	defer storing.Wait()
	meanwhile, stop := context.WithCancel(ctx)
	defer stop()
	storing.Go(func() {
		for notify.Sleep(meanwhile, storeLogEvery) {
			select {
			case <-e.logged:
				_ = e.storeLog(ctx) // The end of the run stores the log again.
			default:
			}
		}
	})
	return e.run(ctx)
}

func (e *execution) run(ctx context.Context) (outcome executor.Outcome, err error) {
	d := e.began
	defer func() {
		// The stack comes from a client, and must not be able to stop the daemon.
		if p := recover(); p != nil {
			e.c.Log.Error("panic in a deployment", zap.String("stack", d.Status.Stack), zap.Any("panic", p), zap.ByteString("stack trace", debug.Stack()))
			outcome, err = executor.Failed("internal error in the deployment: see the log of the leader's daemon"), nil
		}
	}()
	if d.Runs > maxRuns {
		return executor.Failed(fmt.Sprintf("the deployment was interrupted %d times: check the managers, and deploy again", maxRuns)), nil
	}
	request, err := deployments.RequestOf(e.c.View(), d)
	if err != nil {
		return executor.Failed(err.Error()), nil
	}
	if err := e.beginRelease(ctx); err != nil {
		return outcome, err
	}
	if d.Runs == 1 && request.Output != "" {
		e.Log(api.DeploymentEvent{Type: api.EventOutput, Text: request.Output})
	}
	job := executor.Job{
		Stack: d.Status.Stack, Request: request, Journal: e, Checkpoint: d.Checkpoint.Reveal(),
		Elapsed: e.c.Now().Sub(d.Status.Time), IsLastAttempt: d.Runs >= maxRetries,
	}
	if request.Backup != "" {
		backup, done := e.parts.Backups(e.c, d)
		defer done()
		job.Backup = backup
	}
	caller := control.CallerOf(*cmp.Or(d.CanceledBy, &d.Submitter))
	switch {
	case d.Crash != nil:
		job.Abort, caller.OnBehalf = d.Crash, true
	case d.CanceledBy != nil:
		job.Abort = &api.DeploymentError{
			Message: "the deployment was canceled by " + control.NameOf(caller), Status: http.StatusConflict,
			Reason: &api.Reason{Code: api.ReasonCanceled, Name: d.Status.Stack},
		}
	}
	feed := e.c.Watch(api.KindService, api.KindTask, api.KindNode)
	defer feed.Close()
	var stack struct{ Volumes []api.VolumeSpec }
	_ = json.Unmarshal(request.Stack, &stack) // A rollback has no stack, and the executor reports an invalid one.
	cluster := &executor.Cluster{
		Deployment: control.Deployment{Stack: job.Stack, Number: d.Number, Volumes: stack.Volumes, IsPlanned: true},
		Leader:     e.c, Caller: caller, Host: e.parts.Host, Feed: feed, BeforeStep: e.parts.BeforeStep,
	}
	return executor.Run(control.WithAnswered(ctx, request.Answered), cluster, job)
}

// Log implements executor.Journal.
func (e *execution) Log(event api.DeploymentEvent) {
	e.log.Add(event)
	e.logged.Notify()
}

// Save implements executor.Journal.
func (e *execution) Save(ctx context.Context, phase api.DeploymentPhase, checkpoint []byte) error {
	return e.update(ctx, func(tx *store.Tx, d *api.StoredDeployment) error {
		d.Status.Phase, d.Checkpoint = phase, secret.NewBytes(checkpoint)
		return tx.Put(d)
	})
}

// update passes a copy of the deployment to change, unless this run is outdated.
func (e *execution) update(ctx context.Context, change func(*store.Tx, *api.StoredDeployment) error) error {
	return e.c.Store.Update(ctx, func(tx *store.Tx) error {
		d, err := e.current(&tx.View)
		if err != nil {
			return err
		}
		return change(tx, d)
	})
}

// current returns a copy of the deployment, or errOutdated.
func (e *execution) current(v *store.View) (*api.StoredDeployment, error) {
	w := worker{id: e.began.ID, isCanceled: e.began.CanceledBy != nil}
	d, _ := v.Deployments.Get(w.id)
	if w.isOutdated(v) || d.Runs != e.began.Runs {
		return nil, errOutdated
	}
	return api.Clone(d), nil
}

func (e *execution) storeLog(ctx context.Context) error {
	return e.c.Store.Update(ctx, func(tx *store.Tx) error {
		d, ok := tx.Deployments.Get(e.began.ID)
		if !ok || d.Runs > e.began.Runs {
			return nil
		}
		tx.Check(d)
		return tx.Put(&api.DeploymentLog{Meta: api.Meta{ID: d.ID}, Events: e.log.Events()})
	})
}
