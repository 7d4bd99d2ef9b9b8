package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// authorize returns an error if a transaction makes a change that the caller is not permitted to make.
func (c *Control) authorize(tx *store.Tx) error {
	if c.rights == nil {
		return nil
	}
	for was, is := range tx.Changed() {
		if isOnlyDeclared(tx, was, is) {
			continue
		}
		if err := c.authorizeChange(tx, was, is); err != nil {
			return err
		}
	}
	return nil
}

func (c *Control) authorizeChange(tx *store.Tx, was, is api.Object) error {
	verb := access.Update
	switch {
	case was == nil, is != nil && isRemovedFile(c.View(), was) && !isRemovedFile(&tx.View, is):
		verb = access.Create
	case is == nil, isRemovedFile(&tx.View, is) && !isRemovedFile(c.View(), was):
		verb = access.Remove
	}
	if c.onlyNewData(&tx.View, was, is) || c.beginsPreview(&tx.View, is) || onlyInheritsQuota(was, is) || onlyGitFlags(was, is) {
		return nil
	}
	// Check both the old and the new object, so that the caller cannot move an object into or out of a stack
	// without permission.
	for i, o := range []api.Object{was, is} {
		if o == nil {
			continue
		}
		v := &tx.View
		if i == 0 {
			// Look up the old object in the state before the transaction. A service is removed together with
			// its canary, and the canary's stack is derived from that service.
			v = c.View()
		}
		s := subjectOf(v, o)
		if s.kind == "" || onlySubnet(was, is) {
			continue
		}
		if s.kind == access.Tokens && !c.rights.Everything() {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("%s may not change %s: managing access control requires the admin role", c.rights.Who, s.name))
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
			return errdefs.ErrPermissionDenied.WithMessage(c.rights.Who + " may not change the OpenID Connect role mappings: " +
				"managing access control requires the admin role")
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

// hasFile reports whether an object is a new version of a secret or config whose name already exists.
func (c *Control) hasFile(o api.Object) bool {
	f, ok := o.(*api.File)
	if ok {
		_, ok = c.View().Files(f.Of).One(store.ByName, f.Spec.Name)
	}
	return ok
}

// onlyGitFlags reports whether the only variables that change are those of --env and --set of a stack that deploys from
// git. They are a part of its settings, whose change is checked in the same transaction.
func onlyGitFlags(was, is api.Object) bool {
	var others [2][]api.Variable
	for i, o := range []api.Object{was, is} {
		variables, ok := o.(*api.StackVariables)
		if o != nil && !ok {
			return false
		}
		if ok {
			others[i] = api.WithoutGitFlags(variables.Variables)
		}
	}
	return len(api.ChangedVariables(others[0], others[1])) == 0
}

// onlySubnet reports whether the only change to the cluster object is that a subnet was allocated for a network.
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

// onlyNewData reports whether the only change to a service is that it switches to new versions of secrets and
// configs that the caller may update. Such a change needs no permission on the service, because the owner of
// a service must expect updates to the secrets and configs that it uses.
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
	// Ignore these fields, because every service update changes them.
	next.Meta, next.Revision, next.JobStatus, next.Unchanged = b.Meta, b.Revision, b.JobStatus, b.Unchanged
	next.Rollouts, next.UpdateStatus, next.UpdateReason = b.Rollouts, b.UpdateStatus, b.UpdateReason
	next.Previous, next.PreviousRevision, next.PreviousRequester = b.Previous, b.PreviousRevision, b.PreviousRequester
	return specs.Same(next, b) && sameImages(v, a, b)
}

// authorizeSpec returns an error if a service needs privileges, or objects from other stacks, that the caller
// is not allowed to use. For a canary, it also checks the service that would result from promoting the
// canary.
func (c *Control) authorizeSpec(v *store.View, old, s *api.Service) error {
	if err := c.authorizeTaskPrivileges(v, old, s); err != nil {
		return err
	}
	return c.authorizeCanary(v, old, s)
}

// authorizeTaskPrivileges returns an error if a service's tasks get privileges that the caller is not allowed to
// grant. Privileges that the service already had remain allowed as long as its tasks do not change. Scaling a
// service, for example, gives no one additional access.
func (c *Control) authorizeTaskPrivileges(v *store.View, old, s *api.Service) error {
	var had []api.Privilege
	sameSpec := old != nil && sameTasks(&old.Spec, &s.Spec)
	rebuilt := sameSpec && !sameImages(v, old, s)
	if sameSpec && !rebuilt {
		had = c.requiredPrivileges(v, old)
	}
	for _, p := range c.requiredPrivileges(v, s) {
		if slices.Contains(had, p) {
			continue
		}
		if rebuilt { // Mention the rebuilt image in the error, because the spec does not show that change.
			p.Field += fmt.Sprintf(" and another build of image %s", specs.ImageOf(&s.Spec))
		}
		if err := c.mayRunWith(v, s, p); err != nil {
			return err
		}
	}
	return nil
}

// requiredPrivileges returns the privileges that a service's tasks need for access beyond their containers and their
// stack, regardless of which label or field requests them.
func (c *Control) requiredPrivileges(v *store.View, s *api.Service) []api.Privilege {
	return slices.Concat(c.ownPrivileges(v, s), c.groupPrivileges(v, s))
}

// ownPrivileges returns the privileges that a service needs for its own spec.
func (c *Control) ownPrivileges(v *store.View, s *api.Service) []api.Privilege {
	spec := specs.WithCronjobCapabilities(s.Spec)
	if c.rights == nil {
		return api.PrivilegesOf(&spec) // No object is foreign to a caller without limits.
	}
	return slices.Concat(api.PrivilegesOf(&spec), c.foreignObjectPrivileges(v, s))
}

// sameTasks reports whether two service specs produce the same tasks in the same stack.
func sameTasks(a, b *swarm.ServiceSpec) bool {
	was, is := specs.InputsOf(a), specs.InputsOf(b)
	was.Template.ForceUpdate, is.Template.ForceUpdate = 0, 0
	if a.Labels[api.StackLabel] != b.Labels[api.StackLabel] || !specs.Same(was, is) {
		return false
	}
	if !specs.Same(specs.MountsOf(a), specs.MountsOf(b)) {
		return false // A volume's settings replace no task, but only a caller who may mount the volume may change them.
	}
	return !mountsByPlaceholder(a) || maps.Equal(api.SetStopped(a.Labels, false), api.SetStopped(b.Labels, false))
}

// sameImages reports whether a service's unchanged image name still refers to the same images. The spec does
// not contain that information. The service's revision records the image IDs that the nodes had under that
// name.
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
		// No image IDs were recorded, so the tasks already run whichever image has that name. A caller can
		// choose that image only through a build in the cluster.
		return len(is.IDs) == 0 || !api.IsBuilt(specs.ImageOf(&s.Spec))
	}
	return is.AddsNothingTo(was)
}

