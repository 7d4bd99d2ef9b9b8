package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// A canary is a separate service that runs the new version of a service with a few tasks. The canary receives
// a share of the stable service's clients.

// runCanary starts a canary next to the stable service. If the canary already exists, runCanary updates its
// spec or its share of the clients.
func runCanary(ctx context.Context, cli *command.CLI, in command.Input) error {
	name, share := in.Args[0], in.Text("canary")
	clients, err := api.ParseCanary(share)
	if err != nil {
		return fmt.Errorf("--canary %s: %w", share, err)
	}
	engine, err := cli.API()
	if err != nil {
		return err
	}
	stable, raw, err := engine.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	if err != nil {
		return err
	}
	if of := stable.Spec.Labels[api.CanaryOfLabel]; of != "" {
		return fmt.Errorf("%s is itself the canary of %s: use --canary with %[2]s", stable.Spec.Name, of)
	}
	if stable.Spec.Mode.Replicated == nil {
		return fmt.Errorf("service %s is not replicated: --canary needs a replicated service", stable.Spec.Name)
	}
	present, _, err := engine.ServiceInspectWithRaw(ctx, specs.CanaryName(stable.Spec.Name), swarm.ServiceInspectOptions{})
	exists := err == nil
	if err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	next := present.Spec
	if !exists {
		next = canarySpec(stable.Spec, clients.Share)
	}
	current := specs.ImageOf(&next)
	if err := updateSpec(ctx, cli, in.Set, &next); err != nil {
		return err
	}
	next.Labels = maps.Clone(next.Labels)
	next.Labels[api.CanaryLabel] = share
	for flag, label := range map[string]string{"canary-errors": api.CanaryErrorsLabel, "canary-latency": api.CanaryLatencyLabel, "canary-for": api.CanaryForLabel} {
		if in.Changed(flag) {
			next.Labels[label] = in.Text(flag)
		}
	}
	auth := "" // Without explicit registry credentials, the managers use the stable service's credentials.
	if in.Bool("with-registry-auth") {
		if auth, err = registry.Auth(ctx, next.TaskTemplate.ContainerSpec.Image); err != nil {
			return err
		}
	}
	if in.Changed("image") && !in.Bool("no-resolve-image") {
		warnings, err := deploy.RepinImage(ctx, cli.Client, cli.Cluster(), &next.TaskTemplate, current, auth)
		if err != nil {
			return err
		}
		cli.Warn(warnings)
	}
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	if err := m.SaveBeforeMigration(ctx, stable.Spec.Labels[api.StackLabel], present.ID, next, auth); err != nil {
		return err
	}
	made := manage.Change{Service: present.ID}
	if exists {
		present.Spec = next
		options := swarm.ServiceUpdateOptions{EncodedRegistryAuth: auth, RegistryAuthFrom: swarm.RegistryAuthFromSpec}
		answer, rollout, err := cli.Cluster().UpdateService(ctx, engine.ClientVersion(), present, options)
		if err != nil {
			return err
		}
		cli.Warn(answer.Warnings)
		made.Rollout = rollout
	} else {
		now, _, err := engine.ServiceInspectWithRaw(ctx, stable.ID, swarm.ServiceInspectOptions{})
		// Decode a separate copy of the stable service, because the canary's spec shares memory with the
		// variable stable.
		var before swarm.Service
		if err := errors.Join(err, json.Unmarshal(raw, &before)); err != nil {
			return err
		}
		if len(compose.Differences(before.Spec, now.Spec)) > 0 {
			// The stable service changed during the registry query. Start over, because the canary must begin
			// as a copy of the current spec.
			return runCanary(ctx, cli, in)
		}
		answer, err := engine.ServiceCreate(ctx, next, swarm.ServiceCreateOptions{EncodedRegistryAuth: auth})
		if err != nil {
			return err
		}
		cli.Warn(answer.Warnings)
		made.Service = answer.ID
	}
	fmt.Fprintln(cli.Out, next.Name)
	if in.Bool("detach") {
		return nil
	}
	if err := wait(ctx, cli, made, next.Name, in.Bool("quiet")); err != nil {
		return err
	}
	if in.Bool("quiet") {
		return nil
	}
	fmt.Fprintf(cli.Out, "canary %s receives %s of the clients. Promote the canary with: "+
		"shoal service update --promote %s, or remove it with --abort\n", next.Name, describeShare(clients), stable.Spec.Name)
	if period := next.Labels[api.CanaryForLabel]; period != "" {
		fmt.Fprintf(cli.Out, "Otherwise, the canary is promoted automatically %s after its start.\n", period)
	}
	return nil
}

func describeShare(c api.Canary) string {
	switch {
	case c.Header != "":
		return "HTTP requests with the header " + strings.TrimSuffix(c.Header+": "+c.Value, ": ")
	case c.Cookie != "":
		return "HTTP requests with the cookie " + c.Cookie
	}
	return fmt.Sprintf("%d %%", c.Share)
}

// canarySpec returns the spec for a new canary. It is a copy of the stable service's spec without the
// settings that only one service can have, such as published ports and network aliases.
func canarySpec(stable swarm.ServiceSpec, share int) swarm.ServiceSpec {
	next := specs.ForCanary(stable)
	next.Name = specs.CanaryName(stable.Name)
	// The canary has a fixed number of replicas, and no stack file lists it.
	maps.DeleteFunc(next.Labels, func(label, _ string) bool {
		return strings.HasPrefix(label, api.AutoscaleLabel) || label == api.IdleLabel || label == api.StackLabel
	})
	next.Labels[api.CanaryOfLabel] = stable.Name
	replicas := uint64(max(1, (api.Replicas(stable.Mode)*share+99)/100))
	next.Mode = swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}}
	return next
}

// endCanary removes the canary of a service. If promote is true, endCanary first applies the canary's changes
// to the stable service.
func endCanary(ctx context.Context, cli *command.CLI, in command.Input, promote bool) error {
	m, err := cli.Manage()
	if err != nil {
		return err
	}
	var name string
	if promote {
		if err := cli.AskOrWarn(ctx, in, m.PromotionQuestions(ctx, in.Args[0])); err != nil {
			return err
		}
		name, err = m.PromoteCanary(ctx, in.Args[0], func(made manage.Change, name string) error {
			return wait(ctx, cli, made, name, in.Bool("quiet"))
		})
	} else {
		name, err = m.AbortCanary(ctx, in.Args[0])
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, name)
	return nil
}
