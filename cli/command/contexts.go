package command

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cli/login"
)

// SeveralContexts returns the saved logins that --context or SHOAL_CONTEXT lists, or all saved logins for
// "*". It returns nil if at most one login is named.
func SeveralContexts(global []string) ([]string, error) {
	given := map[string]string{}
	for _, f := range global {
		name, value, _ := strings.Cut(strings.TrimPrefix(f, "--"), "=")
		given[name] = value
	}
	list := given["context"]
	if list == "" && given["host"] == "" && Env("SHOAL_HOST", "") == "" {
		list = Env("SHOAL_CONTEXT", "")
	}
	if list != "*" && !strings.Contains(list, ",") {
		return nil, nil
	}
	for name := range given {
		if name != "context" {
			return nil, errors.New("--" + name + " cannot be used with several contexts: each login has its own address and credentials")
		}
	}
	if list == "*" {
		if all := login.Names(); len(all) > 0 {
			return all, nil
		}
		return nil, errors.New(`--context '*': there are no saved logins; create one with "shoal login"`)
	}
	var names []string
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name == "" || slices.Contains(names, name) {
			continue
		}
		if _, err := login.Read(name); err != nil { // Check that every login exists before any cluster is changed.
			return nil, err
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil, errors.New("--context " + list + " does not contain the name of a login")
	}
	return names, nil
}

// Of returns a new CLI that uses the same I/O streams but connects to the cluster of the named login. The
// caller must close the new CLI.
func (c *CLI) Of(ctx context.Context, name string) *CLI {
	other := New(ctx, c.Build, c.In, c.Out, c.Err)
	other.login = sync.OnceValues(func() (*login.Login, error) {
		l, err := login.Read(name)
		if err != nil {
			return nil, err
		}
		return l, l.Renew(ctx)
	})
	return other
}
