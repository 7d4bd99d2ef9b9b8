package doctor

import (
	"fmt"

	"shoal/internal/api"
)

// receivers warns of those that accept no alerts: nobody else would notice.
func (f *findings) receivers(all []api.ReceiverSummary) {
	for _, r := range all {
		remedy := `remove the cause, and try with "shoal notify test ` + r.Name + `"`
		switch {
		case r.Type == api.ReceiverHeartbeat && r.Problem == "":
			f.ok(CheckAlerts, r.Name, fmt.Sprintf("gets a heartbeat every %s", r.Every))
		case r.Type == api.ReceiverHeartbeat:
			f.warn(CheckAlerts, r.Name, "does not accept heartbeats: "+r.Problem, remedy)
		case r.Problem == "":
			f.ok(CheckAlerts, r.Name, "has accepted all messages")
		case r.Partial:
			f.warn(CheckAlerts, r.Name, "only some recipients get messages: "+r.Problem,
				`fix the mailbox and run "shoal notify test `+r.Name+`", or remove the receiver and add it without that address`)
		default:
			f.warn(CheckAlerts, r.Name, fmt.Sprintf("accepts no messages, and %d wait: %s", r.Waiting, r.Problem), remedy)
		}
	}
}
