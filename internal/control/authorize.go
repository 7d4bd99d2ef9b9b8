package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/service"
	"shoal/service/specs"
)

// authorize returns an error if a transaction changes what the caller may not change.
func (c *Control) authorize(tx *store.Tx) error {
	if c.rights == nil {
		return nil
	}
	for was, is := range tx.Changed() {
		if err := c.authorizeChange(tx, was, is); err != nil {
			return err
		}
	}
	return nil
}

func (c *Control) authorizeChange(tx *store.Tx, was, is api.Object) error {
	verb := access.Update
	switch {
	case was == nil:
		verb = access.Create
	case is == nil:
		verb = access.Remove
	}
	if c.onlyNewData(&tx.View, was, is) || c.beginsPreview(&tx.View, is) || onlyInheritsQuota(was, is) {
		return nil
	}
	for i, o := range []api.Object{was, is} { // an object may not move to another stack, or out of one
		if o == nil {
			continue
		}
		v := &tx.View
		if i == 0 {
			v = c.View() // a service is removed together with its new version, which belongs to its stack
		}
		s := subjectOf(v, o)
		if s.kind == "" || onlySubnet(was, is) {
			continue
		}
		if s.kind == access.Tokens && !c.rights.Everything() {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("%s may not change %s: who hands out rights must have all of them", c.rights.Who, s.name))
		}
		if err := c.May(verb, s.kind, s.name, s.stack); err != nil {
			return err
		}
		if was == nil && !c.hasFile(is) {
			if err := c.authorizeNewName(v, s); err != nil {
				return err
			}
		}
	}
	switch is := is.(type) {
	case *api.Cluster:
		if old, ok := was.(*api.Cluster); ok && old.Spec.Labels[api.OIDCLabel] != is.Spec.Labels[api.OIDCLabel] && !c.rights.Everything() {
			return errdefs.ErrPermissionDenied.WithMessage(c.rights.Who + " may not change who has which role by OpenID Connect: who hands out rights must have all of them")
		}
	case *api.Network:
		return c.authorizeNetwork(&tx.View, is)
	case *api.Service:
		old, _ := was.(*api.Service)
		for _, check := range []func(v *store.View, old, s *api.Service) error{c.authorizePreview, c.authorizeSharedNames, c.authorizeWebPorts, c.authorizeSpec, c.authorizeRoutes} {
			if err := check(&tx.View, old, is); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasFile reports whether an object is new data for a secret or config that already has this name.
func (c *Control) hasFile(o api.Object) bool {
	f, ok := o.(*api.File)
	if ok {
		_, ok = c.View().Files(f.Of).One(store.ByName, f.Spec.Name)
	}
	return ok
}

// onlySubnet reports whether a change of the cluster is only that a network got a subnet.
func onlySubnet(was, is api.Object) bool {
	a, ok := was.(*api.Cluster)
	b, _ := is.(*api.Cluster)
	if !ok || b == nil {
		return false
	}
	same := api.Clone(b)
	same.LastSubnet, same.Meta, same.Since = a.LastSubnet, a.Meta, a.Since
	return specs.Same(a, same)
}

// onlyNewData reports whether a service only gets new data of secrets and configs that the caller may
// change. Whoever may use these has to expect that.
func (c *Control) onlyNewData(v *store.View, was, is api.Object) bool {
	a, ok := was.(*api.Service)
	b, _ := is.(*api.Service)
	if !ok || b == nil || specs.Same(&a.Spec, &b.Spec) {
		return false
	}
	next := api.Clone(a)
	next.Spec = specs.Copy(a.Spec)
	secrets, configs := api.FileIDs(b.Spec.TaskTemplate.ContainerSpec)
	for _, id := range slices.Concat(secrets, configs) {
		f, ok := v.Secrets.Get(id)
		if !ok {
			f, ok = v.Configs.Get(id)
		}
		if ok && c.rights.May(access.Update, subjectOf(v, f).kind, f.Spec.Labels[api.StackLabel]) {
			Repoint(next.Spec.TaskTemplate.ContainerSpec, f, OtherVersions(v, f))
		}
	}
	// These follow from every update.
	next.Meta, next.Revision, next.UpdateStatus, next.JobStatus, next.Unchanged = b.Meta, b.Revision, b.UpdateStatus, b.JobStatus, b.Unchanged
	next.Previous, next.PreviousRevision, next.PreviousRequester = b.Previous, b.PreviousRevision, b.PreviousRequester
	return specs.Same(next, b) && sameImages(v, a, b)
}

// authorizeSpec returns an error if a service reaches beyond its containers and its stack in a way
// that the caller is not allowed, now or once it is the present version of another one.
func (c *Control) authorizeSpec(v *store.View, old, s *api.Service) error {
	if err := c.authorizeReach(v, old, s); err != nil {
		return err
	}
	return c.authorizeCanary(v, old, s)
}

// authorizeReach returns an error if the caller is not allowed what a service's tasks get. What it
// had before stays allowed as long as its tasks do not change: scaling it, for instance, gives
// nobody more rights.
func (c *Control) authorizeReach(v *store.View, old, s *api.Service) error {
	var had []api.Privilege
	sameSpec := old != nil && sameTasks(&old.Spec, &s.Spec)
	rebuilt := sameSpec && !sameImages(v, old, s)
	if sameSpec && !rebuilt {
		had = c.reach(v, old)
	}
	for _, p := range c.reach(v, s) {
		if slices.Contains(had, p) {
			continue
		}
		if rebuilt { // the spec does not show what has changed
			p.Field += fmt.Sprintf(" and another build of image %s", specs.ImageOf(&s.Spec))
		}
		if err := c.mayRunWith(v, s, p); err != nil {
			return err
		}
	}
	return nil
}

// reach returns what a service's tasks get beyond their containers and its stack, whichever label
// or field asks for it.
func (c *Control) reach(v *store.View, s *api.Service) []api.Privilege {
	spec := service.WithCronjobCapabilities(s.Spec)
	return slices.Concat(api.PrivilegesOf(&spec), c.foreign(v, s))
}

// sameTasks reports whether the tasks of two specs get the same, in the same stack.
func sameTasks(a, b *swarm.ServiceSpec) bool {
	was, is := specs.InputsOf(a), specs.InputsOf(b)
	was.Template.ForceUpdate, is.Template.ForceUpdate = 0, 0
	if a.Labels[api.StackLabel] != b.Labels[api.StackLabel] || !specs.Same(was, is) {
		return false
	}
	return !mountsByPlaceholder(a) || maps.Equal(api.SetStopped(a.Labels, false), api.SetStopped(b.Labels, false))
}

// sameImages reports whether the image name of a service, which has not changed, still means the same images. The spec
// does not say that: its revision has the IDs that the nodes had under the name.
func sameImages(v *store.View, old, s *api.Service) bool {
	if old.Revision == s.Revision {
		return true
	}
	var was, is api.ImageSet
	if r, ok := v.Revisions.Get(old.Revision); ok {
		was = r.Images
	}
	if r, ok := v.Revisions.Get(s.Revision); ok {
		is = r.Images
	}
	if len(was.IDs) == 0 {
		// The tasks already run whatever has the name, and only a build in the cluster lets a caller choose that.
		return len(is.IDs) == 0 || !api.IsBuilt(specs.ImageOf(&s.Spec))
	}
	return is.AddsNothingTo(was)
}

// mountsByPlaceholder reports whether labels may say what the tasks mount.
func mountsByPlaceholder(s *swarm.ServiceSpec) bool {
	c := s.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool {
		o := m.VolumeOptions
		return strings.Contains(m.Source, "{{") || o != nil && o.DriverConfig != nil && strings.Contains(fmt.Sprint(o.DriverConfig.Options), "{{")
	})
}

// authorizeCanary returns an error if a service would be the new version of one that the caller may
// not change, or may not change in this way: the cluster can make it the present version later. One
// that does not exist yet may come to be of any stack, unless its name says of which.
func (c *Control) authorizeCanary(v *store.View, old, s *api.Service) error {
	of := s.Spec.Labels[api.CanaryOfLabel]
	if of == "" || old != nil && sameTasks(&old.Spec, &s.Spec) && specs.Same(api.CanaryLabels(old.Spec.Labels), api.CanaryLabels(s.Spec.Labels)) {
		return nil
	}
	stable, ok := v.Services.One(store.ByName, of)
	switch stack := s.Spec.Labels[api.StackLabel]; {
	case !ok && !c.rights.Everywhere(access.Update, access.Services) && !certainlyOf(of, stack):
		return c.MayNot("make service %s the new version of %s, which does not exist yet", s.Spec.Name, of)
	case !ok:
		return nil
	}
	if err := c.May(access.Update, access.Services, of, stable.Spec.Labels[api.StackLabel]); err != nil || api.CanaryLimitsOf(s.Spec.Labels).For == 0 {
		return err
	}
	return c.MayPromote(v, stable, api.Promoted(stable.Spec, s.Spec))
}

// MayPromote returns an error if the caller may not give a service the spec of its new version.
func (c *Control) MayPromote(v *store.View, stable *api.Service, spec swarm.ServiceSpec) error {
	if err := c.May(access.Update, access.Services, stable.Spec.Name, stable.Spec.Labels[api.StackLabel]); err != nil {
		return err
	}
	next := api.Clone(stable)
	next.Spec = spec
	return c.authorizeReach(v, stable, next)
}

// foreign returns the objects that a service uses and that belong to no stack of the caller, or to
// the nodes.
func (c *Control) foreign(v *store.View, s *api.Service) (out []api.Privilege) {
	secrets, configs := api.FileIDs(s.Spec.TaskTemplate.ContainerSpec)
	if name, ok := strings.CutPrefix(s.Spec.Labels[api.HTTPLabel+".tls"], "secret:"); ok {
		if f, ok := v.Secrets.One(store.ByName, name); ok {
			secrets = append(secrets, f.ID)
		} else if !c.rights.Everywhere(access.Update, access.Secrets) && !certainlyOf(name, service.StackOf(v, s.Spec.Labels)) {
			out = append(out, access.UseSecret(name)) // another stack may create it later
		}
	}
	for _, id := range secrets {
		if f, ok := v.Secrets.Get(id); ok && !c.rights.May(access.Update, access.Secrets, f.Spec.Labels[api.StackLabel]) {
			out = append(out, access.UseSecret(f.Spec.Name))
		}
	}
	for _, id := range configs {
		if f, ok := v.Configs.Get(id); ok && !c.rights.May(access.Update, access.Configs, f.Spec.Labels[api.StackLabel]) {
			out = append(out, access.UseConfig(f.Spec.Name))
		}
	}
	for _, a := range s.Spec.TaskTemplate.Networks {
		n, err := FindNetwork(v, a.Target)
		if err != nil {
			continue
		}
		if n.NodeLocal() {
			out = append(out, api.Privilege{Name: api.PrivilegeHostNetwork, Field: "network " + n.Spec.Name})
		}
		if stack := n.Spec.Labels[api.StackLabel]; stack != "" && !c.rights.May(access.Update, access.Networks, stack) {
			out = append(out, access.UseNetwork(n.Spec.Name))
		}
	}
	if !c.rights.Everywhere(access.Update, access.Services) {
		stack := service.StackOf(v, s.Spec.Labels)
		out = append(out, c.foreignImages(v, stack, &s.Spec)...)
		for _, m := range access.Volumes(&s.Spec) {
			// What stack deploy writes of a stack's own volume is checked on the node: its data may
			// belong to another stack, of which nothing else is left.
			says := m.VolumeOptions != nil && m.VolumeOptions.Labels[api.StackLabel] == stack
			// One with a home may be on another node than the task, which then sees nothing wrong.
			if vol, stored := v.Volumes.One(store.ByName, m.Source); stored {
				says = says && vol.Labels[api.StackLabel] == stack
			}
			known := func() map[string]string { return c.knownStacks(v) }
			if !certainlyOf(m.Source, stack) && !(says && namedAfter(v, m.Source, stack) && stackIn(m.Source, stack, known) == "") {
				out = append(out, access.UseVolume(m.Source))
			}
		}
	}
	return out
}

// certainlyOf reports whether a name can be of no other stack than this one, whatever stacks there
// will be: shop_b_data may be of stack shop_b.
func certainlyOf(name, stack string) bool {
	return strings.HasPrefix(name, stack+"_") && !api.Ambiguous(name, stack)
}

// namedAfter reports whether a volume or service is one of a stack, by its name: docker stack deploy
// calls them STACK_name. Those of stack a_b are not of stack a. A name with placeholders could become
// one of them.
func namedAfter(v *store.View, name, stack string) bool {
	if !strings.HasPrefix(name, stack+"_") {
		return false
	}
	open := strings.Contains(name, "{{")
	for s := range v.Services.All() {
		o := s.Spec.Labels[api.StackLabel]
		if strings.HasPrefix(o, stack+"_") && (open || strings.HasPrefix(name, o+"_")) {
			return false
		}
	}
	return true
}
