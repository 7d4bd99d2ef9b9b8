package control

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The cluster acts repeatedly on behalf of the user who created a webhook or a git-deployed stack, each time
// with that user's current permissions. This stops when the user's token is no longer valid, or when the
// user's login no longer maps to a role.

// Repositories reads git repositories.
type Repositories interface {
	Fetch(ctx context.Context, f api.GitFetch) (api.GitCommit, error)
}

// Sandbox converts the stored Compose files of a stack in a process that cannot read the manager's files.
type Sandbox func(context.Context, api.RenderJob) (api.RenderResult, error)

// GitPlanner plans the deployment of a repository's current commit with the permissions of a caller.
type GitPlanner func(context.Context, *Control, api.GitSpec) (api.GitPlan, error)

// Requester returns the caller in the form that is stored with a webhook or git-deployed stack.
func (c *Control) Requester() *api.Requester { return c.caller.Requester() }

// AuthorIn returns the caller in the form that is stored with the variables and sources of a stack.
func (c *Control) AuthorIn(stack string) api.Author {
	author := c.rights.AsAuthor(stack)
	author.Name = c.CallerName()
	author.ID = c.Rights().ID
	return author
}

// Caller returns the API caller whose permissions apply to the operations of this object.
func (c *Control) Caller() access.Caller { return c.caller }

// CallerName describes the caller without the network address, which only the audit log shows.
func (c *Control) CallerName() string { return NameOf(c.caller) }

// NameOf is CallerName for any caller.
func NameOf(who access.Caller) string {
	who.From = ""
	return who.String()
}

// onBehalfLoginTTL is how long a user's login is treated as valid for one automatic deployment on that user's
// behalf. It is longer than any deployment takes.
const onBehalfLoginTTL = 48 * time.Hour

// For returns a handle on the cluster state (Control) that acts with the permissions of the user who created
// a webhook or a git-deployed stack.
func (c *Control) For(r *api.Requester) (*Control, error) {
	if r == nil {
		return c.As(access.Caller{})
	}
	caller := access.OnBehalfOf(r)
	caller.Expires = c.Now().Add(onBehalfLoginTTL)
	return c.As(caller)
}

// SecretData returns a secret's data, if the caller would be allowed to attach the secret to a service in the
// stack. The cluster's internal secrets are reported as not found to every caller.
func (c *Control) SecretData(name, stack string) ([]byte, error) {
	v := c.Visible()
	f, ok := v.Secrets.One(store.ByName, name)
	if !ok || IsSystemFile(f) {
		return nil, errdefs.ErrNotFound.WithMessage(fmt.Sprintf("secret %s not found: create it with \"shoal secret create %[1]s FILE\"", name))
	}
	if use := access.UseSecret(name); !c.rights.May(access.Update, access.Secrets, f.Spec.Labels[api.StackLabel]) &&
		!c.rights.For(access.Services, stack).Allows(use) {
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