// mountsByPlaceholder reports whether a service's mounts contain template placeholders, in which case the
// service's labels may determine what its tasks mount.
func mountsByPlaceholder(s *swarm.ServiceSpec) bool {
	c := s.TaskTemplate.ContainerSpec
	return c != nil && slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool {
		o := m.VolumeOptions
		return strings.Contains(m.Source, "{{") || o != nil && o.DriverConfig != nil && strings.Contains(fmt.Sprint(o.DriverConfig.Options), "{{")
	})
}

// authorizeCanary returns an error if a service would be the canary of a service that the caller may not
// change, or may not change in this way. This matters because the cluster can promote the canary later. If
// the original service does not exist yet, it could later be created in any stack, unless its name determines
// the stack.
func (c *Control) authorizeCanary(v *store.View, old, s *api.Service) error {
	of := s.Spec.Labels[api.CanaryOfLabel]
	if of == "" || old != nil && sameTasks(&old.Spec, &s.Spec) && specs.Same(api.CanaryLabels(old.Spec.Labels), api.CanaryLabels(s.Spec.Labels)) {
		return nil
	}
	stable, ok := v.Services.One(store.ByName, of)
	switch stack := s.Spec.Labels[api.StackLabel]; {
	case !ok && !c.rights.Everywhere(access.Update, access.Services) && !nameUniqueToStack(of, stack):
		return c.MayNot("make service %s a canary of service %s, which does not exist yet", s.Spec.Name, of)
	case !ok:
		return nil
	}
	if err := c.May(access.Update, access.Services, of, stable.Spec.Labels[api.StackLabel]); err != nil || api.CanaryLimitsOf(s.Spec.Labels).For == 0 {
		return err
	}
	// With the stable service itself as the base, there are no conflicts.
	next, _, err := specs.Promote(specs.WorkloadOf(&stable.Spec).Tasks, &stable.Spec, &s.Spec)
	if err != nil {
		return fmt.Errorf("merge the changes of canary %s: %w", s.Spec.Name, err)
	}
	return c.MayPromote(v, stable, next)
}

