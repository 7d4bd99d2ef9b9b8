package serviceapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/masking"
	"github.com/shoal-cluster/shoal/service/rules/rolledback"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// Every change to a service goes through the code in this file, except the scaling done by
// orchestrator.Autoscaler. The function apply makes all decisions that depend on the cluster state in one
// transaction. A real request commits that transaction, and a dry run does not. Information that only nodes,
// registries and image scanners have is fetched outside the transaction, which then runs again with the
// results.

// UpdateRequest describes a change of a service.
type UpdateRequest struct {
	Version      uint64 // version of the service that the change is based on
	Spec         swarm.ServiceSpec
	RegistryAuth string // "" keeps the current registry credentials
	// RegistryAuthFrom is "spec" or "previous-spec". It has no effect, because a service keeps the registry
	// credentials of both its current and its previous spec.
	RegistryAuthFrom string
	Rollback         bool   // return to the previous spec and ignore Spec
	To               string // with Rollback: the revision to return to, by number or name
	SkipBefore       bool   // skip the pre-update command that is set in api.BeforeLabel
}

// change is a request to create, update or remove one service, together with the information about the
// request that is not in the cluster state.
type change struct {
	UpdateRequest
	ref        string // the service's name or ID as given by the client; "" for a new service
	id         string // the ID for a new service
	remove     bool
	promotes   string          // the canary whose changes are applied to the service; if set, the request's Spec is not used
	anyVersion bool            // skip the check that the spec is unchanged since Version
	followed   *api.Followed   // set if the change is an automatic image update
	ahead      *api.NewObjects // in a dry run, the networks, secrets and configs to create before this change
	restored   *Restored       // set if the change is part of rolling a stack back to an earlier release
	isDryRun   bool
	// plansRestore is set in the dry run of such a rollback, where restored is nil.
	plansRestore bool
	// inDeployment is set if the change is part of a stack deployment.
	inDeployment bool
	// isPlanned is set if the leader has accepted the plan of that deployment.
	isPlanned bool
	// answered has the questions that the user has answered for this change.
	answered api.Answered
	// release is the ID of the release that the deployment makes, if the deployment has reported it.
	release string
	// volumes are those that the deployment declares.
	volumes []api.VolumeSpec

	answers externalChecks
	// isDataChecked is set by checkData.
	isDataChecked bool
}

func newService(spec swarm.ServiceSpec, auth string) *change {
	if spec.Name == "" {
		spec.Name = specs.RandomName() // choose the name only once, because the transaction may run several times
	}
	return &change{id: api.NewID(), UpdateRequest: UpdateRequest{Spec: spec, RegistryAuth: auth}}
}

// outcome is the result of applying a service change in a transaction.
type outcome struct {
	old, next *api.Service // old is nil for a new service, and next is nil for a removed service
	wanted    wanted
	unasked   []api.Port  // ports whose availability has not been checked with the nodes yet
	open      bool        // checks with nodes, registries or image scanners are still needed
	view      *store.View // the cluster state after the change
}

// rollout returns the ID of the rollout that the change has started or joined, or "" if there is none.
func (o outcome) rollout() string {
	if o.next == nil {
		return ""
	}
	r := o.next.Rollout()
	if o.old != nil && r.ID == o.old.Rollout().ID && !r.Unfinished() {
		return ""
	}
	return r.ID
}

// errChecksPending aborts a transaction that still needs the results of checks with nodes, registries or image scanners.
var errChecksPending = errors.New("checks outside the cluster state must run first")

