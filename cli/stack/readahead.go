package stack

import (
	"context"
	"sync"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// readAhead has what "shoal up" needs to know about a stack as soon as its files are loaded. The requests need only the
// stack's name, so they travel together with the request for its variables. Each function sends its request once.
type readAhead struct {
	origin func() (api.Origin, error)
	prior  func() *deploy.Prior
}

func newReadAhead(ctx context.Context, cli *command.CLI, stack string, isDryRun bool) *readAhead {
	options := deploy.Options{OnlyNewWarnings: !isDryRun, NoGitWarning: isDryRun}
	return &readAhead{
		origin: sync.OnceValues(func() (api.Origin, error) { return cli.Cluster().StackOrigin(ctx, stack) }),
		prior:  sync.OnceValue(func() *deploy.Prior { return deploy.Deployer{Cluster: cli.Cluster()}.ReadPrior(ctx, stack, options) }),
	}
}

// start sends the requests, and returns a function that waits for the responses.
func (r *readAhead) start() (wait func()) {
	var reading sync.WaitGroup
	reading.Go(func() { _, _ = r.origin() }) // The next call returns the same error.
	reading.Go(func() { r.prior() })
	return reading.Wait
}
