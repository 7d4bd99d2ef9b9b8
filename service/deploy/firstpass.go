package deploy

import (
	"cmp"
	"context"
	"sync"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// buildImages builds the stack's images. A new image for a deployed service is followed by a restore point, so the nodes
// begin to read the stack's data meanwhile.
func (d *deployment) buildImages(ctx context.Context) error {
	var specs []swarm.ServiceSpec
	hasData := false
	for _, s := range d.stack.Services {
		specs = append(specs, s.Spec)
		hasData = hasData || api.WritesMounts(&s.Spec)
	}
	policy := cmp.Or(d.RestorePoints, planner.PointPolicy(specs, d.stack.Semantics == compose.ComposeSemantics))
	builder := d.askingBuilder()
	if policy == api.PointsNever || !hasData && !d.stack.IsPartial || d.asPreview != nil {
		return builder.build(ctx)
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	untilBuilt, cancel := context.WithCancel(ctx)
	defer cancel()
	builder.beforeRebuild = sync.OnceFunc(func() {
		asking.Go(func() {
			// After an error, the point only takes longer.
			_, _ = d.Cluster.MakeRestorePoint(untilBuilt, d.stack.Name, api.PointRequest{Policy: policy, Purpose: api.PointForBuild})
		})
	})
	return builder.build(ctx)
}