// changeService applies and commits a service change. It runs any required checks with nodes, registries and
// image scanners, and then retries the transaction.
func changeService(ctx context.Context, c *control.Control, ch *change) error {
	ch.joinDeployment(ctx, c.View())
	ch.answered, _ = control.AnsweredOf(ctx)
	for {
		made, err := commit(ctx, c, ch)
		if errors.Is(err, errChecksPending) {
			runExternalChecks(ctx, c, ch, made)
			continue
		}
		if errors.Is(err, errDataUnchecked) {
			if err := ch.checkData(ctx, c, made); err != nil {
				return err
			}
			continue
		}
		if id := made.rollout(); err == nil && id != "" {
			control.ReportRollout(ctx, id)
		}
		if err == nil && made.old != nil && made.next != nil && orchestrator.LeftToCronjob(made.old) && made.next.Schedule != nil {
			c.Log.Warn("the cluster now schedules this job instead of swarm-cronjob; without the label "+api.ScheduleLabel+
				".timezone its times are in UTC", zap.String("service", made.next.Spec.Name))
		}
		return err
	}
}

func commit(ctx context.Context, c *control.Control, ch *change) (made outcome, err error) {
	c.References.RLock()
	defer c.References.RUnlock()
	err = c.Update(ctx, func(tx *store.Tx) error {
		var err error
		if made, err = apply(c, tx, ch); err == nil && made.open {
			return errChecksPending
		}
		if err == nil && ch.needsDataCheck(ctx, made) {
			if err := c.Permit(tx); err != nil {
				return err // A caller who may not make the change must not learn what the nodes have.
			}
			return errDataUnchecked
		}
		return err
	})
	return made, err
}

// apply applies a service change in a transaction. A caller that commits the transaction must hold a read
// lock on c.References.
func apply(c *control.Control, tx *store.Tx, ch *change) (outcome, error) {
	v := &tx.View
	var old *api.Service
	if ch.ref != "" || ch.remove {
		var err error
		if old, err = control.FindService(c.Sees(v), ch.ref); err != nil {
			return outcome{}, err
		}
	}
	if ch.remove {
		return outcome{old: old}, removeService(tx, old)
	}
	if err := ch.checkPreconditions(c, v, old); err != nil {
		return outcome{}, err
	}
	w, err := resultingSpec(c, v, old, ch)
	if err != nil || w.ignored {
		return outcome{old: old, next: old}, err
	}
	if err := ch.isolate(tx, old, &w); err != nil {
		return outcome{}, err
	}
	if !ch.answers.complete {
		useKnownCheckResults(c, v, old, ch, &w.spec)
	}
	s := &api.Service{Meta: api.Meta{ID: ch.id}}
	if old != nil {
		s = api.Clone(old)
	}
	s.Spec = specs.Copy(w.spec)
	if ch.isFromBackup() {
		startOver(s, ch.restored.RestoreID)
	}
	if ch.restored != nil && s.Maintenance == nil {
		s.Maintenance = ch.restored.Maintenance
	}
	ch.answers.admitted.Pin(&s.Spec)
	if err := joinGroup(c, tx, s, old, ch); err != nil {
		return outcome{}, err
	}
	if err := resolve(c, tx, s, old, ch); err != nil {
		return outcome{}, err
	}
	if err := ch.answers.refused; err != nil {
		return outcome{}, err
	}
	if err := setDerivedFields(c, tx, s, old, ch, &w); err != nil {
		return outcome{}, err
	}
	forgetUnisolated(s)
	ch.markRollout(s, old)
	made := outcome{old: old, next: s, wanted: w, view: v}
	if c.Ports != nil && ch.answers.rounds < maxPortAllocationRounds {
		made.unasked = ch.answers.unasked(newIngress(s, old))
	}
	made.open = !ch.answers.complete || len(made.unasked) > 0
	if err := tx.Put(s); err != nil {
		return made, err
	}
	if err := updateGroup(tx, s); err != nil {
		return outcome{}, err
	}
	if err := c.CheckSidecarAuthors(v, old, s); err != nil {
		return outcome{}, err
	}
	if err := ch.refuseVolumeQuestions(tx, s, c.Now()); err != nil {
		return outcome{}, err
	}
	return made, nil
}

