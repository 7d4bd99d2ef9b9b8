package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// AbortCanary removes the canary of a service. It returns the service's name.
func (c Client) AbortCanary(ctx context.Context, ref string) (name string, err error) {
	stable, canary, err := c.findCanary(ctx, ref)
	if err != nil {
		return "", err
	}
	if err := c.Docker.ServiceRemove(ctx, canary.ID); err != nil {
		return "", err
	}
	if status := stable.UpdateStatus; status != nil && status.State == swarm.UpdateStatePaused {
		text := fmt.Sprintf("the update of service %s is still paused", stable.Spec.Name)
		if command := c.rollbackCommand(ctx, stable.Spec.Name); command != "" {
			text += ". To return to the previous version, run: " + command
		}
		c.warn(text)
	}
	return stable.Spec.Name, nil
}

// PromotionQuestions returns what a user should confirm before a call of PromoteCanary. It leaves errors to that call.
func (c Client) PromotionQuestions(ctx context.Context, ref string) []api.Question {
	stable, canary, err := c.findCanary(ctx, ref)
	if err != nil {
		return nil
	}
	tasks, err := c.Docker.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", canary.ID))})
	if err != nil || slices.ContainsFunc(tasks, func(t swarm.Task) bool { return runsSpecOf(canary, t) }) {
		return nil
	}
	text := fmt.Sprintf("no task of canary %s is running its present version, so service %s may get "+
		"a version that does not start. Wait until the canary runs. To see why it does not, run: shoal explain %[1]s", canary.Spec.Name, stable.Spec.Name)
	return []api.Question{{Kind: api.QuestionUntriedCanary, Subject: canary.Spec.Name, Text: text}}
}

// runsSpecOf reports whether a task is running with the image and the settings that its service has now.
func runsSpecOf(s swarm.Service, t swarm.Task) bool {
	if t.Status.State != swarm.TaskStateRunning || t.Labels[api.OneOffLabel] != "" {
		return false
	}
	ran := s.Spec
	ran.TaskTemplate.ContainerSpec = t.Spec.ContainerSpec
	return specs.SameButPlacement(&ran, &s.Spec)
}

// PromoteCanary gives a service the spec of its canary, and calls wait. If wait reports that the service has converged, it
// removes the canary. It returns the service's name.
func (c Client) PromoteCanary(ctx context.Context, ref string, wait func(made Change, name string) error) (name string, err error) {
	stable, canary, err := c.findCanary(ctx, ref)
	if err != nil {
		return "", err
	}
	params := endpoint.PromoteParams{Canary: canary.ID}
	made, rollout, err := client.CallForRollout(ctx, c.Cluster, endpoint.PromoteCanary, stable.ID, params, endpoint.None{})
	if err != nil {
		return "", err
	}
	c.warn(made.Warnings...)
	if err := wait(Change{Service: stable.ID, Rollout: rollout}, stable.Spec.Name); err != nil {
		return "", errors.Join(err, fmt.Errorf("canary %s is still running: try --promote again, or remove the canary with --abort", canary.Spec.Name))
	}
	return stable.Spec.Name, c.Docker.ServiceRemove(ctx, canary.ID)
}

func (c Client) findCanary(ctx context.Context, ref string) (stable, canary swarm.Service, err error) {
	stable, _, err = c.Docker.ServiceInspectWithRaw(ctx, ref, swarm.ServiceInspectOptions{})
	if err != nil {
		return stable, canary, err
	}
	canary, _, err = c.Docker.ServiceInspectWithRaw(ctx, specs.CanaryName(stable.Spec.Name), swarm.ServiceInspectOptions{})
	switch {
	case errdefs.IsNotFound(err):
		err = fmt.Errorf("service %s has no canary: start one with --canary 10%% --image IMAGE", stable.Spec.Name)
	case err == nil && canary.Spec.Labels[api.CanaryOfLabel] != stable.Spec.Name:
		err = fmt.Errorf("service %s is not a canary of %s: it has no label %s", canary.Spec.Name, stable.Spec.Name, api.CanaryOfLabel)
	}
	return stable, canary, err
}
