package manage

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
	"github.com/shoal-cluster/shoal/service/health"
)

// Change identifies a change of a service, so that a client can wait for its result.
type Change struct {
	Service string // Service is the ID of the service.
	Rollout string // Rollout is the ID of the rollout that the change has started, or "" if there is none or it is unknown.
}

// ChangeService applies the change callback to a service's current spec and updates the service. It retries
// on version conflicts. The callback may also set the update options. If the callback returns a reason why
// there is nothing to do, no update is sent.
func (c Client) ChangeService(
	ctx context.Context, name string, options *swarm.ServiceUpdateOptions, change func(now *swarm.Service) (nothing string, err error),
) (made Change, nothing string, err error) {
	err = observe.Retry(func() error {
		service, _, err := c.Docker.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		made.Service = service.ID
		if nothing, err = change(&service); err != nil || nothing != "" {
			return err
		}
		if options.Rollback == "" {
			stack := service.Spec.Labels[api.StackLabel]
			if err := c.SaveBeforeMigration(ctx, stack, service.ID, service.Spec, options.EncodedRegistryAuth); err != nil {
				return err
			}
		}
		made.Rollout, err = c.update(ctx, service, *options)
		return err
	})
	return made, nothing, err
}

// update sends an update. If the leader has questions about it, update has the user confirm them, and sends it again.
func (c Client) update(ctx context.Context, service swarm.Service, options swarm.ServiceUpdateOptions) (string, error) {
	var answered api.Answered
	for {
		response, rollout, refusal := c.Cluster.UpdateService(ctx, c.Docker.ClientVersion(), service, options, answered...)
		c.warn(response.Warnings...)
		if api.ReasonOf(refusal).Code != api.ReasonUnanswered || c.Confirm == nil {
			return rollout, refusal
		}
		open := answered.Open(c.questions(ctx, service.ID, service.Spec))
		if len(open) == 0 {
			return "", refusal
		}
		if err := c.Confirm(ctx, open); err != nil {
			return "", err
		}
		answered = answered.With(open...)
	}
}

// questions returns the questions of an update's dry run. It leaves errors to the update.
func (c Client) questions(ctx context.Context, id string, spec swarm.ServiceSpec) []api.Question {
	previews, err := c.Cluster.DryRunServices(ctx, []api.PreviewRequest{{ID: id, Spec: spec}})
	if err != nil || len(previews) != 1 {
		return nil
	}
	return previews[0].Questions
}

// Unchanged returns a check for service updates that must apply only to the spec that was read first. The
// check fails if a retry of the update finds that another client has changed the spec.
func Unchanged() func(now *swarm.Service) error {
	var first *swarm.ServiceSpec
	return func(now *swarm.Service) error {
		if first == nil {
			seen := now.Spec
			first = &seen
		} else if len(compose.Differences(*first, now.Spec)) > 0 {
			return errors.New("the service was changed concurrently by another client: inspect the service and try again")
		}
		return nil
	}
}

// ParseReplicas parses the number that a service is scaled to.
func ParseReplicas(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("invalid replicas value %s: %w", text, errors.New("must be a whole number, 0 or more"))
	}
	return n, nil
}

// SetReplicas sets the number of a service's tasks, or of a job's completions.
func SetReplicas(mode *swarm.ServiceMode, n uint64) error {
	switch {
	case mode.Replicated != nil:
		mode.Replicated.Replicas = &n
	case mode.ReplicatedJob != nil:
		mode.ReplicatedJob.TotalCompletions = &n
	default:
		return errors.New("replicas can only be used with replicated or replicated-job mode")
	}
	return nil
}

// ScaleQuestions returns what a user should confirm before a call of Scale. It leaves errors to that call.
func (c Client) ScaleQuestions(ctx context.Context, name string, n uint64) []api.Question {
	s, err := c.Cluster.ServiceWithReason(ctx, name)
	if err != nil || SetReplicas(&s.Spec.Mode, n) != nil {
		return nil
	}
	return c.questions(ctx, s.ID, s.Spec)
}

// Scale sets the number of a service's replicas.
func (c Client) Scale(ctx context.Context, name string, n uint64) (Change, error) {
	made, _, err := c.ChangeService(ctx, name, &swarm.ServiceUpdateOptions{}, func(now *swarm.Service) (string, error) {
		if SetReplicas(&now.Spec.Mode, n) != nil {
			return "", errors.New("scale can only be used with replicated or replicated-job mode")
		}
		return "", nil
	})
	return made, err
}

// The stop, start and restart commands are ordinary updates of the service spec. A stopped service is marked
// with a label, so that every client displays the mark and preserves it in updates.

