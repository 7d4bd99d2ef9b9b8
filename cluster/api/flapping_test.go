package api

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestOutages(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	for name, tt := range map[string]struct {
		minutes  []int
		flapping bool
	}{
		"two":                              {[]int{0, 1}, false},
		"three":                            {[]int{0, 1, 4}, true},
		"three, far apart":                 {[]int{0, 3, 6}, false},
		"one more in the quiet time":       {[]int{0, 1, 2, 6}, true},
		"one more after it":                {[]int{0, 1, 2, 8}, false},
		"a leader's clock was a day ahead": {[]int{1440, 1441, 0}, false},
	} {
		var o Outages
		for _, m := range tt.minutes {
			o = o.Add(start.Add(time.Duration(m) * time.Minute))
		}
		if o.Flapping != tt.flapping || len(o.Ended) > FlapOutages {
			t.Errorf("%s: %+v", name, o)
		}
	}
}

func TestNodeWarnings(t *testing.T) {
	n := &Node{Status: swarm.NodeStatus{State: swarm.NodeStateReady, Message: "the engine does not answer", Addr: "192.0.2.1"}}
	status, reason := n.StatusWithWarnings()
	if got := append(reason.Warnings, NodeStatusReason(status, nil).Warnings...); got != nil {
		t.Errorf("without warnings: %v", got)
	}
	n.Outages.Flapping, n.Duplicate.Addr = true, "192.0.2.2"
	status, reason = n.StatusWithWarnings()
	if legacy := NodeStatusReason(status, nil); !slices.Equal(legacy.Warnings, reason.Warnings) {
		t.Errorf("the message has the warnings %q, the reason %q", legacy.Warnings, reason.Warnings)
	}
	if got := reason.Warnings; !slices.Equal(got, []string{WarningFlapping, WarningCloned}) || status.State != swarm.NodeStateReady {
		t.Errorf("%v in %+v", got, status)
	}
}

func TestParseDownAfter(t *testing.T) {
	for value, valid := range map[string]bool{"": true, "1s": true, "1h": true, "15": false, "-5s": false, "500ms": false, "61m": false, "soon": false} {
		if _, err := ParseDownAfter(value); (err == nil) != valid {
			t.Errorf("%q: %v", value, err)
		}
	}
}
