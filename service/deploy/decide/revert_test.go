package decide

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// The cluster stores pause for an update_config without a failure action, and an automatic image update sees only that.
func TestRevertPolicy(t *testing.T) {
	for name, c := range map[string]struct {
		stored string
		policy RevertPolicy
		want   bool
	}{
		"no action":                    {"pause", RevertPolicy{NoFailureAction: []string{"shop_web"}}, true},
		"pause":                        {"pause", RevertPolicy{NoFailureAction: []string{"shop_api"}}, false},
		"continue, set by hand":        {"continue", RevertPolicy{NoFailureAction: []string{"shop_web"}}, false},
		"rollback":                     {"rollback", RevertPolicy{}, true},
		"the spec of the file":         {"", RevertPolicy{}, true},
		"pause, --rollback-on-failure": {"pause", RevertPolicy{IsForced: true}, true},
	} {
		spec := &swarm.ServiceSpec{Name: "shop_web", UpdateConfig: &swarm.UpdateConfig{FailureAction: c.stored}}
		if got := c.policy.Reverts(spec); got != c.want {
			t.Errorf("%s: the update is reverted: %v, want %v", name, got, c.want)
		}
	}
}