// Restart replaces all tasks of a service, and starts the service if it is stopped. Its results are those of ChangeService.
func (c Client) Restart(ctx context.Context, name string) (made Change, nothing string, err error) {
	return c.changeSpec(ctx, name, func(spec *swarm.ServiceSpec) string {
		spec.Labels = started(spec.Labels)
		spec.TaskTemplate.ForceUpdate++
		return ""
	})
}

// Start starts a stopped service. Its results are those of ChangeService.
func (c Client) Start(ctx context.Context, name string) (made Change, nothing string, err error) {
	return c.changeSpec(ctx, name, func(spec *swarm.ServiceSpec) string {
		if !IsStopped(*spec) {
			return "is not stopped"
		}
		spec.Labels = started(spec.Labels)
		return ""
	})
}

// Stop stops all tasks of a service. Its results are those of ChangeService.
func (c Client) Stop(ctx context.Context, name string) (made Change, nothing string, err error) {
	return c.changeSpec(ctx, name, func(spec *swarm.ServiceSpec) string {
		if IsStopped(*spec) {
			return "is already stopped"
		}
		spec.Labels = api.SetStopped(spec.Labels, true)
		return ""
	})
}

// IsUnfinished reports whether a stopped service still has tasks, or a started service does not run all its tasks yet.
func (c Client) IsUnfinished(ctx context.Context, id string) (bool, error) {
	seen, err := observe.Service(ctx, c.Cluster, id)
	if err != nil {
		return false, err
	}
	switch rollout, spec := seen.Rollout(), seen.Service.Spec; {
	case IsStopped(spec):
		return !rollout.Is(api.RolloutStop, api.RolloutFinished) && rollout.Kind != api.RolloutCreate, nil
	case rollout.Is(api.RolloutStart, api.RolloutRunning):
		return true, nil
	case api.Job(spec.Mode) || health.Scheduled(seen.Service):
		return false, nil
	}
	// A caller who may not list the nodes gets the last known states of the tasks.
	seen.Down, _ = c.downNodes(ctx)
	return !health.RunsAllTasks(seen), nil
}

// IsStopped reports whether a spec has the label of a stopped service.
func IsStopped(spec swarm.ServiceSpec) bool {
	settings, _ := api.ReadSettings(spec.Labels)
	return settings.Stopped
}

func (c Client) changeSpec(ctx context.Context, name string, change func(*swarm.ServiceSpec) string) (made Change, nothing string, err error) {
	options := &swarm.ServiceUpdateOptions{RegistryAuthFrom: swarm.RegistryAuthFromSpec}
	return c.ChangeService(ctx, name, options, func(now *swarm.Service) (string, error) { return change(&now.Spec), nil })
}

// RunJob starts a run of a job, and returns the job's ID.
func (c Client) RunJob(ctx context.Context, name string) (id string, err error) {
	service, _, err := c.Docker.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil {
		return "", err
	}
	return service.ID, c.Cluster.RunJob(ctx, service.ID)
}

// RollBack returns a service to its previous spec.
func (c Client) RollBack(ctx context.Context, name string) (Change, error) {
	return c.rollBack(ctx, name, func(s swarm.Service) (swarm.ServiceUpdateResponse, string, error) {
		return c.Cluster.UpdateService(ctx, c.Docker.ClientVersion(), s, swarm.ServiceUpdateOptions{Rollback: "previous"})
	})
}

// RollBackTo returns a service to the revision with the given number or name.
func (c Client) RollBackTo(ctx context.Context, name, revision string) (Change, error) {
	return c.rollBack(ctx, name, func(s swarm.Service) (swarm.ServiceUpdateResponse, string, error) {
		params := endpoint.ServiceRollbackParams{To: revision, Version: s.Version.String()}
		return client.CallForRollout(ctx, c.Cluster, endpoint.RollBackService, s.ID, params, endpoint.None{})
	})
}

func (c Client) rollBack(
	ctx context.Context, name string, send func(swarm.Service) (swarm.ServiceUpdateResponse, string, error),
) (made Change, err error) {
	same := Unchanged()
	err = observe.Retry(func() error {
		service, _, err := c.Docker.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		if err := same(&service); err != nil {
			return err
		}
		response, rollout, err := send(service)
		made = Change{Service: service.ID, Rollout: rollout}
		c.warn(response.Warnings...)
		return err
	})
	return made, err
}

// IsAutoscaleLabel reports whether a label is removed when autoscaling is turned off.
func IsAutoscaleLabel(name string) bool {
	return strings.HasPrefix(name+".", api.AutoscaleLabel+".") || name == api.IdleLabel || name == api.WakeExceptLabel
}

// started returns the labels of a service that a user starts. The mark of a failed rollback with data goes, too, because
// the service would otherwise keep showing the maintenance page.
func started(labels map[string]string) map[string]string {
	labels = api.SetStopped(labels, false)
	delete(labels, api.RestoringDataLabel)
	return labels
}
