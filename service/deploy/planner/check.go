package planner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Both deployments and plans are validated before anything is created, because a deployment must not fail halfway.

// checkStack reads the cluster's objects, and records a problem for each part of the stack that the cluster would reject.
func (p *planner) checkStack(ctx context.Context) error {
	if err := p.checkSize(); err != nil {
		return err
	}
	if err := p.anticipateIsolation(); err != nil {
		return err
	}
	if err := p.listObjects(ctx); err != nil {
		return err
	}
	if err := p.findReturning(ctx); err != nil {
		return err
	}
	if err := errors.Join(p.externalNetworks(ctx), p.newObjects(ctx)); err != nil {
		return err
	}
	p.externalFiles(ctx)
	p.checkLostMounts()
	if len(p.result.Problems) == 0 && p.purpose != forRunning {
		p.checkFixedAddresses(ctx)
	}
	return nil
}

// checkSize refuses a stack with too many new services before any of them is planned.
func (p *planner) checkSize() error {
	created := 0
	for _, s := range p.stack.Services {
		if _, exists := p.had[s.Spec.Name]; !exists {
			created++
		}
	}
	return tooMany(created)
}

// externalNetworks checks that the stack's external networks exist. The Docker engine's predefined networks
// exist on every node.
func (p *planner) externalNetworks(ctx context.Context) error {
	for _, name := range p.stack.External {
		if own, ok := api.Predefined(name); ok {
			p.result.IDs.Networks[name] = own.ID
			continue
		}
		if !container.NetworkMode(name).IsUserDefined() {
			continue
		}
		found, err := p.cluster.Network(ctx, name, false)
		announced := slices.IndexFunc(p.NewNetworks, func(n network.CreateRequest) bool { return n.Name == name })
		switch {
		case errdefs.IsNotFound(err) && announced >= 0:
			p.created.Networks = append(p.created.Networks, p.NewNetworks[announced])
		case errdefs.IsNotFound(err) && p.stack.Semantics == compose.ComposeSemantics:
			p.invalid(api.KindNetwork, name, "network %q is declared as external, but could not be found: "+
				`create it with "shoal network create -d overlay --attachable %[1]s"`, name)
		case errdefs.IsNotFound(err):
			p.invalid(api.KindNetwork, name, "network %q is declared as external, but could not be found. "+
				"You need to create a swarm-scoped network before the stack is deployed", name)
		case err != nil:
			return err
		}
		p.result.IDs.Networks[name] = found.ID
	}
	return nil
}

// newObjects validates the networks, secrets and configs that the deployment will create, and checks that no
// network name is already in use outside the stack.
func (p *planner) newObjects(ctx context.Context) error {
	for _, n := range p.stack.Networks {
		switch has, exists := p.findNetwork(n.Name); {
		case !exists:
			p.created.Networks = append(p.created.Networks, network.CreateRequest{Name: n.Name, CreateOptions: n.Options})
		case has.Labels[compose.LabelNamespace] != p.stack.Name:
			p.invalid(api.KindNetwork, n.Name,
				"network with name %s already exists, and does not belong to this stack: choose another name, or declare it as external", n.Name)
		}
	}
	refused, err := p.cluster.DryRunObjects(ctx, api.NewObjects{Networks: p.created.Networks, Secrets: p.stack.Secrets, Configs: p.stack.Configs})
	for _, r := range refused {
		p.invalid(r.Kind, r.Name, "%s %s: %s", r.Kind, r.Name, r.Reason)
	}
	return err
}

// externalFiles checks the existence of the secrets and configs that the stack uses but does not create.
func (p *planner) externalFiles(ctx context.Context) {
	checked := map[api.StackObject]bool{}
	need := func(kind api.Kind, name string, existing map[string]string) {
		file := api.StackObject{Kind: kind, Name: name}
		if existing[name] != "" || checked[file] {
			return
		}
		checked[file] = true
		if p.stack.Makes(string(kind), name) {
			return
		}
		hint := fmt.Sprintf(`create it with "shoal %s create %s FILE"`, kind, name)
		if rights, err := p.cluster.CallerRights(ctx); err == nil && !rights.All { // The caller may be unable to see the file.
			hint += fmt.Sprintf(`; if it exists, a token that is limited to a stack needs "--allow %s:%s"`, kind, name)
		}
		p.invalid(kind, name, "%s %q is declared as external, but could not be found (%s)", kind, name, hint)
	}
	for _, service := range p.stack.Services {
		box := service.Spec.TaskTemplate.ContainerSpec
		for _, r := range box.Secrets {
			need(api.KindSecret, r.SecretName, p.result.IDs.Secrets)
		}
		for _, r := range box.Configs {
			need(api.KindConfig, r.ConfigName, p.result.IDs.Configs)
		}
	}
}

// tooMany returns an error if more services change than the cluster accepts in one dry run. The changes cannot be split
// into several dry runs, because one service may take over a resource that another service releases.
func tooMany(changes int) error {
	if changes <= api.MaxPreviews {
		return nil
	}
	return badinput.Errorf("%d services of the stack would change, but at most %d can change at once: deploy some of the services first, "+
		"with a file that contains only those services, or split the stack into several stacks", changes, api.MaxPreviews)
}
