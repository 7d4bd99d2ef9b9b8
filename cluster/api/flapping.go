package api

import (
	"slices"
	"time"
)

// A node is flapping after FlapOutages outages within FlapWindow, and until it has had none for FlapWindow.
const (
	FlapOutages = 3
	FlapWindow  = 5 * time.Minute
)

// Outages is what the leader stores about the recent network outages of a node.
type Outages struct {
	// Ended has the times at which the last outages ended, oldest first.
	Ended    []time.Time `json:",omitempty"`
	Flapping bool        `json:",omitempty"`
}

// Add returns a copy of the node's outage history with one more network outage, which ended at the given time.
func (o Outages) Add(now time.Time) Outages {
	ended := slices.DeleteFunc(slices.Clone(o.Ended), func(at time.Time) bool { return !inFlapWindow(at, now) })
	flapping := o.Flapping && len(ended) > 0
	ended = append(ended, now.UTC())
	return Outages{
		Ended:    ended[max(0, len(ended)-FlapOutages):],
		Flapping: flapping || len(ended) >= FlapOutages,
	}
}

// Expired reports whether the record has outages and the most recent outage is older than FlapWindow.
func (o Outages) Expired(now time.Time) bool {
	return len(o.Ended) > 0 && !inFlapWindow(o.Ended[len(o.Ended)-1], now)
}

// inFlapWindow reports whether a time is within FlapWindow of now. It also applies the window to times in the
// future, which come from an earlier leader with a wrong clock.
func inFlapWindow(at, now time.Time) bool { return now.Sub(at).Abs() < FlapWindow }
