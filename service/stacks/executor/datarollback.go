package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/stacks/pointapi"
)

// A rollback with data replaces the data while all services of the stack are stopped, so that no version of the code ever
// runs with the data of another. The ordinary rollback then starts each service with its earlier spec. From the stop until
// then, a service has api.RestoringDataLabel.

func (d *execution) restoresData() bool {
	return d.request != nil && d.request.Options.FromPoint != ""
}

// rollBackData replaces the data of a stack, and leaves its services stopped. After an error, the stack runs as before,
// unless some data was already replaced.
func (d *execution) rollBackData(ctx context.Context) error {
	if d.checkpoint.Data.IsReplaced {
		return nil
	}
	if !d.checkpoint.Data.IsPrepared {
		// Nothing may stop for a rollback that the cluster would refuse.
		plan, err := d.plan(ctx, nil)
		if err == nil {
			err = plan.Refused()
		}
		if err != nil {
			return err
		}
	}
	return d.replaceData(ctx, d.request.Options.FromPoint, nil, d.savePresentData)
}

// dataSource gives a stack other data: that of a restore point, or of a backup. The methods are as in Backup.
type dataSource interface {
	Prepare(context.Context) error
	Commit(context.Context) error
}

// pointSource is the dataSource for a restore point.
type pointSource struct {
	*execution
	restore pointapi.Restore
}

func (p pointSource) Prepare(ctx context.Context) error {
	p.emit(events.Notice("Reading the restore point while the services keep running"))
	if err := p.takePointStep(ctx, p.restore.Prepare); err != nil {
		return fmt.Errorf("failed to read the restore point: %w", err)
	}
	return nil
}

func (p pointSource) Commit(ctx context.Context) error {
	return p.takePointStep(ctx, p.restore.Commit)
}

func (d *execution) takePointStep(ctx context.Context, step func(context.Context, *control.Control) error) error {
	run := func(ctx context.Context, c *control.Control, _ any) error { return step(ctx, c) }
	return writeOnly(ctx, d.cluster, access.Update, access.Services, d.stack.Name, nil, run)
}

// replaceData is replaceDataFrom for a restore point. into is set for a preview environment.
func (d *execution) replaceData(ctx context.Context, point string, into []pointapi.Copy, beforeCommit func(context.Context) error) error {
	restore := pointapi.Restore{Stack: d.stack.Name, Deployment: d.id, Point: point, Into: into}
	return d.replaceDataFrom(ctx, pointSource{d, restore}, beforeCommit)
}

// replaceDataFrom is where the downtime for replacing data begins. beforeCommit runs while the services are stopped.
func (d *execution) replaceDataFrom(ctx context.Context, source dataSource, beforeCommit func(context.Context) error) error {
	err := d.prepareAndCommit(ctx, source, beforeCommit)
	if err == nil {
		d.checkpoint.Data.IsReplaced = true
		return d.save(ctx)
	}
	if d.isInterrupted(ctx, err) || api.ReasonOf(err).Code == api.ReasonSuperseded {
		return err
	}
	switch keepErr := d.keepData(ctx); {
	case keepErr == nil:
		return fmt.Errorf("%w; no data was changed", err)
	case d.isInterrupted(ctx, keepErr):
		return keepErr
	default:
		return fmt.Errorf("%w; the services stay stopped (%s): fix the cause, and repeat the command", err, keepErr.Error())
	}
}

func (d *execution) prepareAndCommit(ctx context.Context, source dataSource, beforeCommit func(context.Context) error) error {
	progress := &d.checkpoint.Data
	if !progress.IsPrepared {
		if err := source.Prepare(ctx); err != nil {
			return err
		}
		progress.IsPrepared = true
		if err := d.save(ctx); err != nil {
			return err
		}
	}
	if !progress.IsSaved {
		if err := d.stopForData(ctx); err != nil {
			return err
		}
		if err := beforeCommit(ctx); err != nil {
			return err
		}
		progress.IsSaved = true
		if err := d.save(ctx); err != nil {
			return err
		}
	}
	d.emit(events.Notice("Replacing the data of stack " + d.stack.Name))
	if err := source.Commit(ctx); err != nil {
		return fmt.Errorf("failed to replace the data: %w", err)
	}
	return nil
}

