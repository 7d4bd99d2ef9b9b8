package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// As returns a handle on the cluster state (Control) that acts with the given caller's current permissions.
// It fails if the caller no longer has access.
func (c *Control) As(caller access.Caller) (*Control, error) {
	g, err := grantOf(c.View(), caller, c.Now())
	if err != nil {
		return nil, err
	}
	return &Control{core: c.core, caller: caller, rights: g}, nil
}

// Grant returns the caller's permissions.
func (c *Control) Grant() *access.Grant { return c.rights }

func grantOf(v *store.View, caller access.Caller, now time.Time) (*access.Grant, error) {
	if caller.IgnoresExpiry {
		now, caller.Expires = time.Time{}, now
	}
	g, err := grantByMeans(v, caller, now)
	return withPreviews(v, g), err
}

func grantByMeans(v *store.View, caller access.Caller, now time.Time) (*access.Grant, error) {
	switch caller.Means {
	case "", access.Socket:
		return nil, nil
	case access.Branch:
		return grantOfBranch(v, caller, now)
	case access.Login:
		return grantOfLogin(v, caller, now)
	case access.Certificate:
		if caller.ID == "" {
			return nil, nil // the certificate was issued before certificates had roles, so it is unrestricted
		}
	}
	t, ok := v.Tokens.Get(caller.ID)
	if !ok {
		return nil, Unauthenticated("%s %s was removed: ask an administrator for new credentials", caller.Means, caller.Name)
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
		return Unauthenticated(
			"certificate %s expired on %s: an administrator can issue a new certificate with \"shoal client-cert\"",
			t.Name,
			t.Expires.Format(time.RFC3339),
		)
	}
	return Unauthenticated("token %s expired on %s: an administrator can renew it with \"shoal token rotate %[1]s\"", t.Name, t.Expires.Format(time.RFC3339))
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
	if custom, exists := v.Roles.One(store.ByName, name); exists {
		return custom // Only access.Developer can be both a custom and a built-in role.
	}
	for _, r := range access.BuiltIn() {
		if r.Name == name {
			return &r
		}
	}
	return nil
}

// BuiltInRoles returns the built-in roles that no custom role replaces.
func BuiltInRoles(v *store.View) []api.Role {
	return slices.DeleteFunc(access.BuiltIn(), func(r api.Role) bool {
		_, isReplaced := v.Roles.One(store.ByName, r.Name)
		return isReplaced
	})
}

// May returns an error if the caller may not perform an action on an object in a stack.
func (c *Control) May(v access.Verb, k access.Kind, name, stack string) error {
	if c.rights.May(v, k, stack) {
		return nil
	}
	return c.denied(c.rights.Reason(v, k, name, stack))
}

// MayAnywhere returns an error unless the caller may perform an action on objects of a kind in at least one stack.
func (c *Control) MayAnywhere(v access.Verb, k access.Kind) error {
	if c.rights.Somewhere(v, k) {
		return nil
	}
	return c.denied(c.rights.Reason(v, k, "", ""))
}

// MayEverywhere returns an error unless the caller may perform an action on all objects of a kind, in every stack.
func (c *Control) MayEverywhere(v access.Verb, k access.Kind) error {
	if c.rights.Everywhere(v, k) {
		return nil
	}
	return c.MayNot("%s every %s, which this command needs: use a role that allows this and is not limited to stacks", v, k)
}

// MayEverything returns an error unless the caller has the admin role's unrestricted permissions.
func (c *Control) MayEverything() error {
	if c.rights.Everything() {
		return nil
	}
	// This denial is enforced even if the caller's role is in log-only mode, in which other denials are only logged.
	return errdefs.ErrPermissionDenied.WithMessage(c.rights.Who + " may not do this: it requires the admin role")
}

// denied returns a permission error with the given reason. If the caller's role is in log-only mode, it
// records the denial in the audit log and returns nil.
func (c *Control) denied(why string) error {
	if c.rights.LogOnly {
		c.Refused("try", "role", c.rights.Role, why+" (only logged)")
		return nil
	}
	return errdefs.ErrPermissionDenied.WithMessage(why)
}

// MayNot returns a permission error with a message of the form "<caller> may not ...". If the caller's role
// is in log-only mode, it records the denial in the audit log and returns nil.
func (c *Control) MayNot(format string, args ...any) error {
	return c.denied(c.rights.Who + " may not " + fmt.Sprintf(format, args...))
}

// mayRunWith returns an error if the caller may not give a service a privilege.
func (c *Control) mayRunWith(v *store.View, s *api.Service, p api.Privilege) error {
	if c.rights.For(access.Services, orchestrator.StackOf(v, s.Spec.Labels)).Allows(p) {
		return nil
	}
	return c.MayNot("run service %s with %s: %s", s.Spec.Name, p.Field, c.remedyFor(p))
}

// MayCreate returns an error if the caller may not create an object.
func (c *Control) MayCreate(o api.Object) error {
	s := subjectOf(c.View(), o)
	return c.May(access.Create, s.kind, s.name, s.stack)
}

// CanI reports whether the caller may perform an action on a kind of object, and the reason if not.
func (c *Control) CanI(v access.Verb, k access.Kind, stack string) (api.Permission, error) {
	if !slices.Contains(access.Verbs(), v) {
		return api.Permission{}, Invalid("unknown verb %q: the valid verbs are %s", v, join(access.Verbs()))
	}
	if !slices.Contains(access.Kinds(), k) {
		return api.Permission{}, Invalid("unknown kind %q: the valid kinds are %s", k, join(access.Kinds()))
	}
	allowed := c.rights.May(v, k, stack) || stack == "" && c.rights.Somewhere(v, k)
	if allowed && v == access.Remove {
		if err := c.MayOverrideProtection(stack, "remove a "+string(k)); err != nil {
			return api.Permission{Why: err.Error()}, nil
		}
	}
	if allowed {
		return api.Permission{Allowed: true}, nil
	}
	return api.Permission{Why: c.rights.Reason(v, k, "", stack), IsOnlyLogged: c.rights.LogOnly}, nil
}

// Rights returns every action that the caller may perform in at least one stack.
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

// Unauthenticated returns the error for a caller whose credentials are missing, invalid or no longer valid.
func Unauthenticated(format string, args ...any) error {
	return errdefs.ErrUnauthenticated.WithMessage(fmt.Sprintf(format, args...))
}

// subject holds the attributes of an object that access control rules match against: its kind, name and stack.
type subject struct {
	kind        access.Kind // "" for objects that are derived from other objects and cannot be changed directly
	name, stack string
}

func subjectOf(v *store.View, o api.Object) subject {
	if owner := rulesOf(o).owner; owner != nil {
		return owner(v, o)
	}
	// An object type that has no access rules in kindRules may be changed only by callers with unrestricted
	// permissions.
	return subject{kind: access.Cluster}
}

// credentialKind returns the word that messages use for a credential, since client certificates are also
// stored as tokens.
func credentialKind(t *api.Token) access.Means {
	if t.Certificate {
		return access.Certificate
	}
	return access.Token
}

// CheckRoleIsKnown returns an error if an older manager would refuse the users of a role.
func CheckRoleIsKnown(v *store.View, name string) error {
	if _, isCustom := v.Roles.One(store.ByName, name); isCustom || name != access.Developer {
		return nil
	}
	return v.RequireVersion(api.Version07, "the role "+name)
}
