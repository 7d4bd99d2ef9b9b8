package alert

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// quietFor is how long a problem must be absent before its alert is resolved. A problem that comes and
	// goes therefore causes only one alert.
	quietFor = 30 * time.Second
	// groupFor is the minimum time between two messages to an alert receiver. Changes during that time are
	// grouped into the next message.
	groupFor = 30 * time.Second
	// These limits bound the size of a stored alert receiver. maxOpen limits its open alerts, maxListed
	// limits the firing alerts and the resolved alerts that one message lists, and maxQueue limits its queued
	// messages.
	maxOpen, maxListed, maxQueue = 1000, 6, 20
)

type subject struct{ kind, name string }

func subjectOf(a api.Alert) subject { return subject{a.Kind, a.Name} }

// tracker records how long each alert condition has been present or absent. A new leader starts with an empty
// tracker, because the stored receivers record which alerts were already sent.
type tracker struct {
	began   time.Time
	present []condition
	since   map[subject]time.Time // when each current condition that may trigger an alert was first observed
	seen    map[subject]time.Time // when each condition was last observed
	// deployed has the recent successful deployments, if any receiver asks for them.
	deployed []api.Deployed
}

func newTracker(now time.Time) *tracker {
	return &tracker{began: now, since: map[subject]time.Time{}, seen: map[subject]time.Time{}}
}

// observe records the alert conditions that are present at the given time.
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

// queueChanges returns a copy of the receiver with a new queued message about the alerts that have changed since its
// last message. It returns nil if no message is due yet.
func (t *tracker) queueChanges(r *api.Receiver, now time.Time, id string) *api.Receiver {
	// A remaining wait that is longer than the minimum time between two alert messages (groupFor) means that
	// the clock was set back. Such a wait is ignored.
	if wait := r.QueuedAt.Add(groupFor).Sub(now); wait > 0 && wait <= groupFor {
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
		if !selects(r.ReceiverLimits, c.Kind, c.stacks...) {
			continue
		}
		s := subjectOf(c.Alert)
		i, known := told[s]
		if c.lingers || now.Sub(t.since[s]) < c.grace || !c.happened.IsZero() && c.happened.Before(r.CreatedAt) ||
			known && open[i].Occasion == c.Occasion || !known && len(open) >= maxOpen {
			continue
		}
		c.Since = t.since[s].UTC()
		firing = append(firing, c.Alert)
		c.Reason, c.Command = "", ""
		if known {
			open[i] = c.Alert
		} else {
			told[s], open = len(open), append(open, c.Alert)
		}
	}
	deployed, announced := unannounced(r, t.deployed)
	if len(firing)+len(resolved)+len(deployed) == 0 {
		return nil
	}
	history := recorded(r.History, firing, resolved, now.UTC())
	m := api.AlertMessage{ID: id, At: now.UTC()}
	m.Firing, m.MoreFiring = listed(firing)
	m.Resolved, m.MoreResolved = listed(resolved)
	m.Deployed, m.MoreDeployed = deployed[:min(len(deployed), maxListed)], max(0, len(deployed)-maxListed)
	next := api.Clone(r)
	next.History, next.Announced = history, announced
	next.Open, next.QueuedAt, next.Queue = open, m.At, append(slices.Clone(r.Queue), m)
	if len(next.Queue) > maxQueue { // Drop the second message, because the first message may be in the process of being sent.
		next.Queue[2].Lost += 1 + next.Queue[1].Lost
		next.Queue = slices.Delete(next.Queue, 1, 2)
	}
	return next
}

// listed returns the alerts that fit into one message, and the number of omitted alerts. Alerts about nodes
// come first, because node problems cause other alerts.
func listed(all []api.Alert) ([]api.Alert, int) {
	rank := func(a api.Alert) int { return -slices.Index([]string{kindDisk, kindFailover, kindNode}, a.Kind) }
	slices.SortStableFunc(all, func(a, b api.Alert) int { return rank(a) - rank(b) })
	n := min(len(all), maxListed)
	return all[:n], len(all) - n
}
