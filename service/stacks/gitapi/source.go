package gitapi

import (
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/control"
)

// source is how the leader reaches a stack's repository, and what a commit gets.
type source struct {
	secrets
	// by has the rights with which commits are deployed.
	by *control.Control
	// request resolves the stack's ref.
	request api.GitFetch
}

// sourceOf reads the secrets of a stack with its owner's current rights. The preview of a branch is fetched with those of the
// original stack, but its files can use only the secrets that the owner has allowed.
func sourceOf(c *control.Control, g *api.GitStack) (s source, err error) {
	original, err := originalOf(c, g)
	if err != nil {
		return s, err
	}
	owner, err := ownerOf(c, original)
	if err != nil {
		return s, err
	}
	if s.secrets, err = secretsOf(owner, &original.GitSpec); err != nil {
		return s, err
	}
	s.by = owner
	s.request = api.GitFetch{
		URL: g.URL, Ref: g.Ref, HostKey: original.HostKey, Credentials: secret.NewBytes(s.credentials), Guarded: owner.IsGuarded(original.Stack),
	}
	if g == original {
		return s, nil
	}
	if s.by, err = c.For(g.Requester); err != nil {
		return s, err
	}
	s.request.OwnRepositoryOnly = !s.by.Grant().Allows(access.UseSecret(original.Credentials))
	s.request.GuardsOthers = s.by.IsGuarded(g.Stack)
	if !s.by.Grant().Allows(access.UseSecret(original.AgeKeys)) {
		s.ageKeys = nil
	}
	return s, nil
}

// originalOf returns the stack that a preview belongs to, or any other stack itself.
func originalOf(c *control.Control, g *api.GitStack) (*api.GitStack, error) {
	if g.PreviewOf == "" {
		return g, nil
	}
	original, err := find(c.View(), g.PreviewOf)
	if err != nil || original.URL != g.URL {
		return nil, fmt.Errorf("stack %s no longer deploys from this repository", g.PreviewOf)
	}
	return original, nil
}

// ownerOf returns the rights of the user who has made a stack deploy from git.
func ownerOf(c *control.Control, g *api.GitStack) (*control.Control, error) {
	owner, err := c.For(g.Requester)
	if err != nil {
		return nil, fmt.Errorf("%w; then repeat the --git command", err)
	}
	return owner, nil
}
