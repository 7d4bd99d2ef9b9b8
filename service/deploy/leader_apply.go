package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

// applier runs the operations of a plan.
type applier struct {
	*execution
	// ids maps the names of networks, secrets and configs to their IDs. Objects are added to it as the
	// deployment creates them.
	ids objectIDs
	// release is the number of the stack release that a rollback restores. It is 0 for an ordinary deployment.
	release uint64
	// warned holds the warnings about each service that were already reported.
	warned map[string][]string
}

// apply runs the operations of a plan, and waits for the services.
func (d *execution) apply(ctx context.Context, plan *Plan) error {
	d.restoreTakeovers(plan)
	var removals, postponed []Object
	var others, services []Operation
	for _, op := range plan.operations {
		switch {
		case op.takeover != nil: // The waiter runs these operations.
		case op.afterMigrations:
			postponed = append(postponed, op.Object)
		case op.Verb == VerbRemove:
			removals = append(removals, op.Object)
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
	a := &applier{execution: d, ids: plan.ids.clone(), release: plan.release, warned: plan.warnedOf()}
	for _, op := range others {
		if err := a.applyObject(ctx, op); err != nil {
			return err
		}
	}
	w := a.newWaiter(services, ended)
	w.postponed = postponed
	defer w.warnNotRemoved()
	w.takeovers = plan.takeovers()
	w.replaced = plan.replacedServices()
	err = w.run(ctx)
	if d.isInterrupted(ctx, err) {
		w.postponed = nil
		return err // The next run continues the deployment.
	}
	return cmp.Or(err, w.finishTakeovers(ctx, err))
}

// endedTasks returns the IDs of the tasks that had already stopped before the deployment began. Failures of
// these tasks are not counted as failures of the deployment. In the first run, it also notes the tasks in the checkpoint.
func (d *execution) endedTasks(ctx context.Context, services []Operation) (map[string]bool, error) {
	if !slices.ContainsFunc(services, func(op Operation) bool { return op.ID != "" }) {
		return nil, nil
	}
	tasks, err := d.docker.TaskList(ctx, swarm.TaskListOptions{Filters: StackFilter(d.stack.Name)})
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
func (a *applier) applyObject(ctx context.Context, op Operation) error {
	a.warn(op.warnings...)
	if op.Verb == VerbKeep {
		return nil
	}
	a.emit(Writing{Operation: op})
	switch op.Verb {
	case VerbRestore:
		_, _, err := a.restore(ctx, op)
		return err
	case VerbCreate:
		if err := a.wrote(a.createObject(ctx, op)); err != nil {
			return fmt.Errorf("failed to create %s %s: %w", op.Kind, op.Name, err)
		}
	default:
		if err := a.wrote(a.updateObject(ctx, op)); err != nil {
			return fmt.Errorf("failed to update %s %s: %w", op.Kind, op.Name, err)
		}
	}
	return nil
}

func (a *applier) createObject(ctx context.Context, op Operation) error {
	switch op.Kind {
	case api.KindNetwork:
		made, err := a.docker.NetworkCreate(ctx, op.Name, op.network.Options)
		a.ids.networks[op.Name] = made.ID
		if errdefs.IsConflict(err) && a.stack.Semantics == compose.ComposeSemantics {
			// "docker compose stop" leaves the project's bridge, which has the same name.
			const text = `%w: if the network belongs to Docker Compose, run "docker compose -p %s down" without --volumes, and deploy again`
			return fmt.Errorf(text, err, a.stack.Name)
		}
		return err
	case api.KindSecret:
		made, err := a.docker.SecretCreate(ctx, *op.secret)
		a.ids.secrets[op.Name] = made.ID
		return err
	default:
		made, err := a.docker.ConfigCreate(ctx, *op.config)
		a.ids.configs[op.Name] = made.ID
		return err
	}
}

// updateObject enables IPv6 on a network, or updates a secret or config to match the Compose file. New data
// is stored as a new version of the secret or config, and this deployment then updates the services to use
// that version. Rolling back a service restores the old version.
func (a *applier) updateObject(ctx context.Context, op Operation) error {
	if op.Kind == api.KindNetwork {
		return a.cluster.EnableIPv6(ctx, op.ID)
	}
	made, err := a.replaceFile(ctx, op, endpoint.ReplaceParams{Stay: true})
	if err != nil || made.ID == op.ID {
		return err
	}
	if op.Kind == api.KindSecret {
		a.ids.secrets[op.Name] = made.ID
	} else {
		a.ids.configs[op.Name] = made.ID
	}
	a.emit(FileUpdated{Kind: op.Kind, Name: op.Name, Version: made.Version})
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
func (a *applier) applyService(ctx context.Context, op Operation) (applied, error) {
	if a.backup != nil {
		return a.restoreFromBackup(ctx, op)
	}
	if a.release != 0 {
		return a.restoreService(ctx, op)
	}
	spec, _ := a.ids.insert(op.service.Spec)
	if op.Verb == VerbCreate {
		return a.createService(ctx, op, spec)
	}
	return a.updateService(ctx, op, spec)
}

func (a *applier) updateService(ctx context.Context, op Operation, spec swarm.ServiceSpec) (applied, error) {
	update := serviceUpdate{applier: a, op: op, spec: spec}
	err := Retry(func() error { return update.try(ctx) })
	if errdefs.IsNotFound(err) && isCanary(op.service) && a.IfIndex == nil {
		op.Verb, op.ID = VerbCreate, "" // The earlier canary was promoted or aborted after the plan was made.
		return a.createService(ctx, op, spec)
	}
	if err != nil {
		return applied{}, fmt.Errorf("failed to update service %s: %w", spec.Name, err)
	}
	return update.result, nil
}

func (a *applier) createService(ctx context.Context, op Operation, spec swarm.ServiceSpec) (applied, error) {
	a.emit(Writing{Operation: op})
	made, err := a.docker.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{EncodedRegistryAuth: op.auth.Reveal()})
	if a.wrote(err) != nil {
		return applied{}, fmt.Errorf("failed to create service %s: %w", spec.Name, err)
	}
	a.warnOfWrite(op.Name, slices.Concat(op.warnings, made.Warnings))
	return applied{id: made.ID, changed: true}, nil
}

// serviceUpdate updates a service if the service differs from its definition in the Compose file.
type serviceUpdate struct {
	*applier
	op        Operation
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
	planned := autoscale.Keep(u.op.had.Spec, &now.Spec, time.Now()) // Scaling by the autoscaler does not make a plan outdated.
	if planned.Labels[api.SidecarOfLabel] != "" {
		planned.Mode = now.Spec.Mode // A sidecar is scaled with its owner.
	}
	if u.IfIndex != nil && len(compose.Differences(planned, now.Spec)) > 0 {
		return errors.New("the service was changed after the plan was made; run \"shoal stack plan\" again")
	}
	if u.op.newImage != "" {
		u.spec = withImage(now.Spec, u.op.newImage)
	}
	next, note := compose.Keep(u.spec, now.Spec)
	next.Labels = u.keepStopped(next.Labels, now.Spec)
	last := health.NewUpdate(now.UpdateStatus, now.Reason)
	differs := last.BeforeStuck() || last.PreparationFailed() || specsDiffer(now.Spec, next)
	// A job may have failed or completed since the plan was made. An update without changes starts a new run.
	if !differs && (u.op.Verb != VerbKeep || u.IfIndex == nil) {
		if differs, err = u.jobFailed(ctx, now.Service); err != nil {
			return err
		}
	}
	u.result = applied{id: now.ID, changed: differs, before: now.UpdateStatus}
	if current := now.Rollouts.Current(); !differs && current.InProgress() && current.Kind != api.RolloutRollback {
		// An earlier deployment started this update, but its result counts as the result of the current deployment.
		u.result = applied{id: now.ID, changed: true, rollout: current.ID}
	}
	if !differs && u.op.auth.Reveal() == "" {
		if !u.announced {
			u.announced = true
			u.emit(ServiceUnchanged{Name: u.op.Name, ID: now.ID})
		}
		// A new build receipt saves the next deployment a build.
		if len(compose.Differences(now.Spec, next)) == 0 {
			return nil
		}
	}
	if !u.announced {
		u.announced = true
		u.emit(Writing{Operation: u.op})
		if note != "" {
			u.warn(u.op.Name + ": " + note)
		}
	}
	options := swarm.ServiceUpdateOptions{EncodedRegistryAuth: u.op.auth.Reveal()}
	if u.RegistryAuth == nil {
		// Keep using the credentials stored with the current spec.
		options.RegistryAuthFrom = swarm.RegistryAuthFromSpec
	}
	now.Spec = next
	response, rollout, err := u.cluster.UpdateService(ctx, dockerAPIVersion, now.Service, options)
	if !differs && u.op.auth.Reveal() == "" && errdefs.IsPermissionDenied(err) {
		return nil // A caller who may only create services leaves the old build receipt.
	}
	if differs {
		u.result.rollout = rollout
	}
	if u.wrote(err) == nil {
		u.warnOfWrite(u.op.Name, slices.Concat(response.Warnings, u.op.warnings))
	}
	return err
}

// warnOfWrite reports the warnings about a written service that the plan did not have.
func (a *applier) warnOfWrite(service string, warnings []string) {
	for _, text := range warnings {
		if !slices.Contains(a.warned[service], text) {
			a.warn(text)
		}
	}
}
