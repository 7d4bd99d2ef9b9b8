package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/registryauth"
)

// askRegistry forwards a request for an image's digest to Docker Engine, if the caller is allowed to access
// the image's registry.
func (s *server) askRegistry(a *answer, r *request) error {
	image := imageInPath(r)
	var limit *api.OutboundLimit
	if r.own != nil {
		limit = r.own.RegistryLimit(s.node.Status().NodeID, "", api.ImageHost(image))
	}
	if limit == nil {
		return s.engine.pass(a, r)
	}
	// Reject invalid image references, because Docker Engine might resolve a path that contains ".." to a
	// different image.
	if api.ImageHost(image) == "" {
		return errdefs.ErrInvalidArgument.WithMessage("image " + image + ": invalid reference format")
	}
	if err := outbound.CheckImage(r.Context(), limit, image); err != nil {
		return errdefs.ErrPermissionDenied.WithMessage(err.Error())
	}
	if err := s.engine.pass(a, r); err != nil || !a.failed() {
		return err
	}
	reason := outbound.SafeReason(a.body.String())
	if registryauth.IsExpired(a.body.String()) {
		reason = registryauth.ExpiredLogin
	}
	a.header = http.Header{}
	a.body.Reset()
	return json.NewEncoder(&a.body).Encode(map[string]string{"message": "look up image " + image + ": " + reason})
}
