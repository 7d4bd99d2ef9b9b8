package doctor

import (
	"fmt"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// receivers warns about alert receivers that do not accept messages, because such a failure would otherwise
// go unnoticed.
func (f *findings) receivers(all []api.ReceiverSummary) {
	for _, r := range all {
		remedy := `fix the cause, then test the receiver with "shoal notify test ` + r.Name + `"`
		switch {
		case r.Type == api.ReceiverHeartbeat && r.Problem == "":
			f.ok(CheckAlerts, r.Name, fmt.Sprintf("the monitor gets a heartbeat every %s", r.Every))
		case r.Type == api.ReceiverHeartbeat:
			f.warn(CheckAlerts, r.Name, "the monitor does not accept heartbeats: "+r.Problem, remedy)
		case r.Problem == "":
			f.ok(CheckAlerts, r.Name, "the alert receiver has accepted all messages")
		case r.Partial:
			f.warn(CheckAlerts, r.Name, "only some recipients get messages: "+r.Problem,
				`fix the mailbox and run "shoal notify test `+r.Name+`", or remove the receiver and add it again without that email address`)
		default:
			f.warn(CheckAlerts, r.Name, fmt.Sprintf("the alert receiver accepts no messages, and %d messages are queued: %s", r.Waiting, r.Problem), remedy)
		}
	}
}
