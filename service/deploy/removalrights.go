package deploy

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
)

// CheckRemoval fails if the caller may not remove all objects of a stack. Remove and TakeDown check this themselves.
func (d Deployer) CheckRemoval(ctx context.Context, stack string) error {
	run, err := d.newDeployment(&compose.Stack{Name: stack}, Options{})
	if err != nil {
		return err
	}
	return run.checkRemoval(ctx)
}

// checkRemoval keeps a removal from ending halfway. If a request fails, the steps of the removal report the cause.
func (d *deployment) checkRemoval(ctx context.Context) error {
	if rights, err := d.cluster.CallerRights(ctx); err != nil || rights.All {
		return nil
	}
	objects, _ := d.stackObjects(ctx)
	isChecked := map[api.Kind]bool{}
	for _, o := range objects {
		if isChecked[o.Kind] {
			continue
		}
		isChecked[o.Kind] = true
		may, err := d.cluster.CanI(ctx, endpoint.CanIParams{Verb: string(access.Remove), Kind: string(o.Kind), Stack: d.stack.Name})
		if err == nil && !may.Allowed && !may.IsOnlyLogged {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("nothing was removed from stack %s: %s", d.stack.Name, may.Why))
		}
	}
	return nil
}
