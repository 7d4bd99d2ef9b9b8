// Package gitapi has the stacks that follow a repository: the operations of the API on them, and the leader's work.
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

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/git"
	"shoal/internal/secret"
	"shoal/service/releaseapi"
)

const (
	maxStacks  = 500
	maxSpec    = 64 << 10
	maxTimeout = 24 * time.Hour
	// resolveTimeout bounds the question which commit a ref is at, and the wait for its turn.
	resolveTimeout = 30 * time.Second
)

// Follow has a stack follow a repository, and deploys its present commit. If the repository cannot be read, nothing
// changes.
func Follow(ctx context.Context, c *control.Control, spec api.GitSpec) (api.GitStatus, error) {
	if err := cmp.Or(validate(&spec), c.May(access.Update, access.Services, "", spec.Stack), mayFollow(c.View(), spec.Stack)); err != nil {
		return api.GitStatus{}, err
	}
	if err := mayKeepRights(c, c.View(), &spec); err != nil {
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
		// Spec and requester change together, so that nobody's choices run with the rights of somebody else.
		g.GitSpec, g.Requester, g.Problem = spec, c.Requester(), ""
		g.Given++
		g.Asked++
		stored = *g
		return cmp.Or(mayFollow(&tx.View, spec.Stack), tx.Put(g))
	})
	return status(c.View(), &stored), err
}

// mayKeepRights returns an error if a CI job would leave its rights to future commits. It may deploy one commit, and
// repeat the command for a repository and ref that have its rights already.
func mayKeepRights(c *control.Control, v *store.View, spec *api.GitSpec) error {
	if spec.Pinned() {
		return nil
	}
	old, ok := v.GitStacks.One(store.ByName, spec.Stack)
	if ok && old.URL == spec.URL && old.Ref == spec.Ref && sameLogin(old.Requester, c.Requester()) {
		return nil
	}
	return c.MayOutliveLogin("deploy future commits of a repository",
		`Give --ref the full hash of one commit, or run the command as a person or with a token from "shoal token create"`)
}

func sameLogin(a, b *api.Requester) bool {
	return a != nil && b != nil && a.Means == b.Means && a.Issuer == b.Issuer && a.ID == b.ID
}

// resolve asks the repository which commit the ref is at, once it is the caller's turn.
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
	found, err := c.Repositories.Fetch(asking, api.GitFetch{URL: s.URL, Ref: s.Ref, HostKey: s.HostKey, Credentials: secret.NewBytes(credentials), Guarded: c.IsGuarded(s.Stack)})
	if err != nil {
		return found, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("repository %s: %v", s.URL, err))
	}
	return found, nil
}

func mayFollow(v *store.View, stack string) error {
	if _, is := v.StackPreviews.One(store.ByName, stack); is {
		return control.Invalid("stack %s is a preview, which cannot follow a repository: deploy it with --preview", stack)
	}
	if _, follows := v.GitStacks.One(store.ByName, stack); !follows && v.GitStacks.Len() >= maxStacks {
		return control.Invalid("%d stacks can follow a repository: end that for one with \"shoal stack unfollow\"", maxStacks)
	}
	return control.StacksKnown(v, "stacks that follow a repository")
}

// validate checks a spec, and cleans its path.
func validate(s *api.GitSpec) error {
	if err := git.CheckURL(s.URL); err != nil {
		return control.Invalid("--git: the address %v", err)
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
		return control.Invalid("the flags have more than %d KiB: put variables into a file of the repository, and name it with --env-file", maxSpec>>10)
	case !fs.ValidPath(s.Path):
		return control.Invalid("--path %s: must be a folder within the repository", given)
	case slices.Contains(s.Files, "-"):
		return control.Invalid("--compose-file -: with --git, it must name a file of the repository")
	case s.HostKey != "" && (!strings.HasPrefix(s.HostKey, "SHA256:") || len(s.HostKey) != len("SHA256:")+43):
		return control.Invalid("--git-host-key %s: must be a fingerprint as \"ssh-keygen -l\" prints it: SHA256: and 43 characters", s.HostKey)
	case s.Timeout < 0 || s.Timeout > maxTimeout:
		return control.Invalid("--timeout %s: with --git, it can be %s at most", s.Timeout, maxTimeout)
	}
	return nil
}

// secrets are the data of those that a spec names.
type secrets struct {
	credentials, ageKeys []byte
	statusToken          string // "" if there is none
}

// secretsOf reads the secrets of a spec, if the caller may use them.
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
		_, out.statusToken, _ = git.Token(out.credentials) // an SSH key is none
	}
	return out, err
}

func find(v *store.View, stack string) (*api.GitStack, error) {
	if g, ok := v.GitStacks.One(store.ByName, stack); ok {
		return g, nil
	}
	return nil, errdefs.ErrNotFound.WithMessage("stack " + stack + " follows no repository")
}

// Unfollow ends the following, and a deployment that is under way. The stack stays as it is. It returns when that
// deployment has ended, so that "stack rm" finds all that it has created.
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

// Inspect returns how a stack follows its repository.
func Inspect(c *control.Control, stack string) (api.GitStatus, error) {
	g, err := find(c.Visible(), stack)
	if err != nil {
		return api.GitStatus{}, err
	}
	return status(c.View(), g), nil
}

// List returns the stacks that follow a repository, without the output of their deployments.
func List(c *control.Control) []api.GitStatus {
	all := []api.GitStatus{}
	for g := range c.Visible().GitStacks.All() {
		s := status(c.View(), g)
		s.Last = withoutOutput(s.Last)
		all = append(all, s)
	}
	return all
}

func status(v *store.View, g *api.GitStack) api.GitStatus {
	s := api.GitStatus{GitStack: *g}
	s.Env, s.Set = names(g.Env), names(g.Set) // a value may be that of a secret
	if r := g.Requester; r != nil {
		s.Requester = &api.Requester{Means: r.Means, Name: r.Name}
	}
	s.Drift = Drift(v, g)
	return s
}

// Drift returns the services that are not as the last good commit left them; none during a deployment.
func Drift(v *store.View, g *api.GitStack) []string {
	if g.Live == nil || g.Last.State == api.GitDeploying {
		return nil
	}
	return releaseapi.Drift(v, g.Stack, g.Live.EndedAt)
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

// Ask has the leader look at a stack's repository at once.
func Ask(tx *store.Tx, g *api.GitStack) error {
	g = api.Clone(g)
	g.Asked++
	return tx.Put(g)
}