// checkPreconditions returns an error if the stored service does not match what the client expects, for example if the name
// is already taken or the spec has changed since the client read it.
func (ch *change) checkPreconditions(c *control.Control, v *store.View, old *api.Service) error {
	switch {
	case old == nil:
		return nameFree(v, ch.Spec.Name)
	case !ch.anyVersion && !c.Store.SameSpecSince(old, ch.Version):
		return control.ErrOutOfSequence
	}
	return validateAuthFrom(ch.RegistryAuthFrom, old)
}

// wanted holds the spec that a service will have after a change.
type wanted struct {
	spec     swarm.ServiceSpec
	revision string         // for a rollback: the revision to roll back to
	message  string         // for a rollback: the message for the service's update status
	code     api.ReasonCode // for a rollback: the code of that message
	accepted bool           // admission policies already accepted this spec when it was first submitted
	toAddon  bool           // the update comes from swarm-cronjob, which starts a run and remains in charge of the schedule
	ignored  bool           // the request succeeds without changing anything
	keepsRun bool           // the update does not run a job again
	// isolationNote is set if the isolation of the stack has changed the spec.
	isolationNote string
}

// resultingSpec returns the spec, with defaults filled in, that results from a service change. It returns an error if
// the change is not allowed.
func resultingSpec(c *control.Control, v *store.View, old *api.Service, ch *change) (w wanted, err error) {
	var before *swarm.ServiceSpec
	if old != nil {
		before = &old.Spec
	}
	if ch.promotes != "" {
		if ch.Spec, err = promotion(c, v, old, ch); err != nil {
			return w, err
		}
	}
	if ch.Rollback {
		w, err = specForRollback(c, v, old, ch)
		w.spec = withAdoptedVolumes(w.spec, old)
	} else {
		w.spec, err = specFromRequest(c, v, old, ch)
		w.toAddon = err == nil && old != nil && orchestrator.SentByCronjob(old, &w.spec, ch.Version)
	}
	if err != nil {
		return w, err
	}
	if w.toAddon && !orchestrator.LeftToCronjob(old) {
		c.Log.Info("update by swarm-cronjob ignored: this cluster runs the job itself", zap.String("service", old.Spec.Name))
		w.ignored = true
		return w, nil
	}
	return w, allowSettings(v, &w.spec, before)
}

// withAdoptedVolumes gives the spec of a rollback the anonymous volumes that the service has adopted since. The node mounts
// other kept volumes by their usual names, and only if the earlier image has the VOLUME path, too.
func withAdoptedVolumes(spec swarm.ServiceSpec, old *api.Service) swarm.ServiceSpec {
	hasUsualName := func(m mount.Mount) bool {
		return api.MountLabels(m)[api.KeptVolumeLabel] != "" && !api.IsEngineVolumeName(m.Source)
	}
	adopted := slices.DeleteFunc(slices.Clone(specs.MountsOf(&old.Spec)), hasUsualName)
	if len(adopted) == 0 {
		return spec
	}
	return api.WithKeptVolumes(spec, api.WithMounts(old.Spec, adopted))
}

// specFromRequest returns the spec that a client sent, with defaults.
func specFromRequest(c *control.Control, v *store.View, old *api.Service, ch *change) (swarm.ServiceSpec, error) {
	spec := ch.Spec
	if !c.SeesValuesOf(spec.Labels) && masking.IsInSpec(&spec) { // In a reader's dry run, the role is the cause, not the mask.
		return spec, c.MayNot("update service %s", spec.Name)
	}
	if old != nil {
		spec = changedNetworks(old, spec)
		if !wasRead(&spec) {
			spec, _ = api.KeepFollowed(spec, old.Spec)
		}
	}
	spec, err := keepScaled(c, spec, old, ch.RegistryAuth)
	if err != nil {
		return spec, err
	}
	spec = routeapi.Normalize(v, spec, old)
	spec = volumeapi.WithKeptVolumes(v, spec, old)
	var before *swarm.ServiceSpec
	if old != nil {
		before = &old.Spec
		if err := validateChange(before, &spec); err != nil {
			return spec, err
		}
	}
	if err := validateSpec(&spec); err != nil {
		return spec, err
	}
	return spec, validateNameservers(&spec, before)
}

