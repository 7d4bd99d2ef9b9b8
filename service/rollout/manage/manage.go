// Package manage implements the operations on a single service or node that take more than one API request,
// such as scaling a service or promoting its canary. The CLI and the web console both use this package, so a
// button in the console does the same as the corresponding command.
//
// The package prints nothing. For whole stacks, see package deploy.
package manage

import (
	"context"

	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
)

// Client changes the services and nodes of one cluster. It acts with the permissions of the two API clients
// that it holds, one for Docker's API and one for shoal's own API.
type Client struct {
	Docker  *dockerclient.Client
	Cluster *client.Client
	// OnWarning receives problems that do not stop a change. It may be nil.
	OnWarning func(text string)
	// Confirm returns nil if the user accepts the questions of an update. If it is nil, such an update is refused.
	Confirm func(context.Context, []api.Question) error
}

func (c Client) warn(warnings ...string) {
	if c.OnWarning == nil {
		return
	}
	for _, text := range warnings {
		c.OnWarning(text)
	}
}
