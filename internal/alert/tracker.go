package alert

import (
	"slices"
	"time"

	"shoal/internal/api"
)

const (
	// quietFor is how long a condition has to be gone until its alert is over: one that comes and goes is one alert.
	quietFor = 30 * time.Second
	// groupFor is the shortest time between two messages to a receiver. What happens meanwhile shares the next.
	groupFor = 30 * time.Second
	// These bound a receiver, which is stored: its open alerts, those that a message lists as firing and as
	// resolved, and the messages that wait.
	maxOpen, maxListed, maxQueue = 1000, 6, 20
)

type subject struct{ kind, name string }

func subjectOf(a api.Alert) subject { return subject{a.Kind, a.Name} }

// tracker remembers for how long conditions have been there, or gone. A new leader starts anew: the
// receivers know what they were told.
type tracker struct {
	began   time.Time
	present []condition
	since   map[subject]time.Time // of present conditions that may begin an alert
	seen    map[subject]time.Time // when each was last present
}

func newTracker(now time.Time) *tracker {
	return &tracker{began: now, since: map[subject]time.Time{}, seen: map[subject]time.Time{}}
}

// observe takes the conditions of one moment.
func (t *tracker) observe(all []condition, now time.Time) {
	since := map[subject]time.Time{}
	for _, c := range all {
		s := subjectOf(c.Alert)
		t.seen[s] = now
		if first, known := t.since[s]; known && !c.lingers {
			since[s] = first
		} else if !c.lingers {
			since[s] = now
		}
	}
	for s, at := range t.seen {
		if now.Sub(at) >= quietFor {
			delete(t.seen, s)
		}
	}
	t.present, t.since = all, since
}

// tell returns a receiver with a message about what has changed since its last one; nil if there is none yet.
func (t *tracker) tell(r *api.Receiver, now time.Time, id string) *api.Receiver {
	if wait := r.QueuedAt.Add(groupFor).Sub(now); wait > 0 && wait <= groupFor { // else the clock was set back
		return nil
	}
	var open, firing, resolved []api.Alert
	told := map[subject]int{}
	for _, a := range r.Open {
		if _, present := t.seen[subjectOf(a)]; !present && now.Sub(t.began) >= quietFor {
			resolved = append(resolved, a)
		} else {
			told[subjectOf(a)], open = len(open), append(open, a)
		}
	}
	for _, c := range t.present {
		s := subjectOf(c.Alert)
		i, known := told[s]
		if c.lingers || now.Sub(t.since[s]) < c.grace || !c.happened.IsZero() && c.happened.Before(r.CreatedAt) ||
			known && open[i].Occasion == c.Occasion || !known && len(open) >= maxOpen {
			continue
		}
		c.Since = t.since[s].UTC()
		firing = append(firing, c.Alert)
		if c.Reason, c.Command = "", ""; known {
			open[i] = c.Alert
		} else {
			told[s], open = len(open), append(open, c.Alert)
		}
	}
	if len(firing)+len(resolved) == 0 {
		return nil
	}
	m := api.AlertMessage{ID: id, At: now.UTC()}
	m.Firing, m.MoreFiring = listed(firing)
	m.Resolved, m.MoreResolved = listed(resolved)
	next := api.Clone(r)
	next.Open, next.QueuedAt, next.Queue = open, m.At, append(slices.Clone(r.Queue), m)
	if len(next.Queue) > maxQueue { // not the first, which may be on its way
		next.Queue[2].Lost += 1 + next.Queue[1].Lost
		next.Queue = slices.Delete(next.Queue, 1, 2)
	}
	return next
}

// listed returns the alerts that a message has room for, and the number of the others. Nodes come first:
// they are the cause of others.
func listed(all []api.Alert) ([]api.Alert, int) {
	rank := func(a api.Alert) int { return -slices.Index([]string{kindDisk, kindFailover, kindNode}, a.Kind) }
	slices.SortStableFunc(all, func(a, b api.Alert) int { return rank(a) - rank(b) })
	n := min(len(all), maxListed)
	return all[:n], len(all) - n
}