// stopForData stops all services that could touch the data, and waits until their tasks have exited.
func (d *execution) stopForData(ctx context.Context) error {
	services, err := observe.ServicesOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	if err != nil {
		return err
	}
	var objects []api.StackObject
	for _, s := range services {
		objects = append(objects, api.StackObject{Kind: api.KindService, Name: s.Spec.Name, ID: s.ID})
	}
	err = d.stops().InOrder(ctx, objects, d.runningAfter(), func(stage []api.StackObject) error {
		return d.markRestoring(ctx, slices.DeleteFunc(slices.Clone(services), func(s swarm.Service) bool {
			return !slices.ContainsFunc(stage, func(o api.StackObject) bool { return o.ID == s.ID })
		}))
	})
	if err != nil {
		return err
	}
	for _, s := range services {
		if err := d.awaitExit(ctx, s.ID, func(swarm.Task) bool { return true }); err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("failed to stop service %s: %w", s.Spec.Name, err)
		}
	}
	return nil
}

// markRestoring tells services to stop until their data is replaced.
func (d *execution) markRestoring(ctx context.Context, services []swarm.Service) error {
	tasks, err := observe.TasksOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	if err != nil {
		return err
	}
	for _, s := range routedFirst(services) {
		// Starting a job again would run it, which only a preview wants for its new data.
		if planner.IsStopped(s.Spec.Labels) || observe.HasEnded(s, tasks) && !d.copiesData() {
			continue
		}
		d.emit(events.Entry{Type: api.EventStopping, Name: s.Spec.Name})
		err := d.editService(ctx, s.ID, func(spec swarm.ServiceSpec) swarm.ServiceSpec {
			spec.Labels = api.SetStopped(spec.Labels, true)
			spec.Labels[api.RestoringDataLabel] = d.id
			return spec
		})
		if err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("failed to stop service %s: %w", s.Spec.Name, err)
		}
	}
	return nil
}

// routedFirst orders services so that visitors get the maintenance page before a database stops.
func routedFirst(services []swarm.Service) []swarm.Service {
	var routed, others []swarm.Service
	for _, s := range services {
		if api.RoutesHTTP(s.Spec.Labels) {
			routed = append(routed, s)
		} else {
			others = append(others, s)
		}
	}
	return append(routed, others...)
}

// savePresentData makes the point with which a restore can be undone. A restore is often urgent, so it continues
// without that point: the data that it replaces is then set aside.
func (d *execution) savePresentData(ctx context.Context) error {
	request := api.PointRequest{Deployment: d.id, Policy: api.PointsAlways, Purpose: api.PointForUndo}
	result, err := d.cluster.MakeRestorePoint(ctx, d.stack.Name, request)
	switch {
	case err != nil:
		return fmt.Errorf("failed to save the present data: %w", err)
	case result.Point != nil:
		d.savedPoint = result.Point.ID
		what := "rollback"
		if d.backup != nil {
			what = "restore"
		}
		d.emit(events.Notice(fmt.Sprintf("Saved the present data: 'shoal stack rollback --with-data --to %d %s' undoes this %s",
			result.Point.Release, d.stack.Name, what)))
	case result.Skipped != "":
		d.warn("the present data gets no restore point: " + result.Skipped + `; it is set aside instead: "shoal volume inspect" has ` +
			`its name, and "shoal volume undelete" brings it back`)
	}
	return nil
}

// keepData ends the replacement of data, and starts the stopped services again. It fails if some data was already replaced.
func (d *execution) keepData(ctx context.Context) error {
	// This also drops the prepared data of a backup, and the point that waits for the data to be replaced.
	if err := d.takePointStep(ctx, pointapi.Restore{Stack: d.stack.Name, Deployment: d.id}.Cancel); err != nil {
		return err
	}
	services, err := observe.ServicesOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	for _, s := range services {
		if s.Spec.Labels[api.RestoringDataLabel] != d.id {
			continue
		}
		d.emit(events.Notice("Starting service " + s.Spec.Name + " again"))
		err = errors.Join(err, d.editService(ctx, s.ID, func(spec swarm.ServiceSpec) swarm.ServiceSpec {
			spec.Labels = api.SetStopped(spec.Labels, false)
			delete(spec.Labels, api.RestoringDataLabel)
			return spec
		}))
	}
	return err
}

// mayAbort prepares the cancellation of a deployment, and reports whether it is still possible. Once data was replaced,
// only the code that belongs to that data may start.
func (d *execution) mayAbort(ctx context.Context) (bool, error) {
	if !d.restoresData() && !d.copiesData() && d.backup == nil || d.checkpoint.Failure != nil {
		return true, nil
	}
	if !d.checkpoint.Data.IsReplaced {
		if err := d.keepData(ctx); !errdefs.IsFailedPrecondition(err) {
			return true, err
		}
	}
	d.warn("the deployment can no longer be canceled, because it has replaced the data")
	// Other deployments wait for a restore, so a canceled restore no longer waits for its services.
	d.Detach = d.Detach || d.backup != nil
	return false, nil
}
