package session

import (
	"errors"
	"time"
)

// On slow links a leader without a majority steps down only seconds after the others have elected
// the next. A node that returned to it meanwhile would get an older state, and remove its new tasks.

// deposedFor is longer than that at round trips of up to 1.5 s. It ends because terms also go back
// if all managers are started from copies of their disks.
const deposedFor = 15 * time.Second

var errDeposed = errors.New("this manager does not know yet that another one leads")

// newestTerm is the raft term of the last leader that a node has followed.
type newestTerm struct {
	term  uint64
	since time.Time
}

// admits reports whether to follow the leader of a term, which is 0 if it names none.
func (n *newestTerm) admits(term uint64, now time.Time) bool {
	switch {
	case term == 0 || term == n.term:
	case term < n.term && now.Sub(n.since) < deposedFor:
		return false
	default:
		n.term, n.since = term, now
	}
	return true
}
