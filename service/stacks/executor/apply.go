package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// applier runs the operations of a plan.
type applier struct {
	*execution
	// ids maps the names of networks, secrets and configs to their IDs. Objects are added to it as the
	// deployment creates them.
	ids planner.IDs
	// release is the number of the stack release that a rollback restores. It is 0 for an ordinary deployment.
	release uint64
	// warned holds the warnings about each service that were already reported.
	warned map[string][]string
}

// apply runs the operations of a plan, and waits for the services.
func (d *execution) apply(ctx context.Context, plan *planner.Plan) error {
	d.restoreTakeovers(plan)
	var removals, postponed []api.StackObject
	var others, services []planner.Operation
	for _, op := range plan.Operations {
		switch {
		case op.Takeover != nil: // The waiter runs these operations.
		case op.AfterMigrations:
			postponed = append(postponed, op.StackObject)
		case op.Verb == planner.VerbRemove:
			removals = append(removals, op.StackObject)
		case op.Kind == api.KindService:
			services = append(services, op)
		default:
			others = append(others, op)
		}
	}
	ended, err := d.endedTasks(ctx, services)
	if err != nil {
		return err
	}
	if err := d.recordStart(ctx, plan); err != nil {
		return err
	}
	if err := d.prepareTakeovers(ctx, plan); err != nil {
		return err
	}
	if err := d.prune(ctx, removals); err != nil {
		return err
	}
	a := &applier{execution: d, ids: plan.IDs, release: plan.Release, warned: plan.WarnedOf()}
	for _, op := range others {
		if err := a.applyObject(ctx, op); err != nil {
			return err
		}
	}
	w := a.newWaiter(services, ended)
	w.postponed = postponed
	defer w.warnNotRemoved()
	w.takeovers = plan.Takeovers()
	w.replaced = replacedServices(plan)
	err = w.run(ctx)
	if d.isInterrupted(ctx, err) {
		w.postponed = nil
		return err // The next run continues the deployment.
	}
	return cmp.Or(err, w.finishTakeovers(ctx, err))
}

// endedTasks returns the IDs of the tasks that had already stopped before the deployment began. Failures of
// these tasks are not counted as failures of the deployment. In the first run, it also notes the tasks in the checkpoint.
func (d *execution) endedTasks(ctx context.Context, services []planner.Operation) (map[string]bool, error) {
	if !slices.ContainsFunc(services, func(op planner.Operation) bool { return op.ID != "" }) {
		return nil, nil
	}
	tasks, err := observe.TasksOf(ctx, d.cluster, observe.StackFilter(d.stack.Name))
	if !d.start.Recorded {
		d.start.Unplaced = decide.UnplacedReplicas(tasks)
	}
	ended := map[string]bool{}
	for _, t := range tasks {
		if !d.start.Recorded {
			d.start.TaskVersion = max(d.start.TaskVersion, t.Version.Index)
		}
		ended[t.ID] = api.Terminal(t.Status.State) && t.Version.Index <= d.start.TaskVersion
	}
	return ended, err
}

// applyObject performs one step of the deployment plan on a network, secret or config.
func (a *applier) applyObject(ctx context.Context, op planner.Operation) error {
	a.warn(op.Warnings...)
	if op.Verb == planner.VerbKeep {
		return nil
	}
	a.emit(writing(op))
	switch op.Verb {
	case planner.VerbRestore:
		_, _, err := a.restore(ctx, op)
		return err
	case planner.VerbCreate:
		if err := a.createObject(ctx, op); err != nil {
			return fmt.Errorf("failed to create %s %s: %w", op.Kind, op.Name, err)
		}
	default:
		if err := a.updateObject(ctx, op); err != nil {
			return fmt.Errorf("failed to update %s %s: %w", op.Kind, op.Name, err)
		}
	}
	return nil
}

