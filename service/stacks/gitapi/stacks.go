// Package gitapi implements stacks that deploy from a git repository (GitOps): their API operations, and the
// polling and deployment on the leader.
package gitapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
	"github.com/shoal-cluster/shoal/service/stacks/variableapi"
)

const (
	maxStacks  = 500
	maxSpec    = 64 << 10
	maxTimeout = 24 * time.Hour
	// resolveTimeout is the timeout for resolving a git ref to a commit, and separately for waiting until the
	// lookup may start.
	resolveTimeout = 30 * time.Second
)

// Follow configures a stack to deploy from a git repository, and triggers the deployment of the current
// commit. If the repository cannot be read, nothing is changed.
func Follow(ctx context.Context, c *control.Control, spec api.GitSpec) (api.GitStatus, error) {
	if err := cmp.Or(validate(&spec), c.May(access.Update, access.Services, "", spec.Stack), mayFollow(c.View(), &spec)); err != nil {
		return api.GitStatus{}, err
	}
	if err := cmp.Or(checkWorkflow(c, &spec), mayKeepRights(c, c.View(), &spec)); err != nil {
		return api.GitStatus{}, err
	}
	if old, ok := c.View().GitStacks.One(store.ByName, spec.Stack); ok && old.URL == spec.URL {
		spec.HostKey = cmp.Or(spec.HostKey, old.HostKey)
	}
	given, err := secretsOf(c, &spec)
	if err != nil {
		return api.GitStatus{}, err
	}
	found, err := resolve(ctx, c, &spec, given.credentials)
	if err != nil {
		return api.GitStatus{}, err
	}
	spec.HostKey = found.HostKey
	var stored api.GitStack
	err = c.Update(ctx, func(tx *store.Tx) error {
		g := &api.GitStack{Meta: api.Meta{ID: api.NewID()}}
		if old, ok := tx.GitStacks.One(store.ByName, spec.Stack); ok {
			g = api.Clone(old)
		}
		forgetWorkflow(g, &spec)
		// Change the git deployment settings and the user whose permissions they run with in the same step,
		// so that one user's settings never run with another user's permissions.
		g.GitSpec, g.Requester, g.Problem = spec, c.Requester(), ""
		g.Given++
		g.AddRequest(true)
		if err := variableapi.MoveGitFlags(c, tx, &g.GitSpec); err != nil {
			return err
		}
		stored = *g
		return cmp.Or(mayFollow(&tx.View, &spec), tx.Put(g))
	})
	return status(c, c.Visible(), &stored), err
}

// mayKeepRights returns an error if a CI job tries to set up a git deployment in which future commits would
// be deployed with the job's permissions. A CI job may deploy one specific commit, and may repeat the command
// for a repository and ref that are already deployed with its permissions.
func mayKeepRights(c *control.Control, v *store.View, spec *api.GitSpec) error {
	if spec.Pinned() && len(spec.PreviewBranches) == 0 {
		return nil
	}
	old, ok := v.GitStacks.One(store.ByName, spec.Stack)
	hasSameRefs := ok && old.URL == spec.URL && old.Ref == spec.Ref && slices.Equal(old.PreviewBranches, spec.PreviewBranches)
	if hasSameRefs && sameLogin(old.Requester, c.Requester()) {
		return nil
	}
	return c.MayOutliveLogin(spec.Stack, "deploy future commits of a repository",
		`Give --ref the full hash of one commit, or run the command as a person or with a token from "shoal token create"`)
}

func sameLogin(a, b *api.Requester) bool {
	return a != nil && b != nil && a.Means == b.Means && a.Issuer == b.Issuer && a.ID == b.ID
}

