package usage

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLongHistory(t *testing.T) {
	const end, steps = 30 * time.Hour, int(api.LongHistorySpan / api.LongHistoryStep)
	h := NewHistory()
	for now := step; now <= end; now += step {
		if now > 7*time.Hour && now <= 7*time.Hour+20*time.Minute {
			continue // The machine is paused.
		}
		routes := []RouteCounts{{Service: "web", Requests: 3 * uint64(now.Seconds())}}
		h.add(now, []load{web("a", now.Seconds()/2, 10)}, routes, nil)
	}
	got, err := h.answer(end, api.UsageHistoryQuestion{Service: "web", Steps: steps, Step: api.LongHistoryStep})
	if err != nil || !slices.Equal(got.Gaps, []int{6, 7}) || len(h.summaries) > steps+2 {
		t.Fatalf("%d summaries with the gaps %v: %v", len(h.summaries), got.Gaps, err)
	}
	s := got.Services[0]
	for i := range steps {
		isRight := math.Abs(s.CPU[i]-0.5)+math.Abs(s.Memory[i]-10)+math.Abs(s.Requests[i]-3) < 0.001
		if !isRight && !slices.Contains(got.Gaps, i) {
			t.Errorf("step %d has CPU %v, memory %v and %v requests", i, s.CPU[i], s.Memory[i], s.Requests[i])
		}
	}
}