// rolledBackByDeployment is the status message of a rollback that a deployment has requested. Its first three words mark
// an automatic rollback for readers that have only the text.
const rolledBackByDeployment = "update rolled back by its deployment, because a task exited or a published port was closed"

// specForRollback returns the spec that a rollback restores.
func specForRollback(c *control.Control, v *store.View, old *api.Service, ch *change) (wanted, error) {
	if ch.To == "" {
		if old.Previous == nil {
			return wanted{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s does not have a previous spec", ch.ref))
		}
		if err := checkPrevious(v, old); err != nil {
			return wanted{}, err
		}
		w := wanted{
			spec:     specs.RolledBack(*old.Previous, &old.Spec, c.Now()),
			revision: old.PreviousRevision,
			message:  "manually requested rollback",
			code:     api.ReasonRollbackRequested,
			accepted: true,
		}
		// A deployment requests a rollback only for its own failed update. A rollback of a stack sends specs instead.
		if ch.inDeployment {
			w.message, w.code = rolledBackByDeployment, api.ReasonTaskFailed
		}
		return w, nil
	}
	r, err := findRevision(v, old, ch.To)
	if err != nil {
		return wanted{}, err
	}
	if r.ID == old.Revision {
		return wanted{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s is already at revision %s", ch.ref, ch.To))
	}
	spec, err := specOf(v, r, old)
	if err != nil {
		return wanted{}, err
	}
	w := wanted{spec: spec, revision: r.ID, message: fmt.Sprintf("manually requested rollback to revision %d", r.Number)}
	w.code = api.ReasonRollbackRequested
	// different admission policies may apply if the service is now in another stack
	w.accepted = r.Spec.Labels[api.StackLabel] == w.spec.Labels[api.StackLabel]
	return w, nil
}

// resolve looks up the networks, secrets and configs that a service's spec names, and checks and assigns the
// resources that the service could compete for with other services: ports, routes and volumes.
func resolve(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change) error {
	if err := resolveNetworks(tx, &s.Spec); err != nil {
		return err
	}
	if err := resolveFiles(tx, &s.Spec); err != nil {
		return err
	}
	if err := checkSecretVariables(c, &tx.View, s); err != nil {
		return err
	}
	c.SetRequester(&tx.View, s, old) // must come after resolveNetworks, because it compares specs that refer to networks by ID
	c.SetImageGuard(&tx.View, s, old, ch.followed != nil)
	keepAuthor(c, &tx.View, s, old, ch)
	setImageAuthor(c, &tx.View, s, old, ch)
	if old != nil {
		if err := volumeapi.CheckProtectedMounts(c, old, s, ch.Rollback || c.IsRollback()); err != nil {
			return err
		}
	}
	if err := volumeapi.Declare(tx, s, old, ch.volumes); err != nil {
		return err
	}
	if err := volumeapi.CheckWriters(&tx.View, s, old); err != nil {
		return err
	}
	if err := fillEndpoint(&tx.View, s, old, ch.answers.ports); err != nil {
		return err
	}
	if err := ch.checkExposure(&tx.View, s, old); err != nil {
		return err
	}
	if err := routeapi.CheckPages(&tx.View, s); err != nil {
		return err
	}
	return routeapi.CheckFree(c, &tx.View, s, old)
}

// setDerivedFields sets the fields that are derived from a service's new spec, such as its revision and its status.
func setDerivedFields(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change, w *wanted) error {
	now := c.Now()
	if ch.Rollback {
		s.Revision = w.revision
	} else {
		//nolint:staticcheck // SA1019: see api.Service.TopNetworks
		s.TopNetworks = len(ch.Spec.Networks) > 0
		s.WroteTraefik = ch.Spec.Labels[api.HTTPLabel] == api.HTTPTraefik
		s.FileReplicas = fileReplicas(&ch.Spec, old, ch.RegistryAuth)
	}
	if s.Spec.Labels[api.AutoscaleLabel] == "" {
		s.Scaled = nil
	}
	s.Followed = cmp.Or(ch.followed, s.Followed)
	if s.Spec.Labels[api.FollowLabel] == "" {
		s.Followed = nil
	}
	setCanaryBase(&tx.View, s, old)
	if err := ch.updateRevision(tx, s); err != nil {
		return err
	}
	if !ch.Rollback && ch.restored == nil && !ch.plansRestore {
		if err := volumeapi.CheckKeptVolumes(&tx.View, s, old); err != nil {
			return err
		}
	}
	forgetRecovered(&tx.View, s, old, now)
	recordTrial(&tx.View, s, old, ch.promotes)
	if err := recordAdopted(tx, old, s); err != nil {
		return err
	}
	if err := checkBuiltImages(&tx.View, s, old); err != nil {
		return err
	}
	if err := checkKeptImage(c, &tx.View, s, old, ch); err != nil {
		return err
	}
	if ch.isFromBackup() {
		old = nil
	}
	starts := false // whether the change starts a run of a job
	switch {
	case ch.onlyBookkeeping(&tx.View, s, old):
	case old != nil:
		s.RolledBackImages = rolledback.AfterChange(old.RolledBackImages, &old.Spec, &s.Spec, ch.Rollback || ch.restored != nil)
		ch.wakeForDeployment(s, old, now)
		w.keepsRun = ch.keepsRun(&tx.View, s, old)
		starts = recordUpdate(s, old, ch.Rollback, w, now)
	default:
		orchestrator.RecordCreation(s, now.UTC())
		s.Maintenance = cmp.Or(s.Maintenance, routeapi.StackMaintenance(&tx.View, s.Spec.Labels[api.StackLabel], s.Spec.Name))
		if api.Job(s.Spec.Mode) {
			s.JobStatus = &swarm.JobStatus{LastExecution: now.UTC()}
		}
	}
	if err := hold(c, tx, s, old, ch); err != nil {
		return err
	}
	// This call also keeps the registry credentials of the service's previous spec.
	s.SetRegistryAuths(admission.Credentials(&tx.View, old, &s.Spec, ch.RegistryAuth))
	if err := ch.answers.admitted.Record(tx, s); err != nil {
		return err
	}
	if !w.toAddon {
		orchestrator.SetSchedule(s, old, starts, now)
	}
	if ch.restored != nil && ch.restored.Completed {
		return skipRun(tx, s)
	}
	return nil
}

// recordUpdate sets a service's previous spec, and requests its rollout. It reports whether the update starts a
// run of a job that has a run history.
func recordUpdate(s, old *api.Service, rollback bool, w *wanted, now time.Time) (starts bool) {
	orchestrator.MarkRouteChange(s, &old.Spec)
	orchestrator.MarkPortChange(s, old)
	// Stopping or starting a service does not change the spec that a rollback restores. An update without
	// changes does not change that spec either, unless the service has no previous spec yet.
	paused := !rollback && specs.SameButStopped(&old.Spec, &s.Spec)
	same := specs.Same(&old.Spec, &s.Spec) && s.Revision == old.Revision
	s.Unchanged = same && !rollback
	if rollback || !paused && (!same || old.Previous == nil) {
		s.Previous, s.PreviousRevision, s.PreviousRequester = &old.Spec, old.Revision, old.Requester
	}
	keepsRun := paused || w.keepsRun
	if !keepsRun {
		s.JobStatus = specs.NextRun(old, now)
	}
	if rollback {
		orchestrator.RequestRollback(s, old, w.message, api.Reason{Code: w.code}, now.UTC())
	} else {
		orchestrator.RequestRollout(s, old, now.UTC())
	}
	forced := !rollback && s.Spec.TaskTemplate.ForceUpdate != old.Spec.TaskTemplate.ForceUpdate
	return forced || !keepsRun && orchestrator.StartsOnUpdate(old, &s.Spec)
}
