package serviceapi

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// overviewSteps is the number of data points in the usage history when all services are requested. With 1,000
// services, the response stays below half a megabyte.
const overviewSteps = 30

// UsageHistory returns the resource usage of services over the last hour. For a single service, it returns
// all metrics. For all services, it returns only CPU and memory, at a lower resolution.
func UsageHistory(ctx context.Context, c *control.Control, serviceRef string) (api.UsageHistory, error) {
	return usageOver(ctx, c, serviceRef, api.HistorySpan, api.HistoryStep)
}

// usageOver is like UsageHistory for another time span. resolution is the time step for a single service.
func usageOver(ctx context.Context, c *control.Control, serviceRef string, span, resolution time.Duration) (api.UsageHistory, error) {
	v := c.Visible()
	q := api.UsageHistoryQuestion{Steps: overviewSteps, Step: span / overviewSteps}
	h := historyByService{}
	if serviceRef != "" {
		s, err := control.FindService(v, serviceRef)
		if err != nil {
			return api.UsageHistory{}, err
		}
		q = api.UsageHistoryQuestion{Service: s.ID, Steps: int(span / resolution), Step: resolution}
		h.add(s, q)
	} else {
		for s := range v.Services.All() {
			h.add(s, q)
		}
	}
	// Align the intervals to the same times in every response, so that peaks in a graph do not change shape
	// between requests.
	now := c.Now()
	end := now.Truncate(api.HistoryStep)
	q.Ended = now.Sub(end)
	out := api.UsageHistory{Start: end.Add(-span).UTC(), Step: q.Step, Services: []api.ServiceUsageHistory{}}

	joined := map[string]time.Time{}
	var ids []string
	// query all nodes, because a service may run on nodes that the caller is not allowed to see
	for n := range c.View().Nodes.All() {
		joined[n.ID] = n.CreatedAt
		ids = append(ids, n.ID)
	}
	var answers map[string]api.NodeUsageHistory
	if c.Usage != nil {
		answers = c.Usage.UsageHistory(ctx, q, ids)
	}
	ended := func(step int) time.Time { return out.Start.Add(time.Duration(step+1) * q.Step) }
	partly := make([]bool, q.Steps) // for each interval, whether the metrics of at least one node are missing
	for _, id := range ids {
		a, ok := answers[id]
		if !ok {
			out.Missing = append(out.Missing, control.NodeName(v, id))
			for step := range partly {
				a.Gaps = append(a.Gaps, step)
			}
		}
		for _, step := range a.Gaps {
			if step >= 0 && step < q.Steps && ended(step).After(joined[id]) {
				partly[step] = true
			}
		}
		for i := range a.Services {
			h.merge(&a.Services[i])
		}
	}
	slices.Sort(out.Missing)
	for _, s := range h {
		for step := range q.Steps {
			s.finish(step, !partly[step] && ended(step).After(s.created))
			if serviceRef == "" {
				s.CPU[step] = math.Round(s.CPU[step]*1000) / 1000 // rounding makes the response smaller
			}
		}
		if !s.routed {
			s.Requests, s.Errors, s.Latency = nil, nil, nil
		}
		out.Services = append(out.Services, s.ServiceUsageHistory)
	}
	slices.SortFunc(out.Services, func(a, b api.ServiceUsageHistory) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

// historyByService holds the usage history of the requested services, keyed by service ID.
type historyByService map[string]*serviceHistory

type serviceHistory struct {
	api.ServiceUsageHistory
	created time.Time
	routed  bool // whether the service has or had reverse proxy routes
}

// series returns all metric time series of a service. Nodes report the same set of series.
func series(s *api.ServiceUsageHistory) []*api.Series {
	return []*api.Series{&s.CPU, &s.Memory, &s.Tasks, &s.Connections, &s.Requests, &s.Errors, &s.Latency}
}

func (h historyByService) add(s *api.Service, q api.UsageHistoryQuestion) {
	to := &serviceHistory{created: s.CreatedAt, routed: len(api.HTTPLabels(s.Spec.Labels)) > 0}
	to.ID, to.Name = s.ID, s.Spec.Name
	for i, values := range series(&to.ServiceUsageHistory) {
		if i < 2 || q.Service != "" {
			*values = api.NewSeries(q.Steps)
		}
	}
	h[s.ID] = to
}

// merge adds one node's metrics to a service's totals. Latency is summed weighted by the number of requests,
// and finish later divides it to get the average.
func (h historyByService) merge(from *api.ServiceUsageHistory) {
	to := h[from.ID]
	if to == nil {
		return // the service was removed, or the caller is not allowed to see it
	}
	for step := range min(len(from.Latency), len(from.Requests)) {
		from.Latency[step] *= from.Requests[step]
		to.routed = to.routed || from.Requests[step] > 0
	}
	sums := series(&to.ServiceUsageHistory)
	for i, values := range series(from) {
		for step := range min(len(*values), len(*sums[i])) {
			if x := (*values)[step]; !math.IsNaN(x) {
				sums[i].Add(step, x)
			}
		}
	}
}

// finish computes the final values of one interval in a service's usage history. If idle is true, a missing
// value means that no node ran a task of the service or served a request for it, so the value is set to 0.
// Otherwise, a missing value remains unknown.
func (s *serviceHistory) finish(step int, idle bool) {
	if s.Latency != nil {
		s.Latency[step] /= s.Requests[step]
	}
	for _, values := range series(&s.ServiceUsageHistory)[:6] {
		if idle && *values != nil && math.IsNaN((*values)[step]) {
			(*values)[step] = 0
		}
	}
}
