package serviceapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/lb/routeapi"
	"shoal/service"
	"shoal/service/admission"
	"shoal/service/autoscale"
	"shoal/service/specs"
	"shoal/service/volumeapi"
)

// Every change of a service takes the same way, except the steps of service.Autoscaler. apply decides everything that depends on the
// cluster's state, in one transaction: a request commits it, a preview does not. What only
// nodes, registries and scanners know, they are asked outside the transaction, which then runs
// again with their answers.

// UpdateRequest describes a change of a service.
type UpdateRequest struct {
	Version          uint64 // version of the service that the change is based on
	Spec             swarm.ServiceSpec
	RegistryAuth     string // "" keeps the current one
	RegistryAuthFrom string // "spec" or "previous-spec"; no effect, as a service keeps the credentials of both
	Rollback         bool   // return to the previous spec and ignore Spec
	To               string // with Rollback: the revision to return to, by number or name
	SkipBefore       bool   // the command of api.BeforeLabel does not run
}

// change is a change of one service, with what is known of it beyond the cluster's state.
type change struct {
	UpdateRequest
	ref        string // the service, as the client names it; "" for a new one
	id         string // of a new service
	remove     bool
	promotes   string          // the new version whose changes the service gets, instead of Spec
	anyVersion bool            // Version does not matter
	followed   *api.Followed   // set if the cluster makes it, for a newer image
	ahead      *api.NewObjects // what is created before it, in a preview
	restored   *Restored       // set if a stack returns to a release

	answers outsideAnswers
}

func newService(spec swarm.ServiceSpec, auth string) *change {
	if spec.Name == "" {
		spec.Name = specs.RandomName() // once: the transaction may run again
	}
	return &change{id: api.NewID(), UpdateRequest: UpdateRequest{Spec: spec, RegistryAuth: auth}}
}

// outcome is what a change came to in a transaction.
type outcome struct {
	old, next *api.Service // nil for a new and for a removed one
	wanted    wanted
	unasked   []api.Port  // ports that the nodes have not been asked about
	open      bool        // others have to be asked
	view      *store.View // the state after the change
}

// errOpen ends a transaction that lacks the answers of others.
var errOpen = errors.New("others have to be asked first")

// changeService carries out a change.
func changeService(ctx context.Context, c *control.Control, ch *change) error {
	for {
		made, err := commit(ctx, c, ch)
		if errors.Is(err, errOpen) {
			ask(ctx, c, ch, made)
			continue
		}
		if err == nil && made.old != nil && made.next != nil && service.LeftToCronjob(made.old) && made.next.Schedule != nil {
			c.Log.Warn("this cluster starts the job itself from here on, not swarm-cronjob; without the label "+
				api.ScheduleLabel+".timezone its times are in UTC", zap.String("service", made.next.Spec.Name))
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
			return errOpen
		}
		return err
	})
	return made, err
}

// apply makes a change in a transaction. The caller must share c.references if it commits that.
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
	if err := ch.fits(v, old); err != nil {
		return outcome{}, err
	}
	w, err := want(c, v, old, ch)
	if err != nil || w.ignored {
		return outcome{old: old, next: old}, err
	}
	if !ch.answers.complete {
		recall(c, v, old, ch, &w.spec)
	}
	s := &api.Service{Meta: api.Meta{ID: ch.id}}
	if old != nil {
		s = api.Clone(old)
	}
	s.Spec = specs.Copy(w.spec)
	ch.answers.admitted.Pin(&s.Spec)
	if err := resolve(c, tx, s, old, ch); err != nil {
		return outcome{}, err
	}
	if err := ch.answers.refused; err != nil {
		return outcome{}, err
	}
	if err := complete(c, tx, s, old, ch, &w); err != nil {
		return outcome{}, err
	}
	made := outcome{old: old, next: s, wanted: w, view: v}
	if c.Ports != nil && ch.answers.rounds < rechoose {
		made.unasked = ch.answers.unasked(newIngress(s, old))
	}
	made.open = !ch.answers.complete || len(made.unasked) > 0
	return made, tx.Put(s)
}

// fits returns an error unless the service is as the client takes it to be.
func (ch *change) fits(v *store.View, old *api.Service) error {
	switch {
	case old == nil:
		return nameFree(v, ch.Spec.Name)
	case old.Version != ch.Version && !ch.anyVersion:
		return control.ErrOutOfSequence
	}
	return validateAuthFrom(ch.RegistryAuthFrom, old)
}

// wanted is the spec that a service gets.
type wanted struct {
	spec     swarm.ServiceSpec
	revision string // with a rollback: the one to return to
	message  string // and what the update's status says
	accepted bool   // policies accepted the spec when it was new
	toAddon  bool   // swarm-cronjob starts a run, and goes on doing so
	ignored  bool   // nothing changes, and it is no error
}

// want returns the spec that a change leads to, with defaults, or why it cannot be.
func want(c *control.Control, v *store.View, old *api.Service, ch *change) (w wanted, err error) {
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
		w, err = earlier(c, v, old, ch)
	} else {
		w.spec, err = sent(c, v, old, ch)
		w.toAddon = err == nil && old != nil && service.SentByCronjob(old, &w.spec, ch.Version)
	}
	if err != nil {
		return w, err
	}
	if w.toAddon && !service.LeftToCronjob(old) {
		c.Log.Info("update by swarm-cronjob ignored: this cluster runs the job itself", zap.String("service", old.Spec.Name))
		w.ignored = true
		return w, nil
	}
	return w, allowSettings(v, &w.spec, before)
}

