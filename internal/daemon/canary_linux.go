package daemon

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/router"
)

// canaryMetrics returns a function that counts the HTTP requests that this node routed to a service's canary.
func canaryMetrics(r ReverseProxy) func(context.Context, api.CanaryQuestion) (api.CanaryMetrics, error) {
	return func(ctx context.Context, q api.CanaryQuestion) (f api.CanaryMetrics, err error) {
		all, err := r.Stats(ctx)
		for _, s := range all {
			if s.Service != q.Service || s.New == nil {
				continue
			}
			for status, n := range s.New.Requests {
				f.Requests += n
				if status == 5 {
					f.Failed += n
				}
			}
			for i, n := range s.New.Durations {
				// The histogram buckets are coarse, so a request counts as slow only if its bucket's lower
				// bound reaches the latency limit.
				if q.Latency > 0 && i > 0 && router.DurationBounds[i-1] >= q.Latency {
					f.Slow += n
				}
			}
		}
		return f, err
	}
}
