package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/service"
)

// As returns the operations as a caller may use them now. It fails if the caller has no access
// any more.
func (c *Control) As(caller access.Caller) (*Control, error) {
	g, err := grantOf(c.View(), caller, c.Now())
	if err != nil {
		return nil, err
	}
	return &Control{core: c.core, caller: caller, rights: g}, nil
}

// Grant returns what the caller may do.
func (c *Control) Grant() *access.Grant { return c.rights }

func grantOf(v *store.View, caller access.Caller, now time.Time) (*access.Grant, error) {
	g, err := grantByMeans(v, caller, now)
	return withPreviews(v, g), err
}

func grantByMeans(v *store.View, caller access.Caller, now time.Time) (*access.Grant, error) {
	switch caller.Means {
	case "", access.Socket:
		return nil, nil
	case access.Login:
		return grantOfLogin(v, caller, now)
	case access.Certificate:
		if caller.ID == "" {
			return nil, nil // issued before certificates had a role
		}
	}
	t, ok := v.Tokens.Get(caller.ID)
	if !ok {
		return nil, Unauthenticated("%s %s was removed: ask an administrator for another", caller.Means, caller.Name)
	}
	if err := notExpired(t, now); err != nil {
		return nil, err
	}
	if err := notReplaced(t, caller, now); err != nil {
		return nil, err
	}
	return grantOfRole(v, t)
}

func notExpired(t *api.Token, now time.Time) error {
	if t.Expires.IsZero() || now.Before(t.Expires) {
		return nil
	}
	if t.Certificate {
		return Unauthenticated("certificate %s expired on %s: an administrator can make another with \"shoal client-cert\"", t.Name, t.Expires.Format(time.RFC3339))
	}
	return Unauthenticated("token %s expired on %s: an administrator can make another with \"shoal token rotate %[1]s\"", t.Name, t.Expires.Format(time.RFC3339))
}

func grantOfRole(v *store.View, t *api.Token) (*access.Grant, error) {
	r := FindRole(v, t.Role)
	if r == nil {
		return nil, errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("role %s of %s %s does not exist any more", t.Role, credentialKind(t), t.Name))
	}
	who := fmt.Sprintf("%s %s (role %s", credentialKind(t), t.Name, t.Role)
	if len(t.Stacks) > 0 {
		who += " in stack " + strings.Join(t.Stacks, ", ")
	}
	return &access.Grant{
		Who: who + ")", Role: t.Role, Rules: r.Rules, Stacks: t.Stacks, Allow: slices.Concat(r.Allow, t.Allow), LogOnly: r.LogOnly,
	}, nil
}

// FindRole returns a role by its name, nil if there is none.
func FindRole(v *store.View, name string) *api.Role {
	for _, r := range access.BuiltIn() {
		if r.Name == name {
			return &r
		}
	}
	r, _ := v.Roles.One(store.ByName, name)
	return r
}

// May returns an error if the caller may not do something with an object of a stack.
func (c *Control) May(v access.Verb, k access.Kind, name, stack string) error {
	if c.rights.May(v, k, stack) {
		return nil
	}
	return c.denied(c.rights.Reason(v, k, name, stack))
}

// MayAnywhere returns an error if the caller may not do something with any object of a kind.
func (c *Control) MayAnywhere(v access.Verb, k access.Kind) error {
	if c.rights.Somewhere(v, k) {
		return nil
	}
	return c.denied(c.rights.Reason(v, k, "", ""))
}

// MayEverywhere returns an error if the caller may not do something with all objects of a kind.
func (c *Control) MayEverywhere(v access.Verb, k access.Kind) error {
	if c.rights.Everywhere(v, k) {
		return nil
	}
	return c.MayNot("%s every %s, which this command needs: use a role that allows this and is not limited to stacks", v, k)
}