// MayPromote returns an error if the caller may not update a service to the spec of its canary.
func (c *Control) MayPromote(v *store.View, stable *api.Service, spec swarm.ServiceSpec) error {
	if err := c.May(access.Update, access.Services, stable.Spec.Name, stable.Spec.Labels[api.StackLabel]); err != nil {
		return err
	}
	next := api.Clone(stable)
	next.Spec = spec
	return c.authorizeTaskPrivileges(v, stable, next)
}

// foreignObjectPrivileges returns the privileges that a service needs because it uses objects that belong to the nodes or
// that are outside the caller's stacks.
func (c *Control) foreignObjectPrivileges(v *store.View, s *api.Service) (out []api.Privilege) {
	secrets, configs := api.FileIDs(s.Spec.TaskTemplate.ContainerSpec)
	if name, ok := strings.CutPrefix(s.Spec.Labels[api.HTTPLabel+".tls"], "secret:"); ok {
		if f, ok := v.Secrets.One(store.ByName, name); ok {
			secrets = append(secrets, f.ID)
		} else if !c.rights.Everywhere(access.Update, access.Secrets) && !nameUniqueToStack(name, orchestrator.StackOf(v, s.Spec.Labels)) {
			out = append(out, access.UseSecret(name)) // The secret does not exist yet, and another stack may create it later.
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
		stack := n.Spec.Labels[api.StackLabel]
		isShared := stack == "" && c.caller.Means != access.Branch // The original stack may be on such a network, too.
		if !isShared && !c.rights.May(access.Update, access.Networks, stack) {
			out = append(out, access.UseNetwork(n.Spec.Name))
		}
	}
	if !c.rights.Everywhere(access.Update, access.Services) {
		stack := orchestrator.StackOf(v, s.Spec.Labels)
		out = append(out, c.foreignImages(v, stack, &s.Spec)...)
		for _, m := range access.Volumes(&s.Spec) {
			// The stack label that stack deploy sets on a stack's own volume is trusted here and verified on
			// the node. The existing data on the node may belong to another stack that has no other objects
			// left.
			says := m.VolumeOptions != nil && m.VolumeOptions.Labels[api.StackLabel] == stack
			// A volume with a home node must also be checked here, because it may be on a different node than
			// the task, and the task's node would not detect the mismatch. The request itself may have labeled the volume.
			if vol, stored := c.View().Volumes.One(store.ByName, m.Source); stored {
				says = says && vol.Labels[api.StackLabel] == stack
				if says && vol.Labels[api.KeptVolumeLabel] != "" {
					continue // The leader has chosen this volume for the stack, and its name may be the engine's.
				}
			}
			known := func() map[string]string { return c.knownStacks(v) }
			if !nameUniqueToStack(m.Source, stack) && !(says && namedAfter(v, m.Source, stack) && stackIn(m.Source, stack, known) == "") {
				out = append(out, access.UseVolume(m.Source))
			}
		}
	}
	return out
}

// nameUniqueToStack reports whether a name can belong only to the given stack, no matter which stacks are created
// later. For example, shop_b_data could belong to stack shop or to stack shop_b.
func nameUniqueToStack(name, stack string) bool {
	return strings.HasPrefix(name, stack+"_") && !api.Ambiguous(name, stack)
}

// namedAfter reports whether a volume or service belongs to a stack, judging by its name. docker stack deploy
// uses names of the form STACK_name. If stack a_b exists, its names do not count as belonging to stack a.
// Neither does a name with template placeholders, because it could expand to a name of stack a_b.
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

// isRemovedFile reports whether an object is an old version of a secret or config that has no current version. "down"
// leaves files in that state. For users, a file that enters the state is removed, and a file that leaves it is created.
func isRemovedFile(v *store.View, o api.Object) bool {
	f, isFile := o.(*api.File)
	if !isFile || !f.Retired {
		return false
	}
	_, hasCurrent := v.Files(f.Of).One(store.ByName, f.Spec.Name)
	return !hasCurrent
}
