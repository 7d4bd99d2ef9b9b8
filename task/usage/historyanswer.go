package usage

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// maxSteps limits the number of time steps in a usage history query.
const maxSteps = 1000

// Answer returns the resource usage for each time step of a usage history query.
func (h *History) Answer(q api.UsageHistoryQuestion) (api.NodeUsageHistory, error) {
	return h.answer(time.Since(h.start), q)
}

// answer distributes the measurements over the requested time steps, whose boundaries differ from those of
// the measurements. Each measurement is weighted by how long it overlaps a step, so no peak is lost or
// counted twice.
func (h *History) answer(now time.Duration, q api.UsageHistoryQuestion) (out api.NodeUsageHistory, err error) {
	if q.Steps < 1 || q.Steps > maxSteps || q.Step < time.Second || q.Step > api.HistorySpan || q.Ended < 0 || q.Ended > api.HistorySpan {
		return out, errors.New("invalid usage history request: it needs 1 to 1000 steps of between a second and an hour, and the " +
			"last step must end within the past hour")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	begin := now - q.Ended - time.Duration(q.Steps)*q.Step
	sums, covered := totals{}, make([]float64, q.Steps)
	measured := h.measured
	if q.Step >= api.LongHistoryStep {
		measured = slices.Concat(h.summaries, h.unsummarized())
	}
	for i, m := range measured {
		if i == len(measured)-1 { // The latest measurement is extended until the next measurement, which has not been taken yet.
			m.to = max(m.to, min(now, m.to+2*api.HistoryStep))
		}
		for step := max(0, int((m.from-begin)/q.Step)); step < q.Steps; step++ {
			from := begin + time.Duration(step)*q.Step
			if from >= m.to {
				break
			}
			if shared := (min(m.to, from+q.Step) - max(m.from, from)).Seconds(); shared > 0 {
				covered[step] += shared
				sums.add(&m, step, shared, q)
			}
		}
	}
	for step, seconds := range covered {
		// A step that is only briefly covered by measurements would look like a spike or a dip, so it is
		// reported as a gap.
		if seconds < min(q.Step, api.HistoryStep).Seconds()/2 {
			out.Gaps = append(out.Gaps, step)
			seconds = math.NaN()
		}
		for _, s := range sums {
			average(s, step, seconds)
		}
	}
	out.Services = values(sums)
	return out, nil
}

// totals holds metrics by service ID. Each value is multiplied by the number of seconds for which it applied.
type totals map[string]*api.ServiceUsageHistory

func (t totals) of(service string, q api.UsageHistoryQuestion) *api.ServiceUsageHistory {
	s := t[service]
	if s == nil {
		s = &api.ServiceUsageHistory{ID: service, CPU: api.NewSeries(q.Steps), Memory: api.NewSeries(q.Steps)}
		if q.Service != "" {
			for _, series := range []*api.Series{&s.Tasks, &s.Connections, &s.Requests, &s.Errors, &s.Latency} {
				*series = api.NewSeries(q.Steps)
			}
		}
		t[service] = s
	}
	return s
}

func (t totals) add(m *measurement, step int, seconds float64, q api.UsageHistoryQuestion) {
	for _, u := range m.tasks {
		id := u.service.Value()
		if q.Service != "" && q.Service != id {
			continue
		}
		s := t.of(id, q)
		s.CPU.Add(step, float64(u.cpu)*seconds)
		s.Memory.Add(step, float64(u.memory)*seconds)
		if q.Service != "" {
			s.Tasks.Add(step, float64(u.tasks)*seconds)
			s.Connections.Add(step, float64(u.connections)*seconds)
		}
	}
	if q.Service == "" {
		return
	}
	for _, r := range m.requests {
		if id := r.service.Value(); id == q.Service {
			s := t.of(id, q)
			s.Requests.Add(step, float64(r.requests)*seconds)
			s.Errors.Add(step, float64(r.errors)*seconds)
			s.Latency.Add(step, float64(r.latency)*float64(r.requests)*seconds)
		}
	}
}

// average turns the totals of a time step into averages by dividing them by seconds. seconds is NaN if the
// step has no data.
func average(s *api.ServiceUsageHistory, step int, seconds float64) {
	if s.Latency != nil {
		s.Latency[step] /= s.Requests[step] // Both values are still totals, so this gives the average latency per request.
	}
	for _, series := range []api.Series{s.CPU, s.Memory, s.Tasks, s.Connections, s.Requests, s.Errors} {
		if series != nil {
			series[step] /= seconds
		}
	}
	for _, series := range []api.Series{s.Tasks, s.Connections} { // Counts of tasks and connections are whole numbers.
		if series != nil {
			series[step] = math.Round(series[step])
		}
	}
}
