package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// readPause is the least time between two reads, so that a cluster which changes all the time is not overloaded.
	readPause = 100 * time.Millisecond
	// lateBy is how late the leader's response may be before the connection counts as lost.
	lateBy = 5 * time.Second
)

// Changes tells a program that waits for something when to read the cluster state again:
//
//	changes := c.Changes()
//	for !isDone() && changes.Wait(ctx) {
//	}
//
// It is not safe for concurrent use.
type Changes struct {
	client *Client
	// after is the index that the state had before the caller's last read, or "" if that is unknown.
	after  string
	readAt time.Time
	// isRefused is set if the leader does not report changes, as an older one does not.
	isRefused bool
	// hasFailed is set if the last read has failed. failingSince is when the first read of that outage began.
	hasFailed    bool
	failingSince time.Time
}

// Changes returns a Changes for a caller who is about to read the state.
func (c *Client) Changes() *Changes { return &Changes{client: c, readAt: time.Now()} }

// Wait returns when the state may have changed since the caller's last read, and after endpoint.MaxChangeWait at the latest.
// If the leader cannot tell, it returns after a short pause. It returns false if ctx has ended.
func (c *Changes) Wait(ctx context.Context) bool { return c.WaitUntil(ctx, time.Time{}) }

// WaitUntil is like Wait, for a caller who also has something to do at a certain time. It ignores the zero time.
func (c *Changes) WaitUntil(ctx context.Context, due time.Time) bool {
	if !due.After(c.readAt) && !due.IsZero() {
		due = c.readAt.Add(readPause) // The caller has already read the state at that time.
	}
	due = Earliest(due, time.Now().Add(endpoint.MaxChangeWait))
	if !notify.Sleep(ctx, time.Until(Earliest(due, c.readAt.Add(readPause)))) {
		return false
	}
	if !c.hasFailed {
		c.failingSince = time.Time{}
	}
	if within := time.Until(due); within > 0 && !c.hasFailed && !c.isRefused {
		c.await(ctx, within)
	}
	c.hasFailed = false
	c.readAt = time.Now()
	return ctx.Err() == nil
}

// await lets the leader end the wait, because canceling a request would close its connection.
func (c *Changes) await(ctx context.Context, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, within+lateBy)
	defer cancel()
	state, err := c.client.AwaitChange(ctx, endpoint.ChangeParams{After: c.after, Within: within.String()})
	if err == nil {
		c.after = strconv.FormatUint(state.Index, 10)
	}
	// The caller's next read reports any other error.
	if refusal, ok := errors.AsType[*Error](err); ok {
		c.isRefused = refusal.Status < http.StatusInternalServerError || refusal.Status == http.StatusNotImplemented
	}
}

// Failed records that the caller's read has failed, so that the next wait is only a short pause. It returns for how long the
// reads have been failing.
func (c *Changes) Failed() time.Duration {
	c.hasFailed = true
	c.failingSince = cmp.Or(c.failingSince, c.readAt)
	return time.Since(c.failingSince)
}

// Earliest returns the earliest of the times that are not zero, or the zero time.
func Earliest(times ...time.Time) (earliest time.Time) {
	for _, t := range times {
		if earliest.IsZero() || !t.IsZero() && t.Before(earliest) {
			earliest = t
		}
	}
	return earliest
}
