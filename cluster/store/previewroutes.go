package store

import (
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// RouteLabels returns the routing labels of a service as nodes get them. Every service of a private preview environment
// has api.PrivatePreviewLabel there, so nothing in its spec can make it public.
func (v *View) RouteLabels(s *api.Service) map[string]string {
	labels := api.HTTPLabels(s.Spec.Labels)
	if len(labels) == 0 {
		return labels
	}
	stack := s.Spec.Labels[api.StackLabel]
	if stable, isCanary := v.Services.One(ByName, s.Spec.Labels[api.CanaryOfLabel]); stack == "" && isCanary {
		stack = stable.Spec.Labels[api.StackLabel]
	}
	preview, isPreview := v.StackPreviews.One(ByName, stack)
	if !isPreview || !preview.IsPrivate() {
		return labels
	}
	if original, isFromGit := v.GitStacks.One(ByName, preview.Of); isFromGit && slices.Contains(original.PreviewAllow, api.PreviewPublic) {
		return labels
	}
	labels[api.PrivatePreviewLabel] = api.PasswordHash(preview.Password.Reveal())
	return labels
}
