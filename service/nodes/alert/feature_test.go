package alert

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

type fakeFileSystems struct {
	control.DiskReader
	world *world
}

func (f fakeFileSystems) FileSystems(ctx context.Context) map[string]api.FileSystem {
	return f.world.disks(ctx)
}

// The daemon creates its handlers without the components of a manager.
func TestAlertHandlerNeedsOnlyControl(t *testing.T) {
	handlers := Feature(nil).Endpoints
	handler := handlers[slices.IndexFunc(handlers, func(h feature.Handler) bool { return h.Spec == endpoint.Alerts.Spec })]
	inWorld(t, func(w *world) {
		w.set(func() { w.used = 95 })
		for want, disks := range []control.DiskReader{nil, fakeFileSystems{world: w}} {
			w.Disks = disks
			request := httptest.NewRequestWithContext(w.T.Context(), http.MethodGet, "/shoal/alerts", nil)
			got, err := handler.Serve(feature.Request{HTTP: request, Control: w.Control})
			if list, _ := got.(api.AlertList); err != nil || len(list.Firing) != want {
				w.T.Errorf("got %+v, %v, want %d alerts", got, err, want)
			}
		}
	})
}
