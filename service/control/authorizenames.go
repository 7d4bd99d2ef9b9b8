package control

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// This file prevents callers who are restricted to certain stacks from using names that other stacks rely on.

// sharedName is a DNS name by which clients in other stacks can find a service on a network.
type sharedName struct {
	network *api.Network
	what    string // the type of the name: ownName, aliasName or hostName
	name    string
}

const (
	ownName   = "name"
	aliasName = "alias"
	hostName  = "hostname"
)

// key returns a string that is equal for names that DNS treats as the same. It includes the type of the name,
// because a hostname and an alias with the same text have different effects on other services.
func (n sharedName) key() string { return n.network.ID + "/" + n.what + "/" + strings.ToLower(n.name) }

// authorizeSharedNames rejects a service that would take over DNS names that belong to other stacks. Names
// that the service already had remain allowed, because they were authorized earlier or because clients rely
// on them.
func (c *Control) authorizeSharedNames(v *store.View, old, s *api.Service) error {
	if c.rights.Everywhere(access.Update, access.Services) {
		return nil
	}
	had := map[string]bool{}
	if old != nil {
		for _, n := range c.sharedNames(v, &old.Spec) {
			had[n.key()] = true
		}
	}
	names := slices.DeleteFunc(c.sharedNames(v, &s.Spec), func(n sharedName) bool { return had[n.key()] })
	if old == nil || slices.ContainsFunc(names, func(n sharedName) bool { return n.what == ownName }) {
		if err := c.authorizeAllowFrom(v, old, s); err != nil {
			return err
		}
	}
	stack := orchestrator.StackOf(v, s.Spec.Labels)
	// Compute these lazily, because they scan all objects and most services need neither.
	stacks := sync.OnceValue(func() map[string]string { return c.knownStacks(v) })
	services := sync.OnceValue(func() map[string]string { return c.othersServices(v) })
	for _, n := range names {
		short := n.what == aliasName && strings.EqualFold(stack+"_"+n.name, s.Spec.Name)
		why := ""
		switch other := stackIn(n.name, stack, stacks); {
		case other != "":
			why = fmt.Sprintf("names that begin with %s_ are reserved for stack %[1]s", other)
		// The DNS server keeps a service's own name and its short name separate from the names of other stacks.
		case n.what == ownName || short:
		case n.what == aliasName && strings.Contains(n.name, "."):
			why = "an alias that contains a dot could shadow a host outside the swarm for other stacks"
		case services()[strings.ToLower(n.name)] != "":
			why = fmt.Sprintf("service %s belongs to another user or stack", services()[strings.ToLower(n.name)])
		}
		if why == "" {
			continue
		}
		if short {
			n.name += " (its name in the stack file)"
		}
		if err := c.MayNot("attach service %s to network %s with the %s %s: %s. Choose another name, or ask an administrator to set this name",
			s.Spec.Name, n.network.Spec.Name, n.what, n.name, why); err != nil {
			return err
		}
	}
	return nil
}

// authorizeNewName rejects a new object whose name is reserved for another stack. Otherwise the deployment of
// that stack would fail or would take over the object.
func (c *Control) authorizeNewName(v *store.View, s subject) error {
	if s.stack == "" || c.rights.Everywhere(access.Create, s.kind) {
		return nil
	}
	if err := c.authorizeNewStack(s); err != nil {
		return err
	}
	other := stackIn(s.name, s.stack, sync.OnceValue(func() map[string]string { return c.knownStacks(v) }))
	if other == "" {
		return nil
	}
	return c.MayNot("create %s %s: names that begin with %s_ are reserved for stack %[3]s. Choose another name, such as %s_%[2]s", s.kind, s.name, other, s.stack)
}

// authorizeNewStack rejects the first object of a new stack whose name is reserved for a preview environment
// of another stack. Otherwise a token for shop-* could prevent the stack shop from creating its preview
// shop--pr-42, or could plant objects in that preview.
func (c *Control) authorizeNewStack(s subject) error {
	stack := api.AsPreview(s.stack)
	if !stack.IsPreview() || c.rights.MayIn(access.Create, s.kind, stack) {
		return nil
	}
	known := c.knownStacks(c.View())
	if _, exists := known[strings.ToLower(s.stack)]; exists || known[strings.ToLower(stack.PreviewOf)] == "" {
		return nil
	}
	return c.MayNot("create stack %s: names that begin with %s%s are reserved for previews of stack %[2]s. Choose another name",
		s.stack, stack.PreviewOf, api.PreviewSeparator)
}

// sharedNames returns the DNS names that a service has on networks that do not belong to the caller's own stacks.
func (c *Control) sharedNames(v *store.View, spec *swarm.ServiceSpec) (out []sharedName) {
	host := hostnameOf(spec)
	first, _, _ := strings.Cut(host, ".") // A container engine may receive and resolve only the first label of the hostname.
	for _, a := range spec.TaskTemplate.Networks {
		n, err := FindNetwork(v, a.Target)
		if err != nil {
			continue // The network belongs to the container engine, or has not been created yet.
		}
		if stack := n.Spec.Labels[api.StackLabel]; stack != "" && c.rights.May(access.Update, access.Networks, stack) &&
			c.rights.May(access.Update, access.Services, stack) {
			continue
		}
		out = append(out, sharedName{n, ownName, spec.Name})
		for _, alias := range a.Aliases {
			out = append(out, sharedName{n, aliasName, alias})
		}
		for _, name := range slices.Compact([]string{host, first}) {
			if name != "" {
				out = append(out, sharedName{n, hostName, name})
			}
		}
	}
	return out
}