// MayEverything returns an error unless the caller may do all that there is.
func (c *Control) MayEverything() error {
	if c.rights.Everything() {
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(c.rights.Who + " may not do this: it requires the admin role") // also while a role is tried out
}

// denied returns the error for something that the caller may not do. While its role is tried out,
// it only logs that.
func (c *Control) denied(why string) error {
	if c.rights.LogOnly {
		c.Refused("try", "role", c.rights.Role, why+" (only logged)")
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(why)
}

// MayNot is denied for a message that begins with the caller.
func (c *Control) MayNot(format string, args ...any) error {
	return c.denied(c.rights.Who + " may not " + fmt.Sprintf(format, args...))
}

// mayRunWith returns an error if the caller may not give a service a privilege.
func (c *Control) mayRunWith(v *store.View, s *api.Service, p api.Privilege) error {
	if c.rights.For(access.Services, service.StackOf(v, s.Spec.Labels)).Allows(p) {
		return nil
	}
	return c.MayNot("run service %s with %s: an administrator can allow it with --allow %s", s.Spec.Name, p.Field, p)
}

// MayCreate returns an error if the caller may not create an object.
func (c *Control) MayCreate(o api.Object) error {
	s := subjectOf(c.View(), o)
	return c.May(access.Create, s.kind, s.name, s.stack)
}

// CanI answers whether the caller may do something.
func (c *Control) CanI(v access.Verb, k access.Kind, stack string) (api.Permission, error) {
	if !slices.Contains(access.Verbs(), v) {
		return api.Permission{}, Invalid("verb %q: there are %s", v, join(access.Verbs()))
	}
	if !slices.Contains(access.Kinds(), k) {
		return api.Permission{}, Invalid("kind %q: there are %s", k, join(access.Kinds()))
	}
	allowed := c.rights.May(v, k, stack) || stack == "" && c.rights.Somewhere(v, k)
	if allowed {
		return api.Permission{Allowed: true}, nil
	}
	return api.Permission{Why: c.rights.Reason(v, k, "", stack)}, nil
}

// Rights returns all that the caller may do somewhere.
func (c *Control) Rights() api.Rights {
	who := c.caller
	out := api.Rights{Who: who.String(), ID: strings.Join([]string{string(who.Means), who.Issuer, cmp.Or(who.ID, who.Name)}, " "), All: c.rights.Everything()}
	for _, v := range access.Verbs() {
		for _, k := range access.Kinds() {
			if !out.All && c.rights.Somewhere(v, k) {
				out.Allowed = append(out.Allowed, string(v)+" "+string(k))
			}
		}
	}
	return out
}

func join[T ~string](list []T) string {
	out := make([]string, len(list))
	for i, t := range list {
		out[i] = string(t)
	}
	return strings.Join(out, ", ")
}

// Unauthenticated returns the error for somebody who has no access (any more).
func Unauthenticated(format string, args ...any) error {
	return errdefs.ErrUnauthenticated.WithMessage(fmt.Sprintf(format, args...))
}

// subject is an object as rules see it.
type subject struct {
	kind        access.Kind // "" for what follows from other objects, and cannot be changed by itself
	name, stack string
}

func subjectOf(v *store.View, o api.Object) subject {
	switch o := o.(type) {
	case *api.Service:
		return subject{access.Services, o.Spec.Name, service.StackOf(v, o.Spec.Labels)}
	case *api.File:
		kind := access.Secrets
		if o.Of == api.KindConfig {
			kind = access.Configs
		}
		return subject{kind, o.Spec.Name, o.Spec.Labels[api.StackLabel]}
	case *api.Network:
		return subject{access.Networks, o.Spec.Name, o.Spec.Labels[api.StackLabel]}
	case *api.Volume:
		return subject{access.Services, "volume " + o.Name, o.Labels[api.StackLabel]}
	case *api.StackPreview:
		return subject{access.Services, "preview " + o.Stack, o.Stack}
	case *api.Quota:
		return subject{access.Quotas, "", o.Stack}
	case *api.Node:
		return subject{access.Nodes, cmp.Or(o.Spec.Name, o.Description.Hostname), ""}
	case *api.GitStack:
		return subject{access.Services, "of a repository", o.Stack}
	case *api.Hook:
		return subject{access.Services, "hook " + o.Name, o.Stack}
	case *api.Receiver:
		return subject{access.Cluster, "receiver " + o.Name, ""}
	case *api.Registry:
		return subject{access.Registries, o.Host, ""}
	case *api.Token:
		return subject{access.Tokens, o.Name, ""}
	case *api.Role:
		return subject{access.Tokens, "role " + o.Name, ""}
	case *api.Policy:
		return subject{access.Policies, o.Name, ""}
	case *api.Revision, *api.Task, *api.Chunk, *api.ContainerAttachment, *api.Verdict, *api.Audit:
		return subject{}
	}
	return subject{kind: access.Cluster} // what is not listed here is for those who may do everything
}
