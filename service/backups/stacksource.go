package backups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
	"github.com/shoal-cluster/shoal/service/stacks/deployapi"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

// Sources returns the function with which the deployment of a restore reads its backup. self is the ID of this node.
func Sources(open Opener, self string) deployapi.Backups {
	return func(c *control.Control, d *api.StoredDeployment) (executor.Backup, func()) {
		id := d.Status.ID
		r := &restorer{leader: leader{Control: c, open: open, self: self}, activity: activityOf(c, id), id: id}
		return &stackSource{restorer: r, deployment: control.Deployment{Stack: d.Status.Stack, Number: d.Number}}, r.closeArchive
	}
}

// stackSource implements executor.Backup for one run of a deployment.
type stackSource struct {
	*restorer
	deployment control.Deployment
	// plan is nil until the backup has been read.
	plan *stackPlan
	// maintenance has the maintenance mode of the services that are created again.
	maintenance map[string]*api.HTTPMaintenance
}

// load reads the backup once. Writes with the returned context fail once the stack is being removed.
func (s *stackSource) load(ctx context.Context) (context.Context, error) {
	ctx, err := s.WithDeployment(ctx, s.deployment)
	if err != nil || s.plan != nil {
		return ctx, err
	}
	stored, exists := s.View().Restores.Get(s.id)
	if !exists || stored.Status.Phase == api.RestoreEnded {
		return ctx, errors.New("the restore of this deployment has ended: repeat the command")
	}
	s.request = stored.Request
	s.step("reading the backup", 0)
	if err := s.openArchive(ctx); err != nil {
		return ctx, err
	}
	return ctx, readState(ctx, s.archive, s.backup.stateID(), func(saved *store.Store, rest *bufio.Reader) error {
		p, err := planStack(saved.View(), s.backup, s.request, stored.Verification != nil)
		if err == nil && s.Content != nil {
			err = contentapi.RestoreStack(s.Content, rest, saved.View(), s.request.Stack, p.stack)
		}
		if err == nil {
			p.leaveSharedData(s.View())
			s.plan, s.deployment.Volumes = p, releases.DeclareVolumes(p.services)
		}
		return err
	})
}

func (s *stackSource) Prepare(ctx context.Context) error {
	ctx, err := s.load(ctx)
	if err != nil {
		return err
	}
	if err := s.checkFiles(s.plan); err != nil {
		return err
	}
	if err := s.download(ctx, s.plan); err != nil {
		return err
	}
	if _, err := s.removals(ctx); err != nil {
		return err
	}
	s.step("replacing the services of stack "+s.plan.stack, 0)
	return nil
}

func (s *stackSource) Commit(ctx context.Context) error {
	ctx, err := s.load(ctx)
	if err != nil {
		return err
	}
	p := s.plan
	// The data comes first: if it is refused, the present services start again, and need their present secrets.
	if err := s.commitData(ctx); err != nil {
		return err
	}
	if err := s.writeFiles(ctx, p); err != nil {
		return err
	}
	if len(p.previewVariables) > 0 {
		if err := variableapi.Restore(ctx, s.Control, p.stack+api.AllPreviews, p.previewVariables, nil, nil); err != nil {
			return err
		}
	}
	return variableapi.Restore(ctx, s.Control, p.stack, p.variables, p.sources, p.storedSecrets(s.View()))
}

// storedSecrets returns the secrets of a plan, once they are written.
func (p *stackPlan) storedSecrets(v *store.View) (files []api.ReleasedFile) {
	for _, planned := range p.files {
		if f, exists := v.Secrets.One(store.ByName, planned.spec.Name); exists && planned.kind == api.KindSecret {
			files = append(files, api.ReleasedFile{Kind: f.Of, Name: f.Spec.Name, ID: f.ID})
		}
	}
	return files
}

// commitData replaces the data and the isolation. Real data is never without its isolation: that begins before the data
// arrives, and ends after it has gone.
func (s *stackSource) commitData(ctx context.Context) error {
	p := s.plan
	putIsolation := func(to *api.StackIsolation) error {
		return s.Update(ctx, func(tx *store.Tx) error { return releases.PutIsolation(tx, p.stack, to) })
	}
	restoration, _ := s.placeData(p)
	if p.isolation == nil {
		if err := restoration.Commit(ctx, s.Control); err != nil {
			return err
		}
		return putIsolation(nil)
	}
	before := releases.Stack(s.View(), p.stack).Isolation
	if err := putIsolation(p.isolation); err != nil {
		return err
	}
	err := restoration.Commit(ctx, s.Control)
	isInterrupted := ctx.Err() != nil || errdefs.IsUnavailable(err) // The commit may still take effect.
	if err != nil && !isInterrupted && !restoration.IsCommitted(s.View()) {
		return errors.Join(err, putIsolation(before))
	}
	return err
}

