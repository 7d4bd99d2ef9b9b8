package serviceapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service"
	"shoal/service/admission"
	"shoal/service/specs"
)

const (
	// RunLease is how long the task of a client stays after its last renewal: a manager that is lost cannot
	// remove it.
	RunLease = 30 * time.Second
	// maxClientRuns limits these tasks of one service.
	maxClientRuns = 32
)

// RunVerbs returns what a caller must be allowed to do with a service to run a command like it: to create
// another one with that command, and to have it known by this one's name. Only exec gives a way to type into
// a container.
func RunVerbs(o api.RunOptions) []access.Verb {
	verbs := []access.Verb{access.Read, access.Create, access.Update}
	if o.Stdin {
		verbs = append(verbs, access.Exec)
	}
	return verbs
}

// NewRun stores a one-off task that runs a client's command in a container like those of a service. It is
// prepared, and waits for StartRun. The caller has to renew it, and to end it.
func NewRun(ctx context.Context, c *control.Control, ref string, o api.RunOptions) (*api.Task, error) {
	v := c.View()
	s, err := control.FindService(c.Sees(v), ref)
	if err != nil {
		return nil, err
	}
	spec := runSpec(s, o)
	if err := mayRun(c, v, s, &spec, o); err != nil {
		return nil, err
	}
	var images api.ImageSet
	if r, ok := v.Revisions.Get(s.Revision); ok && o.Image == "" {
		images = r.Images
	} else {
		images = api.FirstImages(admission.FindImages(ctx, c, nil, o.Image, &spec).Found)
	}
	named := specs.ImageOf(&spec)
	admitted, err := admission.Admit(ctx, c, v, s, &spec, spec.TaskTemplate.ContainerSpec, "")
	if err != nil {
		return nil, err
	}
	if specs.ImageOf(&spec) != named {
		images = api.ImageSet{} // it has a digest now, whatever nodes have under its name
	}
	var t *api.Task
	c.References.RLock()
	defer c.References.RUnlock()
	err = c.Update(ctx, func(tx *store.Tx) error {
		now, ok := tx.Services.Get(s.ID)
		if !ok || !specs.SameButScale(&now.Spec, &s.Spec) {
			return errdefs.ErrConflict.WithMessage(fmt.Sprintf("service %s has just changed: try again", s.Spec.Name))
		}
		tx.Check(now)
		if n := service.ClientRuns(&tx.View, s.ID); len(n) >= maxClientRuns {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"%d commands run like service %s, which is the limit: wait for one to end; 'shoal service ps %[2]s' lists them", len(n), s.Spec.Name))
		}
		own := api.OneOff{Kind: api.OneOffRun, Until: c.Now().Add(RunLease).UTC(), Size: o.Size, Scope: c.ScopeIn(&tx.View, service.StackOf(&tx.View, s.Spec.Labels))}
		own.GuardedImages = c.GuardsImages(&tx.View, s, &spec)
		var r *api.Revision
		r, t = service.NewOneOff(s.ID, spec, images, own, c.Now().UTC())
		// The output is the client's alone, and may be a dump of any size.
		r.Spec.TaskTemplate.LogDriver = &swarm.Driver{Name: "none"}
		if err := c.MayReach(&tx.View, &api.Service{Meta: s.Meta, Spec: r.Spec}); err != nil {
			return err
		}
		if err := service.RunWithinQuota(tx, now, r); err != nil {
			return err
		}
		if err := admitted.Record(tx, &api.Service{Meta: s.Meta, Spec: spec}); err != nil {
			return err
		}
		return errors.Join(c.AuditRun(tx, s, t, runFacts(&spec, o)), tx.Put(r), tx.Put(t))
	})
	return t, err
}

// runSpec returns the spec of a service with what a client asks for.
func runSpec(s *api.Service, o api.RunOptions) swarm.ServiceSpec {
	spec := specs.Copy(service.WithCronjobCapabilities(s.Spec))
	c := spec.TaskTemplate.ContainerSpec
	if o.Entrypoint != nil {
		c.Command, c.Args = []string{*o.Entrypoint}, nil // for engines, one empty word is none
	}
	if len(o.Cmd) > 0 {
		c.Args = o.Cmd
	}
	if o.Image != "" {
		c.Image, _ = specs.CutRebuilt(o.Image)
		if p := spec.TaskTemplate.Placement; p != nil {
			spec.TaskTemplate.Placement = api.Clone(p)
			spec.TaskTemplate.Placement.Platforms = nil // they are those of the service's image
		}
	}
	c.User, c.Dir, c.TTY, c.OpenStdin = cmp.Or(o.User, c.User), cmp.Or(o.Dir, c.Dir), o.TTY, o.Stdin
	given := map[string]bool{}
	for _, e := range o.Env {
		given[envName(e)] = true
	}
	c.Env = append(slices.DeleteFunc(slices.Clone(c.Env), func(e string) bool { return given[envName(e)] }), o.Env...)
	return spec
}

