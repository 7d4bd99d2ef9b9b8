package volumes

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// IsPreviewData reports whether a volume belongs to a preview environment, whose data is in no backup. An external
// volume that a preview mounts does not.
func (u *Use) IsPreviewData() bool { return u.isPreviewData }

func belongsToPreview(v *store.View, u *Use) bool {
	owner := u.Labels[api.StackLabel]
	isOwned := api.IsPreviewVolume(owner, u.Name) || u.Type == api.DataProjectFiles && v.Stack(owner).IsPreview()
	return isOwned && !slices.ContainsFunc(u.Users, func(svc *api.Service) bool {
		return !v.Stack(svc.Spec.Labels[api.StackLabel]).IsPreview()
	})
}
