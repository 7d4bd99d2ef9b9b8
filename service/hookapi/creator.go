package hookapi

import (
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
)

// creatorOf returns the Control of a webhook's creator. It fails unless the creator may now both update what the webhook
// is for, and read all that an answer can show.
func creatorOf(c *control.Control, h *api.Hook) (*control.Control, error) {
	by, err := c.For(h.Requester)
	if err != nil {
		return nil, err
	}
	// May would add an entry to the audit log for a log-only role, each time that a waiting call checks its result.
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

// Acknowledge returns the answer to a call that does not wait for its result.
func Acknowledge(c *control.Control, h *api.Hook) api.HookResult {
	if _, err := creatorOf(c, h); err != nil {
		return api.HookResult{State: api.HookFailed, Error: err.Error()}
	}
	return api.HookResult{State: api.HookAccepted}
}
