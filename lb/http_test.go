package lb

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestHTTPRecovery checks that the reverse proxy expects replacements for tasks on muted nodes even before
// the managers have decided to replace them.
func TestHTTPRecovery(t *testing.T) {
	both := map[string]bool{"n1": true, "n2": true}
	for _, c := range []struct {
		sent, want api.Recovery
		muted      map[string]bool
	}{
		{api.RecoveryNone, api.RecoveryNone, map[string]bool{"n2": true}},
		{api.RecoveryNone, api.RecoveryNodeSilent, both},
		{api.RecoveryStarting, api.RecoveryStarting, both},
	} {
		state := small()
		state.Endpoints["front"].HTTP = map[string]string{api.HTTPLabel: "front.test"}
		state.Endpoints["front"].Recovery = c.sent
		if got := Compile(state, c.muted).HTTP[0].Recovery; got != c.want {
			t.Errorf("the managers send %q, and %v are muted: got %q, want %q", c.sent, c.muted, got, c.want)
		}
	}
}
