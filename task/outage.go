package task

import "time"

// shutdownSlack is how long before this node loses its connection to the engine a container's exit is still
// attributed to the engine shutting down. An engine first closes its connections and then stops its
// containers, but this node may notice the closed connection late.
const shutdownSlack = time.Second

// outage is the most recent period in which this daemon process saw the engine unavailable.
type outage struct {
	from, to time.Time // to is zero until the engine is back
}

// began records that the engine closed the connection.
func (o *outage) began(now time.Time) { o.from, o.to = now, time.Time{} }

// ended records that the engine is back.
func (o *outage) ended(now time.Time) { o.to = now }

// covers reports whether a container that exited at the given time was stopped together with its engine. Such
// a container exited because of a stop signal, so even exit code 0 does not mean that it finished its work.
func (o *outage) covers(end time.Time) bool {
	return !o.from.IsZero() && end.After(o.from.Add(-shutdownSlack)) && (o.to.IsZero() || end.Before(o.to))
}
