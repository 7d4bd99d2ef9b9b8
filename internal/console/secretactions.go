package console

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// secretActions returns the buttons for secrets and configs.
func secretActions() map[string]action {
	const removal = "This cannot be undone. It is refused while a service uses {name}."
	return map[string]action{
		"create-secret": {
			needs: "create secret", label: "Create secret", command: "secret create {name} -", run: createSecret, style: primary,
		},
		"create-config": {
			needs: "create config", label: "Create config", command: "config create {name} -", run: createConfig, style: primary,
		},
		"rotate-secret": {
			needs: "update secret", label: "Rotate", command: "secret update {name} -", run: rotateSecret,
			title: "Rotate the secret {name}?", plan: planNewVersion(usesSecret),
		},
		"replace-config": {
			needs: "update config", label: "Replace", command: "config update {name} -", run: replaceConfig,
			title: "Replace the config {name}?", plan: planNewVersion(usesConfig),
		},
		"remove-secret": {
			needs: "remove secret", label: "Remove", command: "secret rm {name}", run: removeSecret, style: danger,
			title: "Remove the secret {name}?", ask: removal,
		},
		"remove-config": {
			needs: "remove config", label: "Remove", command: "config rm {name}", run: removeConfig, style: danger,
			title: "Remove the config {name}?", ask: removal,
		},
	}
}

func usesSecret(c *swarm.ContainerSpec, name string) bool {
	return slices.ContainsFunc(c.Secrets, func(r *swarm.SecretReference) bool { return r.SecretName == name })
}

func usesConfig(c *swarm.ContainerSpec, name string) bool {
	return slices.ContainsFunc(c.Configs, func(r *swarm.ConfigReference) bool { return r.ConfigName == name })
}

func planNewVersion(uses func(*swarm.ContainerSpec, string) bool) planFunc {
	return func(v *visit, c *confirmation) error {
		rights, err := v.rights()
		if err != nil {
			return err
		}
		services, err := v.services(rights)
		for _, s := range services {
			if container := s.Spec.TaskTemplate.ContainerSpec; container != nil && uses(container, c.Fields.Get("name")) {
				c.Effects = append(c.Effects, "Service "+s.Spec.Name+" is updated.")
			}
		}
		c.Text = "All services that use it get the new value in a rolling update. " +
			"If a stack file provides the value, its next deployment overwrites this change."
		c.Inputs = []input{{Name: "value", Label: "New value", Type: "textarea", Required: true}}
		return err
	}
}

// nameAndStack returns the name of a new object, with the label of the stack that it belongs to.
func (o *operation) nameAndStack() swarm.Annotations {
	a := swarm.Annotations{Name: o.field("name")}
	if stack := o.field("stack"); stack != "" {
		a.Labels = map[string]string{api.StackLabel: stack}
	}
	return a
}

func (o *operation) fileData() []byte { return []byte(o.multilineField("value")) }

func createSecret(ctx context.Context, o *operation) error {
	_, err := o.Docker.SecretCreate(ctx, swarm.SecretSpec{Annotations: o.nameAndStack(), Data: o.fileData()})
	return o.report(o.field("name"), err)
}

func createConfig(ctx context.Context, o *operation) error {
	_, err := o.Docker.ConfigCreate(ctx, swarm.ConfigSpec{Annotations: o.nameAndStack(), Data: o.fileData()})
	return o.report(o.field("name"), err)
}

func rotateSecret(ctx context.Context, o *operation) error {
	return o.replaceFile(ctx, o.Cluster.ReplaceSecret)
}

func replaceConfig(ctx context.Context, o *operation) error {
	return o.replaceFile(ctx, o.Cluster.ReplaceConfig)
}

type replaceFunc func(context.Context, string, endpoint.ReplaceParams, swarm.ConfigSpec) (endpoint.Replacement, error)

// replaceFile stores a new version of a secret or config, and waits for its services, because their updates can fail.
func (o *operation) replaceFile(ctx context.Context, replace replaceFunc) error {
	made, err := replace(ctx, o.field("name"), endpoint.ReplaceParams{}, swarm.ConfigSpec{Data: o.fileData()})
	if err != nil {
		return err
	}
	text := fmt.Sprintf("%s is at version %d", o.field("name"), made.Version)
	if err := o.WaitForFile(ctx, made.ID, made.Services); err != nil {
		return fmt.Errorf("%s, but not all services run with that version\n%w", text, err)
	}
	if len(made.Services) > 0 {
		text += "; updated " + strings.Join(made.Services, ", ")
	}
	return o.report(text, nil)
}

func removeSecret(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Docker.SecretRemove(ctx, o.field("name")))
}

func removeConfig(ctx context.Context, o *operation) error {
	return o.report(o.field("name"), o.Docker.ConfigRemove(ctx, o.field("name")))
}