func (a *applier) createObject(ctx context.Context, op planner.Operation) (err error) {
	switch op.Kind {
	case api.KindNetwork:
		request := network.CreateRequest{Name: op.Name, CreateOptions: op.Network.Options}
		a.ids.Networks[op.Name], err = write(ctx, a.cluster, access.Create, access.Networks, op.Name, request, a.createNetwork)
		if errdefs.IsAlreadyExists(err) && a.stack.Semantics == compose.ComposeSemantics {
			// "docker compose stop" leaves the project's bridge, which has the same name.
			const text = `%w: if the network belongs to Docker Compose, run "docker compose -p %s down" without --volumes, and deploy again`
			return fmt.Errorf(text, err, a.stack.Name)
		}
	case api.KindSecret:
		a.ids.Secrets[op.Name], err = write(ctx, a.cluster, access.Create, access.Secrets, op.Name, *op.Secret, secrets.CreateSecret)
	default:
		a.ids.Configs[op.Name], err = write(ctx, a.cluster, access.Create, access.Configs, op.Name, *op.Config, secrets.CreateConfig)
	}
	return err
}

func (a *applier) createNetwork(ctx context.Context, c *control.Control, request network.CreateRequest) (string, error) {
	if err := a.cluster.Host.CheckNetworkName(ctx, request.Name); err != nil {
		return "", err
	}
	return networkapi.Create(ctx, c, request)
}

// updateObject enables IPv6 on a network, or updates a secret or config to match the Compose file. New data
// is stored as a new version of the secret or config, and this deployment then updates the services to use
// that version. Rolling back a service restores the old version.
func (a *applier) updateObject(ctx context.Context, op planner.Operation) error {
	if op.Kind == api.KindNetwork {
		rights := endpoint.EnableIPv6.Rights
		return writeOnly(ctx, a.cluster, rights.Verb, rights.Kind, op.Name, op.ID, networkapi.EnableIPv6)
	}
	files, ids := access.Configs, a.ids.Configs
	if op.Kind == api.KindSecret {
		files, ids = access.Secrets, a.ids.Secrets
	}
	replace := func(ctx context.Context, c *control.Control, spec swarm.ConfigSpec) (endpoint.Replacement, error) {
		return secrets.Replace(ctx, c, op.Kind, op.ID, spec, secrets.MoveOthers)
	}
	made, err := write(ctx, a.cluster, access.Update, files, op.Name, op.FileSpec(), replace)
	if err != nil || made.ID == op.ID {
		return err
	}
	ids[op.Name] = made.ID
	a.emit(events.Entry{Type: api.EventFileUpdated, Kind: op.Kind, Name: op.Name, Version: made.Version})
	return nil
}

// applied is the result of creating or updating one service of a stack.
type applied struct {
	id      string
	changed bool
	// rollout is the ID of the rollout to wait for, and before is the status that the service had; see health.Change.
	rollout string
	before  *swarm.UpdateStatus
}

// applyService performs one step of the deployment plan on a service.
func (a *applier) applyService(ctx context.Context, op planner.Operation) (applied, error) {
	if a.backup != nil {
		return a.restoreFromBackup(ctx, op)
	}
	if a.release != 0 {
		return a.restoreService(ctx, op)
	}
	spec, _ := a.ids.Insert(op.Service.Spec)
	if op.Verb == planner.VerbCreate {
		return a.createService(ctx, op, spec)
	}
	return a.updateService(ctx, op, spec)
}

func (a *applier) updateService(ctx context.Context, op planner.Operation, spec swarm.ServiceSpec) (applied, error) {
	update := serviceUpdate{applier: a, op: op, spec: spec}
	err := observe.Retry(func() error { return update.try(ctx) })
	if errdefs.IsNotFound(err) && planner.IsCanary(op.Service) && a.IfIndex == nil {
		op.Verb, op.ID = planner.VerbCreate, "" // The earlier canary was promoted or aborted after the plan was made.
		return a.createService(ctx, op, spec)
	}
	if err != nil {
		return applied{}, fmt.Errorf("failed to update service %s: %w", spec.Name, err)
	}
	return update.result, nil
}

func (a *applier) createService(ctx context.Context, op planner.Operation, spec swarm.ServiceSpec) (applied, error) {
	a.emit(writing(op))
	create := func(ctx context.Context, c *control.Control, spec swarm.ServiceSpec) (string, error) {
		id, err := serviceapi.Create(ctx, c, spec, op.Auth.Reveal())
		if err == nil {
			a.warnOfWrite(op.Name, slices.Concat(op.Warnings, serviceapi.Warnings(ctx, c, id), serviceapi.ScaleWarnings(c, id, &spec)))
		}
		return id, err
	}
	id, err := write(ctx, a.cluster, access.Create, access.Services, spec.Name, client.WithTaggedImage(spec), create)
	if err != nil {
		return applied{}, fmt.Errorf("failed to create service %s: %w", spec.Name, err)
	}
	return applied{id: id, changed: true}, nil
}