// resolve queries the git repository for the commit that the ref points to. It first waits until the caller
// may start a lookup.
func resolve(ctx context.Context, c *control.Control, s *api.GitSpec, credentials []byte) (api.GitCommit, error) {
	waiting, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	end, err := c.BeginLookup(waiting)
	if err != nil {
		return api.GitCommit{}, err
	}
	defer end()
	asking, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, err := c.Repositories.Fetch(
		asking,
		api.GitFetch{URL: s.URL, Ref: s.Ref, HostKey: s.HostKey, Credentials: secret.NewBytes(credentials), Guarded: c.IsGuarded(s.Stack)},
	)
	if err != nil {
		return found, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("repository %s: %v", s.URL, err))
	}
	return found, nil
}

func mayFollow(v *store.View, spec *api.GitSpec) error {
	stack := spec.Stack
	if _, is := v.StackPreviews.One(store.ByName, stack); is {
		return control.Invalid("stack %s is a preview, which cannot deploy from a git repository: deploy it with --preview", stack)
	}
	if _, follows := v.GitStacks.One(store.ByName, stack); !follows && v.GitStacks.Len() >= maxStacks {
		return control.Invalid("at most %d stacks can deploy from a git repository: "+
			"remove one of them from git deployment with \"shoal stack unfollow\"", maxStacks)
	}
	return nil
}

