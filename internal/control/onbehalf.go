package control

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
)

// The cluster acts for hooks and for stacks that follow a repository again and again, each time with the rights that
// their requester has then. That ends with the requester's token, or when a login has no role any more.

// Repositories reads git repositories.
type Repositories interface {
	Fetch(ctx context.Context, f api.GitFetch) (api.GitCommit, error)
}

// Requester returns the caller as a hook or git stack stores them.
func (c *Control) Requester() *api.Requester { return c.caller.Requester() }

// Caller returns whom the Control works for.
func (c *Control) Caller() access.Caller { return c.caller }

// CallerName returns the caller without their address, which only the audit log shows.
func (c *Control) CallerName() string {
	who := c.caller
	who.From = ""
	return who.String()
}

// behalfLogin is how long the login of a person counts for one deployment on their behalf: longer than any takes.
const behalfLogin = 48 * time.Hour

// For returns the Control of the requester of a hook or git stack.
func (c *Control) For(r *api.Requester) (*Control, error) {
	if r == nil {
		return c.As(access.Caller{})
	}
	caller := access.OnBehalfOf(r)
	caller.Expires = c.Now().Add(behalfLogin)
	return c.As(caller)
}

// SecretData returns the data of a secret, if the caller could give it to a service of a stack. The cluster's own files
// do not exist for any caller.
func (c *Control) SecretData(name, stack string) ([]byte, error) {
	v := c.Visible()
	f, ok := v.Secrets.One(store.ByName, name)
	if !ok || IsSystemFile(f) {
		return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("secret %s not found: make it with \"shoal secret create %[1]s FILE\"", name))
	}
	if use := access.UseSecret(name); !c.rights.May(access.Update, access.Secrets, f.Spec.Labels[api.StackLabel]) && !c.rights.For(access.Services, stack).Allows(use) {
		if err := c.MayNot("use secret %s: an administrator can allow it with --allow %s", name, use); err != nil {
			return nil, err
		}
	}
	data, ok := f.Join(c.View().Chunks.Get)
	if !ok {
		return nil, NotFound(api.KindSecret, name)
	}
	return data, nil
}

// StacksKnown returns an error unless all managers can read what a request would store.
func StacksKnown(v *store.View, what string) error {
	if n := ManagerWithout(v, api.FeatureStacks); n != nil {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"manager %s runs an older version of shoal, which knows no %s: upgrade it first, or demote it", NodeName(v, n.ID), what))
	}
	return nil
}
