package command

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/client"
)

// learnTimeout limits how long the requests for the list of managers delay a command that has finished.
const learnTimeout = 3 * time.Second

// Login returns the saved login that the command uses, or nil.
func (c *CLI) Login() *login.Login {
	if l, err := c.login(); err == nil && l != nil && l.Dir != "" {
		return l
	}
	return nil
}

// ExpectNewManagers makes RefreshManagers ask for the managers even if the login's list is recent.
func (c *CLI) ExpectNewManagers() { c.expectsManagers.Store(true) }

// RefreshManagers updates the list of managers if the command has used a login whose list may be outdated.
func (c *CLI) RefreshManagers(ctx context.Context) {
	if c.Client == nil || c.Login() == nil {
		return
	}
	// A command for one daemon may have reached a server that belongs to another cluster by now.
	isRoutine := !c.staysAtHost && !c.prefersHost && c.Login().NeedsManagers()
	if isRoutine || c.expectsManagers.Load() {
		c.LearnManagers(ctx, c.Login())
	}
}

// LearnManagers stores the cluster's managers with a login. After a failure, the login keeps what it has.
func (c *CLI) LearnManagers(ctx context.Context, l *login.Login) {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	addrs, err := c.Cluster().ManagerAddresses(ctx)
	known := l.Managers()
	known.IsDenied = false
	switch {
	case errdefs.IsPermissionDenied(err):
		// A role that may not list nodes gets an empty list, so that not every command asks.
		known, err = login.Managers{IsDenied: true}, nil
	case err != nil:
	case strings.HasPrefix(l.Host, "ssh://"):
		known, err = c.withSSHManagers(ctx, l, addrs)
	case len(addrs) < 2 && known.Last == "":
		known.Addrs = nil // The only manager is the one at the login's address.
	default:
		known.Addrs = addrs
	}
	if err != nil {
		return
	}
	_ = l.StoreManagers(known) // The home directory of a CI job may be read-only.
}

// withSSHManagers returns what an SSH login knows after it has asked the cluster.
func (c *CLI) withSSHManagers(ctx context.Context, l *login.Login, addrs []string) (login.Managers, error) {
	info, err := client.GetDocker[struct{ Swarm swarm.Info }](ctx, c.Cluster(), "/info")
	if err != nil {
		return login.Managers{}, err
	}
	if info.Swarm.Cluster == nil {
		return login.Managers{}, errors.New("the manager is not ready")
	}
	known := l.Managers().OfCluster(info.Swarm.Cluster.ID)
	if !c.usesOtherManager.Load() {
		known.Last = ""
		known = known.WithDestinations(login.Destination{URL: l.Host, NodeID: info.Swarm.NodeID, Addr: info.Swarm.NodeAddr})
	}
	nodes, err := c.Client.NodeList(ctx, swarm.NodeListOptions{Filters: filters.NewArgs(filters.Arg("role", "manager"))})
	return known.WithManagers(nodes, addrs), err
}