// sent returns the spec that a client sent, with defaults.
func sent(c *control.Control, v *store.View, old *api.Service, ch *change) (swarm.ServiceSpec, error) {
	spec := ch.Spec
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

// earlier returns the spec that a rollback leads to.
func earlier(c *control.Control, v *store.View, old *api.Service, ch *change) (wanted, error) {
	if ch.To == "" {
		if old.Previous == nil {
			return wanted{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s does not have a previous spec", ch.ref))
		}
		return wanted{spec: autoscale.Keep(*old.Previous, &old.Spec, c.Now()), revision: old.PreviousRevision, message: "manually requested rollback", accepted: true}, nil
	}
	r, err := findRevision(v, old, ch.To)
	if err != nil {
		return wanted{}, err
	}
	if r.ID == old.Revision {
		return wanted{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("service %s is at revision %s already", ch.ref, ch.To))
	}
	w := wanted{spec: specOf(r, &old.Spec), revision: r.ID, message: fmt.Sprintf("manually requested rollback to revision %d", r.Number)}
	w.accepted = r.Spec.Labels[api.StackLabel] == w.spec.Labels[api.StackLabel] // other policies may apply in another stack
	return w, nil
}

// resolve finds what a service's spec names, and what it takes from others: ports, routes and volumes.
func resolve(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change) error {
	if err := resolveNetworks(tx, &s.Spec); err != nil {
		return err
	}
	if err := resolveFiles(tx, &s.Spec); err != nil {
		return err
	}
	c.SetRequester(&tx.View, s, old) // compares specs, in which networks now have their IDs
	c.SetImageGuard(&tx.View, s, old, ch.followed != nil)
	keepAuthor(c, &tx.View, s, old, ch)
	var err error
	if s.Homes, err = volumeapi.Homes(&tx.View, s, old); err != nil {
		return err
	}
	if err := volumeapi.CheckCanary(&tx.View, s, old); err != nil {
		return err
	}
	if err := fillEndpoint(&tx.View, s, old, ch.answers.ports); err != nil {
		return err
	}
	return routeapi.CheckFree(c, &tx.View, s, old)
}

// complete sets what follows from a service's new spec: its revision, and what it says of itself.
func complete(c *control.Control, tx *store.Tx, s, old *api.Service, ch *change, w *wanted) error {
	now := c.Now()
	if ch.Rollback {
		s.Revision = w.revision
		s.Spec.Labels = api.KeepStopped(s.Spec.Labels, old.Spec.Labels)
	} else {
		//lint:ignore SA1019 see api.Service.TopNetworks
		s.TopNetworks = len(ch.Spec.Networks) > 0
		s.WroteTraefik = ch.Spec.Labels[api.HTTPLabel] == api.HTTPTraefik
		s.FileReplicas = fileReplicas(&ch.Spec, old, ch.RegistryAuth)
	}
	if s.Spec.Labels[api.AutoscaleLabel] == "" {
		s.Scaled = nil
	}
	if s.Followed = cmp.Or(ch.followed, s.Followed); s.Spec.Labels[api.FollowLabel] == "" {
		s.Followed = nil
	}
	s.CanaryBase = canaryBase(&tx.View, s, old)
	if err := ch.updateRevision(tx, s); err != nil {
		return err
	}
	if err := checkBuiltImages(&tx.View, s, old); err != nil {
		return err
	}
	if err := checkKeptImage(c, s, old, ch); err != nil {
		return err
	}
	starts := false // a run of a job
	if old != nil {
		starts = recordUpdate(s, old, ch.Rollback, w.message, now)
	} else if api.Job(s.Spec.Mode) {
		s.JobStatus = &swarm.JobStatus{LastExecution: now.UTC()}
	}
	if err := hold(c, tx, s, old, ch); err != nil {
		return err
	}
	s.SetRegistryAuths(admission.Credentials(&tx.View, old, &s.Spec, ch.RegistryAuth)) // keeps those of the previous spec, too
	if err := ch.answers.admitted.Record(tx, s); err != nil {
		return err
	}
	if !w.toAddon {
		service.SetSchedule(s, old, starts, now)
	}
	return nil
}

// recordUpdate sets a service's previous spec and its status, and reports whether an update
// starts a run of a job that has a record of them.
func recordUpdate(s, old *api.Service, rollback bool, message string, now time.Time) (starts bool) {
	s.UpdateStatus = nil
	if old.Settings().Stopped && !s.Settings().Stopped && !api.Job(s.Spec.Mode) {
		s.UpdateStatus = service.Starting(now.UTC())
	}
	// Stopping and starting does not change the target of a rollback. Neither does
	// an update without changes, unless there is no target yet.
	paused := !rollback && specs.SameButStopped(&old.Spec, &s.Spec)
	same := specs.Same(&old.Spec, &s.Spec) && s.Revision == old.Revision
	s.Unchanged = same && !rollback
	if rollback || !paused && (!same || old.Previous == nil) {
		s.Previous, s.PreviousRevision, s.PreviousRequester = &old.Spec, old.Revision, old.Requester
	}
	if !paused {
		s.JobStatus = specs.NextRun(old, now)
	}
	if rollback && !api.Job(s.Spec.Mode) {
		s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: new(now.UTC()), Message: message}
	}
	forced := !rollback && s.Spec.TaskTemplate.ForceUpdate != old.Spec.TaskTemplate.ForceUpdate
	return forced || !paused && service.StartsOnUpdate(old, &s.Spec)
}
