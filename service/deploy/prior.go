package deploy

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Prior is what the cluster knows about earlier deployments of a stack. It decides which warnings are shown, and refuses early
// what a protected stack does not accept.
type Prior struct {
	// Known has the warnings to omit.
	Known KnownWarnings
	// git is nil unless the stack is deployed from git.
	git         *api.GitStack
	isProtected bool
}

// ReadPrior reads the Prior of a stack in one round trip. Only OnlyNewWarnings and NoGitWarning of the options apply.
func (d Deployer) ReadPrior(ctx context.Context, stack string, options Options) *Prior {
	prior := new(Prior)
	var reading sync.WaitGroup
	if options.OnlyNewWarnings {
		reading.Go(func() { prior.Known = d.knownWarnings(ctx, stack) })
	}
	if !options.NoGitWarning {
		reading.Go(func() {
			if g, err := d.Cluster.GitStack(ctx, stack); err == nil {
				prior.git = &g.GitStack
			}
		})
	}
	reading.Go(func() {
		protected, _ := d.Cluster.ProtectedStacks(ctx) // After an error, the leader still refuses the deployment.
		prior.isProtected = slices.Contains(protected, stack)
	})
	reading.Wait()
	return prior
}

// usePrior omits the known warnings from now on. If the stack is deployed from git, it first warns that the next commit will
// overwrite a manual deployment or rollback.
func (d *deployment) usePrior(ctx context.Context) {
	if d.Prior == nil {
		d.Prior = d.ReadPrior(ctx, d.stack.Name, d.Options)
	}
	if g := d.Prior.git; g != nil {
		d.warn(fmt.Sprintf("stack %s is deployed automatically from %s, so the next commit will overwrite this change: "+
			"run \"shoal stack unfollow %[1]s\" to stop deploying from git", g.Stack, Followed(&g.GitSpec)))
	}
	d.known = d.Prior.Known
}
