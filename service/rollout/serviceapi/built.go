package serviceapi

import (
	"fmt"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// checkBuiltImages returns an error if a service would run a different image than the one that its deployment
// built or chose to reuse. The deployment sends only an image name, and in the meantime another user may have
// built under that name or changed the service.
func checkBuiltImages(v *store.View, s, old *api.Service) error {
	if old != nil && old.Revision == s.Revision && old.Spec.Labels[api.BuildInputsLabel] == s.Spec.Labels[api.BuildInputsLabel] {
		return nil
	}
	record, image := api.BuildRecordOf(s.Spec.Labels), specs.ImageOf(&s.Spec)
	r, ok := v.Revisions.Get(s.Revision)
	if !ok || len(record.Receipts) == 0 || !api.IsBuilt(image) || !strings.HasSuffix(image, ":"+record.Tag) {
		return nil
	}
	if id := record.Unlisted(r.Images.IDs); id != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"image %s has the ID %s on a node, which is not the image that was built for service %s: deploy again to rebuild it", image, id, s.Spec.Name))
	}
	return nil
}