// serviceUpdate updates a service if the service differs from its definition in the Compose file.
type serviceUpdate struct {
	*applier
	op        planner.Operation
	spec      swarm.ServiceSpec
	announced bool
	result    applied
}

// try makes one attempt to update a service. It first reads the service again, because the update may have
// waited minutes for the service's dependencies, and a replica count that the autoscaler or a user has set in
// the meantime must be preserved.
func (u *serviceUpdate) try(ctx context.Context) error {
	now, err := u.cluster.ServiceWithReason(ctx, u.op.ID)
	if err != nil {
		return err
	}
	if rollout := u.checkpoint.EarlierStep(u.id, now.Rollouts); u.isResumed && rollout != "" {
		u.result = applied{id: now.ID, changed: true, rollout: rollout}
		return nil
	}
	planned := autoscale.Keep(u.op.Had.Spec, &now.Spec, time.Now()) // Scaling by the autoscaler does not make a plan outdated.
	if planned.Labels[api.SidecarOfLabel] != "" {
		planned.Mode = now.Spec.Mode // A sidecar is scaled with its owner.
	}
	if u.IfIndex != nil && len(compose.Differences(planned, now.Spec)) > 0 {
		return errors.New("the service was changed after the plan was made; run \"shoal stack plan\" again")
	}
	if u.op.NewImage != "" {
		u.spec = planner.WithImage(now.Spec, u.op.NewImage)
	}
	next, note := compose.Keep(u.spec, now.Spec)
	next.Labels = planner.KeepStopped(next.Labels, now.Spec, u.Unattended)
	last := health.NewUpdate(now.UpdateStatus, now.Reason)
	differs := last.BeforeStuck() || last.PreparationFailed() || planner.SpecsDiffer(now.Spec, next)
	// A job may have failed or completed since the plan was made. An update without changes starts a new run.
	if !differs && api.Job(now.Spec.Mode) && (u.op.Verb != planner.VerbKeep || u.IfIndex == nil) {
		seen, err := observe.Service(ctx, u.cluster, now.ID)
		if err != nil {
			return err
		}
		differs = health.JobFailed(seen)
	}
	u.result = applied{id: now.ID, changed: differs, before: now.UpdateStatus}
	if current := now.Rollouts.Current(); !differs && current.InProgress() && current.Kind != api.RolloutRollback {
		// An earlier deployment started this update, but its result counts as the result of the current deployment.
		u.result = applied{id: now.ID, changed: true, rollout: current.ID}
	}
	if !differs && u.op.Auth.Reveal() == "" {
		if !u.announced {
			u.announced = true
			u.emit(events.Entry{Type: api.EventUnchanged, Name: u.op.Name, ID: now.ID})
		}
		// A new build receipt saves the next deployment a build.
		if len(compose.Differences(now.Spec, next)) == 0 {
			return nil
		}
	}
	if !u.announced {
		u.announced = true
		u.emit(writing(u.op))
		if note != "" {
			u.warn(u.op.Name + ": " + note)
		}
	}
	now.Spec = next
	rollout, warnings, err := u.writeService(ctx, now.Service, u.op.Auth)
	if !differs && u.op.Auth.Reveal() == "" && errdefs.IsPermissionDenied(err) {
		return nil // A caller who may only create services leaves the old build receipt.
	}
	if differs {
		u.result.rollout = rollout
	}
	if err == nil {
		u.warnOfWrite(u.op.Name, slices.Concat(warnings, u.op.Warnings))
	}
	return err
}

// warnOfWrite reports the warnings about a written service that the plan did not have.
func (a *applier) warnOfWrite(service string, warnings []string) {
	for _, text := range warnings {
		if !slices.Contains(a.warned[service], text) {
			a.emit(events.Entry{Type: api.EventWarning, Name: service, Text: text})
		}
	}
}