func envName(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

// mayRun returns why a command with a spec cannot run beside a service, as far as no one else has to be asked.
func mayRun(c *control.Control, v *store.View, s *api.Service, spec *swarm.ServiceSpec, o api.RunOptions) error {
	for _, verb := range RunVerbs(o) {
		if err := c.May(verb, access.Services, s.Spec.Name, service.StackOf(v, s.Spec.Labels)); err != nil {
			return err
		}
	}
	if n := control.Without(v, api.FeatureStacks); n != nil {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"node %s runs an older version of shoal, which would take the command for a replica: upgrade it first, or remove it if it is gone: shoal node rm %[1]s", control.NodeName(v, n.ID)))
	}
	if why := noOneOff(spec); why != "" {
		return control.Invalid("service %s %s", s.Spec.Name, why)
	}
	if o.Dir != "" && !strings.HasPrefix(o.Dir, "/") {
		return control.Invalid("working directory %q: must be an absolute path", o.Dir)
	}
	if err := cmp.Or(validateSize(spec), validateContainer(spec.TaskTemplate.ContainerSpec)); err != nil {
		return err
	}
	return allowSettings(v, spec, nil)
}

// runFacts returns what the audit log says of a command. Its words and variables may be secrets.
func runFacts(spec *swarm.ServiceSpec, o api.RunOptions) []string {
	facts := []string{"image " + specs.ImageOf(spec)}
	if o.User != "" {
		facts = append(facts, "user "+o.User)
	}
	if o.Stdin {
		facts = append(facts, "interactive")
	}
	return facts
}

// errRunGone is for a task that was removed while its client is connected.
var errRunGone = errdefs.ErrConflict.WithMessage("its task was stopped or removed")

// StartRun lets the task of NewRun start.
func StartRun(ctx context.Context, c *control.Control, taskID string) error {
	return editRun(ctx, c, taskID, func(tx *store.Tx, t *api.Task) error {
		if t.DesiredState != swarm.TaskStateReady {
			return errRunGone
		}
		if why := service.OneOffWaits(tx, t); why != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(why + ": try again later")
		}
		t.DesiredState = swarm.TaskStateRunning
		return nil
	})
}

// RenewRun keeps the task of NewRun for another RunLease.
func RenewRun(ctx context.Context, c *control.Control, taskID string) error {
	return editRun(ctx, c, taskID, func(_ *store.Tx, t *api.Task) error {
		t.OneOff = api.Clone(t.OneOff)
		t.OneOff.Until = c.Now().Add(RunLease).UTC()
		return nil
	})
}

// EndRun has the task of NewRun stopped and removed.
func EndRun(ctx context.Context, c *control.Control, taskID string) error {
	err := editRun(ctx, c, taskID, func(_ *store.Tx, t *api.Task) error {
		t.DesiredState = swarm.TaskStateRemove
		return nil
	})
	if errors.Is(err, errRunGone) {
		return nil
	}
	return err
}

// editRun writes past the caller's rights: a task has to end also when these are taken away.
func editRun(ctx context.Context, c *control.Control, taskID string, edit func(*store.Tx, *api.Task) error) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		t, ok := tx.Tasks.Get(taskID)
		if !ok || t.DesiredState == swarm.TaskStateRemove {
			return errRunGone
		}
		t = api.Clone(t)
		if err := edit(tx, t); err != nil {
			return err
		}
		return tx.Put(t)
	})
}

// RunResult returns how the task of NewRun has ended, with the exit codes of "docker run". ended is false
// while it has not.
func RunResult(v *store.View, taskID string) (r api.ExecResult, ended bool) {
	failed := func(code int, why string) (api.ExecResult, bool) {
		return api.ExecResult{ExitCode: code, Error: why}, true
	}
	t, ok := v.Tasks.Get(taskID)
	if !ok || t.DesiredState == swarm.TaskStateRemove {
		return failed(api.ExitNotRun, "the command was stopped: its service was removed, or the managers did not hear from this request in time")
	}
	why := t.Status.Err
	if !api.Terminal(t.Status.State) {
		if n, ok := v.Nodes.Get(t.NodeID); t.NodeID != "" && (!ok || n.Status.State == swarm.NodeStateDown) {
			return failed(api.ExitNotRun, "node "+control.NodeName(v, t.NodeID)+" is down: how the command ended is not known")
		}
		return r, false
	}
	has := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(why, text) })
	}
	notStarted, container := strings.HasPrefix(why, "starting container failed: "), t.Status.ContainerStatus
	switch {
	case notStarted && has("executable file not found", "no such file or directory"):
		return failed(api.ExitNotFound, why)
	case notStarted && has("permission denied", "is a directory"):
		return failed(api.ExitNotExecutable, why)
	case notStarted || container == nil || t.Status.State == swarm.TaskStateRejected:
		return failed(api.ExitNotRun, cmp.Or(why, "the command was stopped before it began"))
	case t.Status.State == swarm.TaskStateShutdown:
		return failed(api.ExitNotRun, "the command was stopped: its volumes have left its node")
	case container.ExitCode != 0 || t.Status.State == swarm.TaskStateComplete || has("stopped outside of shoal"): // as by the client's signal
		return api.ExecResult{ExitCode: container.ExitCode}, true
	}
	return failed(api.ExitNotRun, why)
}
