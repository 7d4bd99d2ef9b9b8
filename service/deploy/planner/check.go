package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/service/compose"
)

// Both deployments and plans are validated before anything is created, because a deployment must not fail halfway.

// checkStack records a problem for each part of the stack that the cluster would reject.
func (p *planner) checkStack() error {
	if err := p.checkSize(); err != nil {
		return err
	}
	if err := p.anticipateIsolation(); err != nil {
		return err
	}
	p.findReturning()
	p.checkExternalNetworks()
	p.checkNewObjects()
	p.externalFiles()
	p.checkLostMounts()
	if len(p.result.Problems) == 0 && p.purpose != ForRunning {
		p.checkFixedAddresses()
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

// checkExternalNetworks checks that the stack's external networks exist. The Docker engine's predefined networks
// exist on every node.
func (p *planner) checkExternalNetworks() {
	for _, name := range p.stack.External {
		if own, ok := api.Predefined(name); ok {
			p.result.IDs.Networks[name] = own.ID
			continue
		}
		if !container.NetworkMode(name).IsUserDefined() {
			continue
		}
		found, exists := p.findExternalNetwork(name)
		isAnnounced := slices.ContainsFunc(p.NewNetworks, func(n network.CreateRequest) bool { return n.Name == name })
		switch {
		case exists || isAnnounced:
			p.result.IDs.Networks[name] = found.ID
		case p.stack.Semantics == compose.ComposeSemantics:
			p.invalid(api.KindNetwork, name, "network %q is declared as external, but could not be found: "+
				`create it with "shoal network create -d overlay --attachable %[1]s"`, name)
		default:
			p.invalid(api.KindNetwork, name, "network %q is declared as external, but could not be found. "+
				"You need to create a swarm-scoped network before the stack is deployed", name)
		}
	}
}

// findExternalNetwork finds a network by its name, or by its ID, which may be as short as "network ls" prints it.
func (p *planner) findExternalNetwork(ref string) (network.Inspect, bool) {
	const shortID = 12
	for _, n := range p.state.Networks {
		if len(ref) >= shortID && strings.HasPrefix(n.ID, ref) {
			return n, true
		}
	}
	return p.findNetwork(ref)
}

// NewObjects returns the secrets and configs of a stack, and those networks of the stack and of its client that do not
// exist yet.
func NewObjects(stack *compose.Stack, client ClientInput, existing []network.Inspect) api.NewObjects {
	networks := slices.Clone(client.NewNetworks)
	for _, n := range stack.Networks {
		networks = append(networks, network.CreateRequest{Name: n.Name, CreateOptions: n.Options})
	}
	networks = slices.DeleteFunc(networks, func(n network.CreateRequest) bool {
		return slices.ContainsFunc(existing, func(has network.Inspect) bool { return has.Name == n.Name })
	})
	return api.NewObjects{Networks: networks, Secrets: stack.Secrets, Configs: stack.Configs}
}

// checkNewObjects reports the networks, secrets and configs that the cluster would not create, and the network names that
// are already in use outside the stack.
func (p *planner) checkNewObjects() {
	p.created.Networks = NewObjects(p.stack, p.ClientInput, p.state.Networks).Networks
	for _, n := range p.stack.Networks {
		if has, exists := p.findNetwork(n.Name); exists && has.Labels[compose.LabelNamespace] != p.stack.Name {
			p.invalid(api.KindNetwork, n.Name,
				"network with name %s already exists, and does not belong to this stack: choose another name, or declare it as external", n.Name)
		}
	}
	p.result.Problems = append(p.result.Problems, p.state.Refused...)
}

// externalFiles checks the existence of the secrets and configs that the stack uses but does not create.
func (p *planner) externalFiles() {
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
		if p.state.IsLimited {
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