func (s *stackSource) Release(ctx context.Context) (release api.Rollback, err error) {
	if ctx, err = s.load(ctx); err != nil {
		return release, err
	}
	for _, saved := range s.plan.services {
		release.Services = append(release.Services, api.RollbackService{Spec: saved.Spec, After: saved.After, Changes: true})
	}
	s.maintenance = map[string]*api.HTTPMaintenance{}
	for had := range s.View().Services.By(store.ByStack, s.plan.stack) {
		s.maintenance[had.Spec.Name] = had.Maintenance
	}
	release.Remove, err = s.removals(ctx)
	return release, err
}

// removals returns the services that must be removed, so that the cluster accepts those of the backup. The other services
// stay, and show the maintenance page until they are replaced.
func (s *stackSource) removals(ctx context.Context) ([]string, error) {
	v := s.View()
	var needed, all []string
	for had := range v.Services.By(store.ByStack, s.plan.stack) {
		if had.RestoredBy == s.id {
			continue
		}
		all = append(all, had.Spec.Name)
		if saved := s.plan.service(had.Spec.Name); saved == nil || !canReplace(&had.Spec, &saved.Spec) {
			needed = append(needed, had.Spec.Name)
		}
	}
	if s.check(ctx, needed) == nil {
		return needed, nil
	}
	// Services are in each other's way if they have exchanged a port, for example.
	return all, s.check(ctx, all)
}

// canReplace reports whether a service can get a saved spec without being created again. A job must lose its runs.
func canReplace(had, saved *swarm.ServiceSpec) bool {
	isSameRole := had.Labels[api.SidecarOfLabel] == saved.Labels[api.SidecarOfLabel] && had.Labels[api.CanaryOfLabel] == ""
	return isSameRole && !api.Job(had.Mode) && !api.Job(saved.Mode) && api.Global(had.Mode) == api.Global(saved.Mode)
}

// check returns an error if the cluster would refuse a service of the backup after the given removals.
func (s *stackSource) check(ctx context.Context, remove []string) error {
	v := s.View()
	var ahead api.NewObjects
	for _, f := range s.plan.files {
		switch _, exists := v.Files(f.kind).One(store.ByName, f.spec.Name); {
		case exists:
		case f.kind == api.KindSecret:
			ahead.Secrets = append(ahead.Secrets, swarm.SecretSpec{Annotations: f.spec.Annotations, Templating: f.spec.Templating})
		default:
			ahead.Configs = append(ahead.Configs, swarm.ConfigSpec{Annotations: f.spec.Annotations, Templating: f.spec.Templating})
		}
	}
	var pending []serviceapi.Restored
	for i, saved := range s.plan.services {
		if had, exists := v.Services.One(store.ByName, saved.Name); !exists || had.RestoredBy != s.id {
			pending = append(pending, s.restored(v, &s.plan.services[i]))
		}
	}
	return serviceapi.CheckRestore(ctx, s.Control, remove, pending, &ahead)
}

func (s *stackSource) RestoreService(ctx context.Context, name string) (id string, err error) {
	if ctx, err = s.load(ctx); err != nil {
		return "", err
	}
	s.step("starting "+name, 0)
	for {
		v := s.View()
		had, exists := v.Services.One(store.ByName, name)
		switch {
		case exists && had.RestoredBy == s.id:
			return had.ID, nil
		case exists && !s.plan.owns(had.Spec.Labels):
			return "", fmt.Errorf("the service does not belong to stack %s", s.plan.stack)
		}
		id, err = serviceapi.Restore(ctx, s.Control, had, s.restored(v, s.plan.service(name)))
		if !errors.Is(err, control.ErrOutOfSequence) {
			return id, err
		}
	}
}

// restored returns a saved service with the present IDs of its secrets and configs.
func (s *stackSource) restored(v *store.View, saved *releases.Service) serviceapi.Restored {
	spec := specs.Copy(saved.Spec)
	container := spec.TaskTemplate.ContainerSpec
	container.Secrets, container.Configs = cloneEach(container.Secrets), cloneEach(container.Configs)
	eachFileReference(container, func(kind api.Kind, name, id *string) {
		*id = *name // In a dry run, a new secret or config has its name as its ID.
		if f, exists := v.Files(kind).One(store.ByName, *name); exists {
			*id = f.ID
		}
	})
	return serviceapi.Restored{
		Spec:         spec,
		Images:       saved.Images,
		Unprepared:   saved.Unprepared,
		Completed:    saved.Completed,
		RegistryAuth: saved.RegistryAuth.Reveal(),
		Requester:    saved.Requester,
		RestoreID:    s.id,
		Volumes:      s.deployment.Volumes,
		Maintenance:  s.maintenance[saved.Name],
	}
}

func cloneEach[T any](list []*T) []*T {
	list = slices.Clone(list)
	for i, item := range list {
		list[i] = new(*item)
	}
	return list
}
