package audit

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Collector runs on every node and gathers audit events that do not change the cluster's state: denied
// requests, and changes to the local container engine. It forwards the events in batches. If one caller
// causes too many events, they are only counted, so that a flood neither fills the managers' log nor pushes
// other entries out of it.
type Collector struct {
	now func() time.Time

	mu                sync.Mutex
	ready             []api.AuditEntry
	callers           map[callerKey]*allowance
	deniedConnections map[refusal]*deniedConnection
	wake              notify.Chan
}

// Connect is the audit log action for a client that was denied before it sent its actual request. Clients try
// to connect a few times before each command, and sometimes send the command anyway. All of these attempts
// result in a single entry.
const Connect = "connect"

// refusal is the key that groups the denied requests of one client command.
type refusal struct{ means, user, credential, from, node, why string }

func refusalOf(e api.AuditEntry) refusal {
	return refusal{e.Means, e.User, e.Credential, e.From, e.Node, e.Refused}
}

// deniedConnection records a denied connection attempt, and the time by which the client's command is assumed to be finished.
type deniedConnection struct {
	entry *api.AuditEntry // nil if the command itself was denied, because that denial already has an audit log entry
	until time.Time
}

// callerKey is the key by which a caller's audit log entries are rate-limited.
type callerKey struct {
	means, user string
	refused     bool
}

// allowance is the rate limit on one caller's audit log entries.
type allowance struct {
	*rate.Limiter
	folded *api.AuditEntry // a single entry that summarizes all entries beyond the rate limit
}

const (
	// These are the rate limits for one caller's changes and denied requests. They are logged individually up
	// to the burst size. Beyond that, one entry is logged per period.
	changesBurst, changesPeriod   = 1000, 10 * time.Second
	refusalsBurst, refusalsPeriod = 100, time.Minute
	// maxReady limits the number of audit log entries that wait to be sent to the leader.
	maxReady = 5000
	// maxBatch is the maximum number of audit log entries in one batch.
	maxBatch = 100
	// commandTime is the longest expected time between the first and the last denied request of one client
	// command. A manager that is not the leader spends a second looking for an unknown token on each request.
	commandTime = 5 * time.Second
	// maxDeniedConnections limits how many denied connection attempts are held back to see whether a denied command follows.
	maxDeniedConnections = 1000
	// collectTime is how long audit log entries are held so that further entries can join the same batch.
	collectTime = time.Second
)

// NewCollector returns an empty Collector.
func NewCollector() *Collector {
	return &Collector{now: time.Now, callers: map[callerKey]*allowance{}, deniedConnections: map[refusal]*deniedConnection{}, wake: notify.NewChan()}
}

// Add queues an audit log entry. It never blocks.
func (c *Collector) Add(e api.AuditEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Time.IsZero() {
		e.Time = c.now().UTC()
	}
	e = shorten(e)
	c.wake.Notify()
	if e.Refused != "" && c.sameCommand(&e) {
		return
	}
	c.add(e)
}

// sameCommand reports whether the entry for a denied request should be dropped or delayed, because it may
// belong to the same client command as other denied requests.
func (c *Collector) sameCommand(e *api.AuditEntry) bool {
	k, until := c.deniedConnections[refusalOf(*e)], c.now().Add(commandTime)
	switch {
	case e.Action != Connect && (k != nil || len(c.deniedConnections) < maxDeniedConnections):
		c.deniedConnections[refusalOf(*e)] = &deniedConnection{nil, until}
		return false
	case e.Action != Connect || k == nil && len(c.deniedConnections) >= maxDeniedConnections:
		return false
	case k == nil:
		c.deniedConnections[refusalOf(*e)] = &deniedConnection{e, until}
	}
	return true
}

// add queues an audit log entry, or only counts it if the caller has exceeded its rate limit.
func (c *Collector) add(e api.AuditEntry) {
	by := callerKey{e.Means, e.User, e.Refused != ""}
	a := c.callers[by]
	if a == nil {
		a = &allowance{Limiter: rate.NewLimiter(rate.Every(changesPeriod), changesBurst)}
		if by.refused {
			a.Limiter = rate.NewLimiter(rate.Every(refusalsPeriod), refusalsBurst)
		}
		c.callers[by] = a
	}
	switch {
	case a.folded != nil:
		a.folded.Folded++
	case len(c.ready) < maxReady && a.AllowN(c.now(), 1):
		c.ready = append(c.ready, e)
	default:
		a.folded = &e
	}
}

// take returns the next batch of queued audit log entries. more reports whether entries are left in the queue.
func (c *Collector) take() (batch []api.AuditEntry, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for of, k := range c.deniedConnections {
		switch {
		case c.now().Before(k.until):
			more = more || k.entry != nil
			continue
		case k.entry != nil:
			c.add(*k.entry)
		}
		delete(c.deniedConnections, of)
	}
	for by, a := range c.callers {
		switch {
		case a.folded != nil && len(c.ready) < maxReady && a.AllowN(c.now(), 1):
			c.ready = append(c.ready, *a.folded)
			a.folded = nil
		case a.folded != nil:
			more = true
		case a.TokensAt(c.now()) >= float64(a.Burst()):
			delete(c.callers, by) // The rate limiter is full again, so it is equivalent to a new one and need not be kept.
		}
	}
	n := min(len(c.ready), maxBatch)
	batch, c.ready = c.ready[:n:n], c.ready[n:]
	return batch, more || len(c.ready) > 0
}

// Run passes batches of audit log entries to the store function until ctx is canceled. A batch is retried
// until it is stored successfully.
func (c *Collector) Run(ctx context.Context, store func(ctx context.Context, batch []api.AuditEntry) error) error {
	var batch []api.AuditEntry
	defer func() { c.putBack(batch) }()
	more := false
	for {
		if len(batch) == 0 && !more {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-c.wake:
			}
		}
		if !notify.Sleep(ctx, collectTime) {
			return ctx.Err()
		}
		if len(batch) == 0 {
			batch, more = c.take()
		}
		if len(batch) > 0 && store(ctx, batch) == nil {
			batch = nil
		}
	}
}

// putBack keeps an unsent batch for the next call of Run. The recovery of a lost quorum ends Run, for example.
func (c *Collector) putBack(batch []api.AuditEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ready = append(batch, c.ready...)
	c.wake.Notify()
}

const (
	maxText    = 300
	maxChanges = 20
)

// shorten limits the size of an audit log entry, because the entry may contain text from a client.
func shorten(e api.AuditEntry) api.AuditEntry {
	for _, s := range []*string{&e.Means, &e.User, &e.Person, &e.Credential, &e.From, &e.Node, &e.Action, &e.Kind, &e.ID, &e.Name, &e.Stack, &e.Refused} {
		*s = cut(*s)
	}
	changes := make([]string, 0, min(len(e.Changes), maxChanges+1))
	for i, s := range e.Changes {
		if i == maxChanges {
			changes = append(changes, fmt.Sprintf("%d more", len(e.Changes)-maxChanges))
			break
		}
		changes = append(changes, cut(s))
	}
	e.Changes = changes
	return e
}

func cut(s string) string {
	if len(s) > maxText {
		s = s[:maxText] + "..."
	}
	return strings.ToValidUTF8(s, "?")
}
