package doctor

import (
	"fmt"
	"time"
)

// AuditDelivery is the status of forwarding the audit log to an external receiver.
type AuditDelivery struct {
	To      string
	Problem string // why delivery to the receiver fails; "" if it works
	Since   time.Time
	Waiting uint64 // number of entries that have not been delivered yet
}

func (f *findings) audit(d *AuditDelivery, now time.Time) {
	switch {
	case d == nil:
	case d.Problem != "":
		f.warn(
			CheckAudit,
			d.To,
			fmt.Sprintf(
				"has received nothing for %s, and %d audit log entries are waiting to be sent: %s",
				formatDuration(now.Sub(d.Since)),
				d.Waiting,
				oneLine(d.Problem),
			),
			`check that the leader can reach the audit log receiver, or set another receiver with "shoal swarm update --audit-to". Entries stay queued as long as the audit log has room for them`,
		)
	default:
		f.ok(CheckAudit, d.To, "receives the audit log")
	}
}
