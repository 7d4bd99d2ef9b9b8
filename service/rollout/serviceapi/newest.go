package serviceapi

import (
	"context"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Newest returns the image that a service's tag points to now, or "" if the service has that image. It changes nothing.
// rolledBack is true if the service was rolled back from that image, and the Refresher does not try it again.
func (r *Refresher) Newest(ctx context.Context, s *api.Service) (image string, rolledBack bool, err error) {
	host := api.ImageHost(s.Spec.TaskTemplate.ContainerSpec.Image)
	if r.byHost[host] == nil {
		r.byHost[host] = &follower{c: r.by, from: r.from}
	}
	image, err = r.byHost[host].newest(ctx, s, nil, time.Time{})
	isImage := func(other string) bool { return sameImage(other, image) }
	return image, image != "" && !r.retries(s, image) && slices.ContainsFunc(slices.Concat(skippedImages(s), s.RolledBackImages), isImage), err
}
