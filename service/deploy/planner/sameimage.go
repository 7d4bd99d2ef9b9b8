package planner

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

// IsSameImage reports whether all nodes run the same image for two digests of a tag. The digest of a multi-platform image
// changes whenever any platform is rebuilt. compare is called only if the references do not tell.
func IsSameImage(current, next string, compare func() bool) bool {
	name, _, isPinned := strings.Cut(next, "@")
	return isPinned && HasDigest(current) && NamesImage(name, current) && (NamesImage(next, current) || compare())
}

// isSameImage is IsSameImage, but gives all services of a plan the same answer.
func (p *planner) isSameImage(current, next, auth string) bool {
	pair := current + " " + next
	if _, isKnown := p.images.Same[pair]; !isKnown {
		p.images.Same[pair] = IsSameImage(current, next, func() bool { return p.checks.IsSameImage(current, next, auth) })
	}
	return p.images.Same[pair]
}

// isOnlyNewIndex reports whether the tag of a service has a new digest that would replace its tasks for nothing.
func (p *planner) isOnlyNewIndex(spec swarm.ServiceSpec, current, next, auth string) bool {
	return current != next && !HasDigest(spec.Labels[compose.LabelImage]) && p.isSameImage(current, next, auth)
}
