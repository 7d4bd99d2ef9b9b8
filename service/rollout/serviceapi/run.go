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

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	// RunLease is how long the task of a client's one-off command is kept after its last renewal. The lease
	// is needed because the manager that serves the client cannot remove the task if that manager fails.
	RunLease = 30 * time.Second
	// maxClientRuns limits how many one-off commands of clients can run at the same time for one service.
	maxClientRuns = 32
)

// RunVerbs returns the permissions that a caller needs on a service to run a one-off command with the
// service's spec. Running the command is equivalent to creating another service with that command under this
// service's name. Attaching stdin also requires the exec permission, because only that permission allows
// sending input to a container.
func RunVerbs(o api.RunOptions) []access.Verb {
	verbs := []access.Verb{access.Read, access.Create, access.Update}
	if o.Stdin {
		verbs = append(verbs, access.Exec)
	}
	return verbs
}

// NewRun stores a one-off task that runs a client's command in a container that is configured like the
// containers of a service. The task is prepared but does not start until StartRun is called. The caller must
// renew the task with RenewRun and end it with EndRun.
func NewRun(ctx context.Context, c *control.Control, ref string, o api.RunOptions) (*api.Task, error) {
	v := c.View()
	s, err := control.FindService(c.Sees(v), ref)
	if err != nil {
		return nil, err
	}
	o.Ports = withPortNumbers(o.Ports)
	spec := runSpec(s, o)
	if err := addRunExtras(&spec, o); err != nil {
		return nil, err
	}
	if err := mayRun(c, v, s, &spec, o); err != nil {
		return nil, err
	}
	var images api.ImageSet
	if r, ok := v.Revisions.Get(s.Revision); ok && o.Image == "" {
		images = r.Images
	} else {
		images = admission.FirstImages(v, specs.ImageOf(&spec), admission.FindImages(ctx, c, nil, o.Image, &spec).Found)
	}
	named := specs.ImageOf(&spec)
	admitted, err := admission.Admit(ctx, c, v, s, &spec, spec.TaskTemplate.ContainerSpec, "")
	if err != nil {
		return nil, err
	}
	if specs.ImageOf(&spec) != named {
		images = api.ImageSet{} // the image is now pinned to a digest, so the images that nodes have under its tag do not matter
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
		if n := orchestrator.ClientRuns(&tx.View, s.ID); len(n) >= maxClientRuns {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"%d one-off commands are already running for service %s, which is the limit: wait for one to exit; "+
					"'shoal service ps %[2]s' lists them", len(n), s.Spec.Name))
		}
		own := api.OneOff{Kind: api.OneOffRun, Until: c.Now().Add(RunLease).UTC(), Size: o.Size, Scope: c.ScopeIn(&tx.View, orchestrator.StackOf(&tx.View, s.Spec.Labels))}
		own.GuardedImages = c.GuardsImages(&tx.View, s, &spec)
		var r *api.Revision
		r, t = orchestrator.NewOneOff(s.ID, spec, images, own, c.Now().UTC())
		publishRunPorts(&r.Spec, o)
		if !o.Detach { // The command's output is meant only for the client, and may be a dump of any size.
			r.Spec.TaskTemplate.LogDriver = &swarm.Driver{Name: "none"}
		}
		if err := c.MayReach(&tx.View, &api.Service{Meta: s.Meta, Spec: r.Spec}); err != nil {
			return err
		}
		if err := checkRunExtras(&tx.View, s, &r.Spec, o); err != nil {
			return err
		}
		if err := CheckSecretValues(&tx.View, &r.Spec, nil); err != nil {
			return err
		}
		if err := orchestrator.RunWithinQuota(tx, now, r); err != nil {
			return err
		}
		if err := admitted.Record(tx, &api.Service{Meta: s.Meta, Spec: spec}); err != nil {
			return err
		}
		return errors.Join(c.AuditRun(tx, s, t, runFacts(&spec, o)), tx.Put(r), tx.Put(t))
	})
	if err == nil && len(o.Mounts) > 0 {
		err = editRun(ctx, c, t.ID, func(tx *store.Tx, _ *api.Task) error { return joinVolumes(tx, s, o.Mounts) })
	}
	return t, err
}

