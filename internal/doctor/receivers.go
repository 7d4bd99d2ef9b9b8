package doctor

import (
	"fmt"

	"shoal/internal/api"
)

// receivers warns of those that accept no alerts: nobody else would notice.
func (f *findings) receivers(all []api.ReceiverSummary) {
	for _, r := range all {
		if r.Problem == "" {
			f.ok(CheckAlerts, r.Name, "has accepted all messages")
			continue
		}
		f.warn(CheckAlerts, r.Name, fmt.Sprintf("accepts no messages, and %d wait: %s", r.Waiting, r.Problem), `remove the cause, and try with "shoal notify test `+r.Name+`"`)
	}
}
