package httpapi

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestDistributionIsGuarded(t *testing.T) {
	var lookups atomic.Int32
	e := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/distribution/") {
			lookups.Add(1)
		}
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = io.WriteString(w, `{"message":"private answer"}`)
	})
	w := newWorld(t)
	w.handler = w.on(w.node, e.host)
	limited := w.token(api.TokenRequest{Name: "limited", Role: access.Deploy})
	privileged := w.token(api.TokenRequest{Name: "privileged", Role: access.Deploy, Allow: []string{api.PrivilegeHostNetwork}})
	for _, tt := range []struct {
		token, image string
		status       int
		want         string
		lookups      int32
	}{
		{limited, "127.0.0.1:5000/app:1", 403, "--allow host-network", 0},
		{limited, "192.0.2.1:5000/app:1", 500, "unexpected error", 1},
		{privileged, "127.0.0.1:5000/app:1", 500, "private answer", 1},
	} {
		lookups.Store(0)
		status, body := w.call(tt.token, "GET", "/distribution/"+tt.image+"/json", "")
		if status != tt.status || !strings.Contains(body, tt.want) || lookups.Load() != tt.lookups {
			t.Errorf("%s: %d %s after %d lookups, want %d %s after %d", tt.image, status, body, lookups.Load(), tt.status, tt.want, tt.lookups)
		}
		if tt.token == limited && strings.Contains(body, "private answer") {
			t.Errorf("%s: the error quotes the server: %s", tt.image, body)
		}
	}
}
