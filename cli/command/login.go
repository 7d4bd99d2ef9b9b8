package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cli/login"
)

// chosenLogin returns the saved login that --context or SHOAL_CONTEXT names. If none is named and this
// machine has no daemon or an idle one, it returns the most recent login. It returns nil if no login applies. An
// explicit daemon address always takes precedence.
func (c *CLI) chosenLogin() (*login.Login, error) {
	named := c.Global.Text("context")
	switch {
	case named != "" && c.Global.Text("host") != "":
		return nil, errors.New("--host and --context are mutually exclusive")
	case named != "":
		return login.Read(named)
	case c.Global.Text("host") != "" || Env("SHOAL_HOST", "") != "":
		return nil, nil
	case Env("SHOAL_CONTEXT", "") != "":
		return login.Read(Env("SHOAL_CONTEXT", ""))
	case c.local:
		return nil, nil
	}
	if !HasLocalDaemon() {
		return login.Last()
	}
	l := loginBeforeDaemon(DefaultSocket)
	if l == nil || c.takesLogin != nil && !c.takesLogin(l) {
		return nil, nil
	}
	c.bypassesDaemon = true
	return l, nil
}

// NamesDaemon reports whether the user has chosen a daemon with a flag or a variable.
func (c *CLI) NamesDaemon() bool {
	return c.Global.AnyChanged("context", "host") || Env("SHOAL_HOST", "") != "" || Env("SHOAL_CONTEXT", "") != ""
}

// IgnoreLastLogin is for a command whose arguments name this machine. It must be called before any request.
func (c *CLI) IgnoreLastLogin() { c.local = true }

// RequireThisMachine returns an error if a login names a server. It is for commands that can change only this machine.
func (c *CLI) RequireThisMachine() error {
	l, err := c.login()
	if _, isLocal := c.SocketPath(); l == nil || isLocal || err != nil {
		return err
	}
	return fmt.Errorf(`this command changes the machine that it runs on, but the login %s is for %s: run it there, `+
		`or choose this machine with "shoal --host %s"`, l.Name, l.Host, DefaultHost)
}

// RefuseLastLogin returns an error if a command would go to a server only because of the last login. It is for an
// action that harms the wrong cluster: a manager whose daemon is stopped looks like a machine without a daemon.
func (c *CLI) RefuseLastLogin(action string) error {
	l, err := c.login()
	if _, isLocal := c.SocketPath(); l == nil || isLocal || c.NamesDaemon() || err != nil {
		return err
	}
	return fmt.Errorf(`%s does not use the last login: choose %s with "shoal --context %s", or this machine with "shoal --host %s"`,
		action, l.Host, l.Name, DefaultHost)
}

// announceMachine says which machine will become a node, if the user may mean either this one or that of the last login.
func (c *CLI) announceMachine() {
	if c.NamesDaemon() || c.local {
		return
	}
	last, err := login.Last()
	switch {
	case err != nil || last == nil || last.Host == DefaultHost:
	case c.Host() == last.Host:
		c.announceLogin(last)
	default:
		fmt.Fprintf(c.Err, "Using the daemon of this machine. For %s, use \"shoal --context %s\".\n", last.Host, last.Name)
	}
}

// HasLocalDaemon reports whether this machine has a daemon.
func HasLocalDaemon() bool {
	_, err := os.Lstat(DefaultSocket)
	return !errors.Is(err, fs.ErrNotExist) && !isStaleSocket(DefaultSocket)
}

// isStaleSocket reports whether a socket was left behind by a stopped daemon that is not part of a cluster. If the
// daemon is part of a cluster and is only restarting, commands must not fall back to the cluster of a saved
// login.
func isStaleSocket(socket string) bool {
	if !NoDaemon(Dial(context.Background(), socket)) {
		return false
	}
	_, err := os.Lstat(filepath.Join(Env("SHOAL_DATA_DIR", DefaultDataDir), nodeFile))
	return errors.Is(err, fs.ErrNotExist)
}

// nodeFile is a file that exists in the data directory if the node is part of a cluster.
const nodeFile = "node.json"

// currentLogin returns the saved login to use, after renewing its token if necessary. It returns nil if no
// login applies.
func (c *CLI) currentLogin(ctx context.Context) (*login.Login, error) {
	l, err := c.chosenLogin()
	if err != nil || l == nil {
		return nil, err
	}
	return l, l.Renew(ctx)
}
