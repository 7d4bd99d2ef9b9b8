package facts

import (
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
)

func TestRegistryOnLoopbackIsGuarded(t *testing.T) {
	var requests atomic.Int32
	s := newShelf(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			next.ServeHTTP(w, r)
		})
	})
	ctx := outbound.WithLimit(t.Context(), &api.OutboundLimit{})
	repository, _ := api.SplitImage(s.image)
	failures := map[string]error{}
	_, failures["Digest"] = New().Digest(ctx, s.image, nil)
	_, failures["Current"] = New().Current(ctx, s.image, nil)
	_, failures["Tags"] = New().Tags(ctx, repository, nil)
	_, failures["Signatures"] = New().Signatures(ctx, s.image, s.digest, nil)
	_, failures["ImageProofs"] = New().ImageProofs(ctx, repository+"@"+s.digest, "linux/amd64", nil)
	_, failures["PlatformDigest"] = New().PlatformDigest(ctx, s.image, "linux/amd64", nil)
	for method, err := range failures {
		if !errors.Is(err, outbound.ErrRefused) {
			t.Errorf("%s: %v", method, err)
		}
	}
	if requests.Load() > 0 {
		t.Errorf("the registry got %d requests", requests.Load())
	}

	host := api.ImageHost(s.image)
	_, port := api.SplitRegistry(host)
	for _, limit := range []*api.OutboundLimit{{Ports: []uint16{port}}, {Registries: []string{host}}} {
		if digest, err := New().Digest(outbound.WithLimit(t.Context(), limit), s.image, nil); digest != s.digest {
			t.Errorf("with %+v: %q, %v", limit, digest, err)
		}
	}
}
