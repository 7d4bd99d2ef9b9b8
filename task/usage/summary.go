package usage

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// unsummarized returns the measurements that no summary covers yet.
func (h *History) unsummarized() []measurement {
	first := len(h.measured)
	for first > 0 && h.measured[first-1].to > h.summarizedTo {
		first--
	}
	return h.measured[first:]
}

// summarizeBefore adds a summary of the latest measurements if they fill a step of the long history, or if there is a
// gap before the next measurement, which begins at the given time.
func (h *History) summarizeBefore(next time.Duration) {
	recent := h.unsummarized()
	if len(recent) == 0 {
		return
	}
	from, to := recent[0].from, recent[len(recent)-1].to
	if to == next && to-from < api.LongHistoryStep {
		return
	}
	h.summaries = slices.DeleteFunc(h.summaries, func(m measurement) bool { return m.to < to-api.LongHistorySpan })
	h.summaries = append(h.summaries, summaryOf(recent))
	h.summarizedTo = to
}

// summaryOf returns the average of consecutive measurements.
func summaryOf(parts []measurement) measurement {
	summary := measurement{from: parts[0].from, to: parts[len(parts)-1].to}
	tasks, requests := map[string]*serviceUsageSums{}, map[string]*serviceRequestRates{}
	for _, m := range parts {
		share := float32(m.to-m.from) / float32(max(1, summary.to-summary.from))
		for _, u := range m.tasks {
			sum := tasks[u.service.Value()]
			if sum == nil {
				sum = &serviceUsageSums{service: u.service}
				tasks[u.service.Value()] = sum
			}
			sum.cpu += share * u.cpu
			sum.memory += share * u.memory
			sum.tasks += share * u.tasks
			sum.connections += share * u.connections
		}
		for _, r := range m.requests {
			sum := requests[r.service.Value()]
			if sum == nil {
				sum = &serviceRequestRates{service: r.service}
				requests[r.service.Value()] = sum
			}
			sum.requests += share * r.requests
			sum.errors += share * r.errors
			sum.latency += share * r.requests * r.latency
		}
	}
	for _, sum := range requests {
		if sum.requests > 0 {
			sum.latency /= sum.requests
		}
	}
	summary.tasks, summary.requests = values(tasks), values(requests)
	return summary
}
