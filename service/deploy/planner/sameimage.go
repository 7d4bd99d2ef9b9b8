package planner

import (
	"context"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/compose"
)

// IsSameImage reports whether all nodes run the same image for two digests of a tag. The digest of a multi-platform image
// changes whenever any platform is rebuilt. The result is false if the cluster or the registry cannot tell.
func IsSameImage(ctx context.Context, cluster ImageComparer, current, next, auth string) bool {
	name, digest, isPinned := strings.Cut(next, "@")
	if !isPinned || !HasDigest(current) || !NamesImage(name, current) {
		return false
	}
	if NamesImage(next, current) {
		return true
	}
	answer, err := cluster.CompareImages(ctx, endpoint.CompareImagesParams{Image: current, Digest: digest, RegistryAuth: auth})
	return err == nil && answer.Same
}

// isSameImage is IsSameImage, but gives all services of a plan the same answer.
func (p *planner) isSameImage(ctx context.Context, current, next, auth string) bool {
	pair := current + " " + next
	if _, isKnown := p.images.Same[pair]; !isKnown {
		p.images.Same[pair] = IsSameImage(ctx, p.cluster, current, next, auth)
	}
	return p.images.Same[pair]
}

// isOnlyNewIndex reports whether the tag of a service has a new digest that would replace its tasks for nothing.
func (p *planner) isOnlyNewIndex(ctx context.Context, spec swarm.ServiceSpec, current, next, auth string) bool {
	return current != next && !HasDigest(spec.Labels[compose.LabelImage]) && p.isSameImage(ctx, current, next, auth)
}
