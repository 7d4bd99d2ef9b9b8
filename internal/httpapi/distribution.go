package httpapi

import (
	"encoding/json"
	"net/http"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
	"shoal/internal/outbound"
)

// askRegistry has the engine answer a request for an image's digest, if the caller may reach the image's registry.
func (s *server) askRegistry(a *answer, r *request) error {
	image := imageInPath(r)
	var limit *api.OutboundLimit
	if r.own != nil {
		limit = r.own.RegistryLimit(s.node.Status().NodeID, "", api.ImageHost(image))
	}
	if limit == nil {
		return s.engine.pass(a, r)
	}
	// The engine might read a path that is no reference, such as one with "..", as another image.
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
	a.header = http.Header{}
	a.body.Reset()
	return json.NewEncoder(&a.body).Encode(map[string]string{"message": "look up image " + image + ": " + reason})
}