// validate checks a git deployment spec and normalizes its path.
func validate(s *api.GitSpec) error {
	if err := git.CheckURL(s.URL); err != nil {
		return control.Invalid("--git: the URL %v", err)
	}
	if err := git.CheckStatusURL(s.StatusURL); s.StatusURL != "" && err != nil {
		return control.Invalid("--git-status-url: the URL %v", err)
	}
	given := s.Path
	s.Path = path.Clean(strings.TrimLeft(strings.ReplaceAll(s.Path, `\`, "/"), "/"))
	text, _ := json.Marshal(s)
	switch {
	case len(s.Stack) > control.MaxNameLen:
		return control.LongName(s.Stack)
	case !control.ServiceName.MatchString(s.Stack):
		return control.BadName(s.Stack)
	case len(text) > maxSpec:
		return control.Invalid("the flags are larger than %d KiB: put variables into a file in the repository, and pass it with --env-file", maxSpec>>10)
	case !fs.ValidPath(s.Path):
		return control.Invalid("--path %s: must be a folder within the repository", given)
	case slices.Contains(s.Files, "-"):
		return control.Invalid("--compose-file -: with --git, it must name a file of the repository")
	case s.HostKey != "" && (!strings.HasPrefix(s.HostKey, "SHA256:") || len(s.HostKey) != len("SHA256:")+43):
		return control.Invalid("--git-host-key %s: must be a fingerprint as \"ssh-keygen -l\" prints it: SHA256: and 43 characters", s.HostKey)
	case s.Timeout < 0 || s.Timeout > maxTimeout:
		return control.Invalid("--timeout %s: with --git, the timeout can be at most %s", s.Timeout, maxTimeout)
	}
	return nil
}

// secrets holds the data of the secrets that a git deployment spec refers to.
type secrets struct {
	credentials, ageKeys []byte
	statusToken          string // the token for setting commit statuses; "" if there is none
}

// secretsOf reads the secrets that a git deployment spec refers to. It fails if the caller may not use them.
func secretsOf(c *control.Control, s *api.GitSpec) (out secrets, err error) {
	read := func(flag, name string) (data []byte) {
		if name != "" && err == nil {
			if data, err = c.SecretData(name, s.Stack); err != nil {
				err = fmt.Errorf("--%s: %w", flag, err)
			}
		}
		return data
	}
	out.credentials, out.ageKeys = read("git-secret", s.Credentials), read("age-secret", s.AgeKeys)
	status := read("git-status-secret", s.StatusToken)
	switch {
	case err != nil:
	case status != nil:
		if _, out.statusToken, err = git.Token(status); err != nil {
			err = control.Invalid("--git-status-secret %s: %v", s.StatusToken, err)
		}
	default:
		// Use the git credentials as the status token if they are a token. An SSH key yields no token.
		_, out.statusToken, _ = git.Token(out.credentials)
	}
	return out, err
}

func find(v *store.View, stack string) (*api.GitStack, error) {
	if g, ok := v.GitStacks.One(store.ByName, stack); ok {
		return g, nil
	}
	err := errdefs.ErrNotFound.WithMessage("stack " + stack + " does not deploy from a git repository")
	return nil, api.WithReason(err, api.Reason{Code: api.ReasonNotFromGit, Name: stack})
}

// Unfollow stops a stack from deploying from git and cancels any deployment in progress. The stack itself is
// unchanged. Unfollow returns only after that deployment has stopped, so that "stack rm" finds everything
// that the deployment created.
func Unfollow(ctx context.Context, c *control.Control, stack string) error {
	var id string
	err := c.Update(ctx, func(tx *store.Tx) error {
		g, err := find(c.Sees(&tx.View), stack)
		if err != nil {
			return err
		}
		id = g.ID
		return tx.Delete(api.KindGitStack, id)
	})
	ended, followed := c.Followers.Load(id)
	if err != nil || !followed {
		return err
	}
	select {
	case <-ended.(chan struct{}):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Inspect returns the git deployment settings and status of a stack.
func Inspect(c *control.Control, stack string) (api.GitStatus, error) {
	visible := c.Visible()
	g, err := find(visible, stack)
	if err != nil {
		return api.GitStatus{}, err
	}
	return status(c, visible, g), nil
}

// List returns the stacks that deploy from git, without the output of their deployments.
func List(c *control.Control) []api.GitStatus {
	visible, all := c.Visible(), []api.GitStatus{}
	for g := range visible.GitStacks.All() {
		s := status(c, visible, g)
		s.Last = withoutOutput(s.Last)
		all = append(all, s)
	}
	return all
}

// status describes a git stack. visible is the part of the cluster that the caller may read.
func status(c *control.Control, visible *store.View, g *api.GitStack) api.GitStatus {
	v, s := c.View(), api.GitStatus{GitStack: *g}
	// Return only the variable names, because the values may be secret.
	s.Env, s.Set = names(variableapi.GitFlags(v, g.Stack, g.Env)), names(variableapi.GitFlags(v, g.Stack, g.Set))
	if r := g.Requester; r != nil {
		s.Requester = &api.Requester{Means: r.Means, Name: r.Name, Person: r.Person}
	}
	s.Drift = Drift(v, g)
	s.MissingImages = MissingImages(v, g)
	s.Problems = serviceapi.Problems(c, v, slices.Collect(visible.Services.By(store.ByStack, g.Stack)))
	s.LostImages = nil
	s.Branches = slices.DeleteFunc(slices.Clone(g.Branches), func(b api.GitBranch) bool {
		return b.Problem == "" && !v.Stack(b.Stack).IsPreview() // The preview has expired, or was removed.
	})
	return s
}

// Drift returns the services that have been changed since the last successfully deployed commit. It returns
// nothing while a deployment is in progress.
func Drift(v *store.View, g *api.GitStack) []string {
	if g.Live == nil || g.Last.State == api.GitDeploying {
		return nil
	}
	return releaseapi.Drift(v, g.Stack, g.Live.Release, g.Live.EndedAt)
}

func names(variables []string) (out []string) {
	for _, v := range variables {
		name, _, _ := strings.Cut(v, "=")
		out = append(out, name)
	}
	return out
}

func withoutOutput(d *api.GitDeployment) *api.GitDeployment {
	if d == nil {
		return nil
	}
	d = api.Clone(d)
	d.Output, d.Skipped = "", 0
	return d
}

// Ask makes the leader poll a stack's git repository immediately. If there is no new commit, the leader looks for new
// images, and retries a failed commit.
func Ask(tx *store.Tx, g *api.GitStack) error {
	g = api.Clone(g)
	g.AddRequest(false)
	return tx.Put(g)
}

// AskToPoll makes the leader poll a stack's git repository immediately, and do nothing else.
func AskToPoll(tx *store.Tx, g *api.GitStack) error {
	g = api.Clone(g)
	g.AddRequest(true)
	return tx.Put(g)
}
