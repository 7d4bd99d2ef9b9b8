package httpapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// TestErrorResponse checks that the additional fields are strings, because some clients decode the body into a map of
// strings, and that they survive a sub-request.
func TestErrorResponse(t *testing.T) {
	for err, want := range map[error]string{
		errdefs.ErrNotFound.WithMessage("no code"):                     `{"message":"no code"}`,
		fmt.Errorf("look: %w", control.NotFound(api.KindVolume, "db")): `{"message":"look: volume db not found","Code":"NotFound","Kind":"volume","Name":"db"}`,
	} {
		part := &answer{header: http.Header{}}
		writeError(part, err)
		w := httptest.NewRecorder()
		writeError(w, part.read(nil))
		if got := strings.TrimSpace(w.Body.String()); got != want || w.Code != http.StatusNotFound {
			t.Errorf("got %d %s, want 404 %s", w.Code, got, want)
		}
	}
}
