package shrink

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestCompactionsDoNotDisplaceALoss(t *testing.T) {
	kib := func(before, after int64) Event {
		return Event{api.DataSize{Files: 1, Bytes: before << 10}, api.DataSize{Files: 1, Bytes: after << 10}}
	}
	for name, c := range map[string]struct{ earlier, loss, later Event }{
		"a log is larger than the lost data": {kib(64000, 5000), kib(20000, 20), kib(65000, 15)},
		"a queue is often empty":             {kib(500, 0), kib(900, 0), kib(600, 0)},
	} {
		var kept []Event
		for _, e := range slices.Concat(slices.Repeat([]Event{c.earlier}, 9), []Event{c.loss}, slices.Repeat([]Event{c.later}, 9)) {
			all := append(kept, e)
			kept = nil
			for i := range all {
				if Select(all).Keeps(i) {
					kept = append(kept, all[i])
				}
			}
		}
		if len(kept) > 3 || !slices.Contains(kept, c.loss) || kept[len(kept)-1] != c.later {
			t.Errorf("%s: kept %v", name, kept)
		}
	}
}
