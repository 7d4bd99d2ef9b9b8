package router

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
)

// healthPath answers the health checks of load balancers in front of the nodes. It depends neither on the daemon nor on
// the managers, because the proxy serves without them.
type healthPath struct {
	outOfService atomic.Bool
	lastSuccess  atomic.Pointer[time.Time]
}

// ServeHTTP implements http.Handler.
func (h *healthPath) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	connlimit.IgnoreBody(w, r)
	w.Header().Set("Cache-Control", "no-store")
	if h.outOfService.Load() {
		http.Error(w, "503: this node is drained, is about to reboot, or has no certificates.", http.StatusServiceUnavailable)
		return
	}
	h.lastSuccess.Store(new(time.Now()))
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, "ok\n") // The load balancer may have read only the status.
}

// isInRotation reports whether a load balancer may still consider this node healthy.
func (h *healthPath) isInRotation(now time.Time) bool {
	last := h.lastSuccess.Load()
	return last != nil && now.Sub(*last) < api.HealthCheckGrace
}

// Status returns the state of the proxy process.
func (r *Router) Status(ctx context.Context) (status api.ProxyStatus, err error) {
	r.mu.Lock()
	control := r.control
	r.mu.Unlock()
	if control == nil {
		return status, nil
	}
	if err := control.call(ctx, "status", nil, &status); err != nil {
		return status, fmt.Errorf("read the status of the reverse proxy: %w", err)
	}
	return status, nil
}