// hostnameOf returns the hostname of a service's first container, as far as it can be determined before the
// container exists. Container engines resolve this hostname for containers on the same node before they query
// the cluster's DNS server.
func hostnameOf(spec *swarm.ServiceSpec) string {
	if spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	name, err := api.PlaceholdersOf(spec, &api.Task{Slot: 1}, nil).Hostname(spec.TaskTemplate.ContainerSpec.Hostname)
	if err != nil {
		return "" // An invalid hostname template also prevents the task from starting.
	}
	return strings.TrimPrefix(strings.ToLower(name), "tasks.")
}

// stackIn returns the stack that a name belongs to according to its prefix, if the caller may not change that
// stack. Otherwise it returns "". The longest prefix wins, so names of stack a_b do not belong to stack a.
// The names of a stack's future preview environments are also reserved for that stack. own is the stack of
// the object that is being checked.
func stackIn(name, own string, known func() map[string]string) string {
	name, own = strings.ToLower(name), strings.ToLower(own)
	// Longer prefixes need no check, because no service name is longer than MaxNameLen.
	for i := min(len(name), MaxNameLen) - 1; i > 0; i-- {
		if name[i] != '_' {
			continue
		}
		if name[:i] == own {
			return ""
		}
		if stack, ok := known()[name[:i]]; ok {
			return stack
		}
		if of := api.AsPreview(name[:i]).PreviewOf; of != "" && known()[of] != "" {
			return name[:i]
		}
	}
	return ""
}

// knownStacks returns all stacks that exist or that are named in roles, tokens or OIDC role mappings. The map
// key is the stack name in lower case. The value is the stack name, or "" if the caller may change that
// stack's services.
func (c *Control) knownStacks(v *store.View) map[string]string {
	known := map[string]string{}
	add := func(stacks ...string) {
		for _, stack := range stacks {
			if key := strings.ToLower(stack); stack == "" || api.IsPattern(stack) {
				continue // Skip an empty name and a pattern that matches several stacks.
			} else if c.rights.May(access.Update, access.Services, stack) {
				known[key] = ""
			} else if _, ok := known[key]; !ok {
				known[key] = stack
			}
		}
	}
	for stack := range v.Services.Keys(store.ByStack) {
		add(stack)
	}
	for _, files := range []*store.Table[*api.File]{&v.Secrets, &v.Configs} {
		for f := range files.All() {
			add(f.Spec.Labels[api.StackLabel])
		}
	}
	for n := range v.Networks.All() {
		add(n.Spec.Labels[api.StackLabel])
	}
	for vol := range v.Volumes.All() {
		add(vol.Labels[api.StackLabel])
	}
	for q := range v.Quotas.All() {
		add(q.Stack)
	}
	for t := range v.Tokens.All() {
		add(t.Stacks...)
	}
	for r := range v.Roles.All() {
		for _, rule := range r.Rules {
			add(rule.Stacks...)
		}
	}
	for _, i := range issuersOf(v) {
		for _, m := range i.Mappings() {
			add(m.Stacks...)
		}
	}
	return known
}

// othersServices returns the names of the services that the caller may not change, keyed by the name in lower case.
func (c *Control) othersServices(v *store.View) map[string]string {
	out := map[string]string{}
	for o := range v.Services.All() {
		if !c.rights.May(access.Update, access.Services, orchestrator.StackOf(v, o.Spec.Labels)) {
			out[strings.ToLower(o.Spec.Name)] = o.Spec.Name
		}
	}
	return out
}

// authorizeAllowFrom rejects a service whose name is listed in an api.AllowFromLabel of another stack, if the
// service is new or joins a network of another stack. Otherwise it would get the network access that was
// meant for a different service. A name that begins with the service's own stack name is always accepted,
// because it cannot refer to any other service.
func (c *Control) authorizeAllowFrom(v *store.View, old, s *api.Service) error {
	if namedAfter(v, s.Spec.Name, orchestrator.StackOf(v, s.Spec.Labels)) {
		return nil
	}
	listed := func(label string) bool {
		allowed, _ := api.ParseAllowFrom(label) // The label was validated when it was set.
		return slices.ContainsFunc(allowed, func(a api.AllowedClient) bool { return a.Service == s.Spec.Name })
	}
	taken := false
	for o := range v.Services.All() {
		label := o.Spec.Labels[api.AllowFromLabel]
		taken = taken || label != "" && listed(label) && !c.rights.May(access.Update, access.Services, orchestrator.StackOf(v, o.Spec.Labels))
	}
	for n := range v.Networks.All() {
		label := n.Spec.Labels[api.AllowFromLabel]
		taken = taken || label != "" && listed(label) && !c.rights.May(access.Update, access.Networks, n.Spec.Labels[api.StackLabel])
	}
	if !taken {
		return nil
	}
	what := "create service " + s.Spec.Name
	if old != nil {
		what = "connect service " + s.Spec.Name + " to another network"
	}
	return c.MayNot("%s: services of other stacks allow connections from a service with this name (label %s). Choose another name, such as %s_%s",
		what, api.AllowFromLabel, orchestrator.StackOf(v, s.Spec.Labels), s.Spec.Name)
}