// runSpec returns the spec for a one-off command, which is the service's spec with the client's options applied.
func runSpec(s *api.Service, o api.RunOptions) swarm.ServiceSpec {
	spec := specs.Copy(compose.WithNewAnonymousVolumes(specs.WithCronjobCapabilities(s.Spec)))
	c := spec.TaskTemplate.ContainerSpec
	if o.Entrypoint != nil {
		c.Command, c.Args = []string{*o.Entrypoint}, nil // engines treat a single empty string as no entrypoint
	}
	if len(o.Cmd) > 0 {
		c.Args = o.Cmd
	}
	if o.Image != "" {
		c.Image, _ = specs.CutRebuilt(o.Image)
		if p := spec.TaskTemplate.Placement; p != nil {
			spec.TaskTemplate.Placement = api.Clone(p)
			spec.TaskTemplate.Placement.Platforms = nil // the platforms describe the service's image, not the image given here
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

// mayRun returns an error if a one-off command with the given spec cannot run for a service. It does only the
// checks that need no response from nodes, registries or image scanners.
func mayRun(c *control.Control, v *store.View, s *api.Service, spec *swarm.ServiceSpec, o api.RunOptions) error {
	for _, verb := range RunVerbs(o) {
		if err := c.May(verb, access.Services, s.Spec.Name, orchestrator.StackOf(v, s.Spec.Labels)); err != nil {
			return err
		}
	}
	// Nothing would keep a one-off task apart from a task that starts later.
	if api.HasExclusiveLabel(spec) && s.Settings().Stopped {
		return control.Invalid("service %s has %s, which does not allow one-off commands even while the service is stopped: "+
			"start the service and use 'shoal exec'", s.Spec.Name, api.ExclusiveLabel)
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

// runFacts returns the details of a one-off command for the audit log. The command's arguments and
// environment variables are omitted, because they may contain secrets.
func runFacts(spec *swarm.ServiceSpec, o api.RunOptions) []string {
	facts := []string{"image " + specs.ImageOf(spec)}
	if o.User != "" {
		facts = append(facts, "user "+o.User)
	}
	if o.Stdin {
		facts = append(facts, "interactive")
	}
	return append(facts, extraRunFacts(o)...)
}

// errRunGone is returned when the task of a one-off command was removed while its client is still connected.
var errRunGone = errdefs.ErrConflict.WithMessage("its task was stopped or removed")

// StartRun starts the one-off task that NewRun created.
func StartRun(ctx context.Context, c *control.Control, taskID string) error {
	return editRun(ctx, c, taskID, func(tx *store.Tx, t *api.Task) error {
		if t.DesiredState != swarm.TaskStateReady {
			return errRunGone
		}
		if why := orchestrator.OneOffWaits(tx, t); why != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(why + ": try again later")
		}
		t.DesiredState = swarm.TaskStateRunning
		return nil
	})
}

// RenewRun extends the lease of the one-off task that NewRun created, so that it expires after another RunLease.
func RenewRun(ctx context.Context, c *control.Control, taskID string) error {
	return editRun(ctx, c, taskID, func(_ *store.Tx, t *api.Task) error {
		t.OneOff = api.Clone(t.OneOff)
		t.OneOff.Until = c.Now().Add(RunLease).UTC()
		return nil
	})
}

// DetachRun lets the one-off task that NewRun created run to its end without a lease.
func DetachRun(ctx context.Context, c *control.Control, taskID string) error {
	return editRun(ctx, c, taskID, func(_ *store.Tx, t *api.Task) error {
		t.OneOff = api.Clone(t.OneOff)
		t.OneOff.Detached = true
		return nil
	})
}

// EndRun marks the one-off task that NewRun created to be stopped and removed, unless the task is detached.
func EndRun(ctx context.Context, c *control.Control, taskID string) error {
	err := editRun(ctx, c, taskID, func(_ *store.Tx, t *api.Task) error {
		if !t.OneOff.Detached {
			t.DesiredState = swarm.TaskStateRemove
		}
		return nil
	})
	if errors.Is(err, errRunGone) {
		return nil
	}
	return err
}

// editRun modifies a one-off task without checking the caller's permissions, because the task must be stopped
// even if these permissions have been revoked.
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

// lostRunWait is how long the node of a one-off command may be down before the command is reported as failed.
const lostRunWait = 30 * time.Second

// RunResult returns the result of the one-off task that NewRun created, with the same exit codes as "docker
// run". ended is false while the task has not finished.
func RunResult(v *store.View, taskID string, now time.Time) (r api.ExecResult, ended bool) {
	failed := func(code int, why string) (api.ExecResult, bool) {
		return api.ExecResult{ExitCode: code, Error: why}, true
	}
	t, ok := v.Tasks.Get(taskID)
	if !ok || t.DesiredState == swarm.TaskStateRemove {
		return failed(api.ExitNotRun, "the command was stopped: its service was removed, or the managers lost contact with this client")
	}
	why := t.Status.Err
	if !api.Terminal(t.Status.State) {
		n, ok := v.Nodes.Get(t.NodeID)
		lost := !ok || n.Status.State == swarm.NodeStateDown && now.Sub(n.DownSince) >= lostRunWait
		if t.NodeID != "" && lost {
			return failed(api.ExitNotRun, "node "+control.NodeName(v, t.NodeID)+" is down: the result of the command is unknown")
		}
		return r, false
	}
	has := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(why, text) })
	}
	code, container := t.StatusReason().Code, t.Status.ContainerStatus
	notStarted := code == api.ReasonStartFailed
	switch {
	case code == api.ReasonLeaseExpired || code == api.ReasonLeaseLost:
		return failed(api.ExitNotRun, "node "+control.NodeName(v, t.NodeID)+" has lost its lease: the result of the command is unknown")
	case notStarted && has("executable file not found", "no such file or directory"):
		return failed(api.ExitNotFound, why)
	case notStarted && has("permission denied", "is a directory"):
		return failed(api.ExitNotExecutable, why)
	case notStarted || container == nil || t.Status.State == swarm.TaskStateRejected:
		return failed(api.ExitNotRun, cmp.Or(why, "the command was stopped before it began"))
	case t.Status.State == swarm.TaskStateShutdown:
		return failed(api.ExitNotRun, "the command was stopped: its volumes were moved to another node")
	// The command ran and exited, or was stopped outside of shoal, for example by a signal that the client sent.
	case container.ExitCode != 0 || t.Status.State == swarm.TaskStateComplete || code == api.ReasonStoppedOutside:
		return api.ExecResult{ExitCode: container.ExitCode}, true
	}
	return failed(api.ExitNotRun, why)
}
