package hookapi

import (
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
)

// creatorOf returns a Control that acts as the webhook's creator. It fails unless the creator is currently
// allowed both to update the webhook's service or stack and to read everything that the webhook's response
// can reveal.
func creatorOf(c *control.Control, h *api.Hook) (*control.Control, error) {
	by, err := c.For(h.Requester)
	if err != nil {
		return nil, err
	}
	// Skip the permission checks for a role that only logs denied requests and still allows them. Each check
	// would add an audit log entry whenever a waiting webhook call polls for its result.
	if g := by.Grant(); g != nil && g.LogOnly {
		return by, nil
	}
	for _, verb := range []access.Verb{access.Update, access.Read} {
		if err := by.May(verb, access.Services, h.Service, h.Stack); err != nil {
			return nil, err
		}
	}
	return by, nil
}

// Acknowledge returns the response to a webhook call that does not wait for its result.
func Acknowledge(c *control.Control, h *api.Hook) api.HookResult {
	if _, err := creatorOf(c, h); err != nil {
		return api.HookResult{State: api.HookFailed, Error: err.Error()}
	}
	return api.HookResult{State: api.HookAccepted}
}
