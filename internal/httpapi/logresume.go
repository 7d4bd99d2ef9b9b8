package httpapi

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// Following a log survives a leader change, and a restart of the node's daemon or Docker Engine. The log is
// resumed where it was interrupted, without lost or duplicate lines.

const (
	// breakTime is how long a followed log may be interrupted without a warning: enough
	// for a change of leader or a restart of a daemon.
	breakTime = 10 * time.Second
	// resumeMin and resumeMax are the limits of the backoff between attempts to resume a log.
	resumeMin = 100 * time.Millisecond
	resumeMax = 2 * time.Second
)

// place is a position in a log: the timestamp of the last message, and the number of messages with that
// timestamp. The count is needed because the parts of a long line share one timestamp.
type place struct {
	at    string
	count int
	skip  int // number of messages with that timestamp that will be received again after resuming, and must be skipped

	opened bool // whether the last attempt to open the log got a response

	// These fields say where reading starts.
	stored string // the timestamp up to which the node's store has supplied the messages
	tail   string // replaces the tail option
	done   bool   // the log has no further messages
}

// options returns the log options that resume reading at this position.
func (p *place) options(o api.LogOptions) api.LogOptions {
	o.Timestamps = true // needed to sort the messages
	o.Since, o.Tail = cmp.Or(p.stored, o.Since), cmp.Or(p.tail, o.Tail)
	if p.at != "" {
		o.Since, o.Tail, p.skip = p.at, "all", p.count
	}
	return o
}

// pass advances the position, and reports whether a log message is new rather than a duplicate caused by resuming.
func (p *place) pass(m message) bool {
	switch {
	case p.at == "" && m.at != "" && m.at <= p.stored:
		return false
	case m.at == "" || m.at > p.at:
		if m.at != "" {
			p.at, p.count, p.skip = m.at, 1, 0
		}
		return true
	// The clock was set back. This cannot be a duplicate, because messages before the resume position are
	// never sent again.
	case m.at < p.at:
		return true
	case p.skip > 0:
		p.skip--
		return false
	}
	p.count++
	return true
}

// followWithRetry follows a log source until the log ends, and resumes it after interruptions. A long
// interruption adds a warning to the stream.
func (m *logMerger) followWithRetry(ctx context.Context, src serviceapi.LogSource, ch chan<- message) error {
	var (
		p      place
		broken time.Time // start of the interruption; zero if there is none
		warned bool
	)
	backoff := reconcile.Backoff{Min: resumeMin, Max: resumeMax}
	if before := m.places[src.TaskID]; before != nil {
		p = *before
	}
	if p.done {
		return nil
	}
	for {
		p.opened = false
		err := m.readFrom(ctx, src, &p, ch)
		if err == nil && !src.Starting || ctx.Err() != nil {
			return nil
		}
		if err == nil { // Docker Engine does not follow the log of a container that has not started yet, so retry.
			var known bool
			if src, known = m.source(src.TaskID); !known || !backoff.Wait(ctx) {
				return nil
			}
			continue
		}
		now := time.Now()
		if p.opened || broken.IsZero() {
			broken, warned = now, false
			backoff.Reset()
		}
		known := true
		if src, known = m.source(src.TaskID); !known {
			return err // The task no longer exists, so the rest of its log is lost.
		}
		if !warned && (src.Down || now.Sub(broken) >= breakTime) {
			warned = true
			select {
			case ch <- warning(src, err):
			case <-ctx.Done():
				return nil
			}
		}
		if warned && src.Ended {
			return nil
		}
		if !backoff.Wait(ctx) {
			return nil
		}
	}
}

// follow writes messages as they arrive, from current and future tasks.
func (m *logMerger) follow(ctx context.Context, changes *store.Feed, list sourceList) error {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()

	type ending struct {
		src serviceapi.LogSource
		err error
	}
	messages, ended := make(chan message, logBufferSize), make(chan ending)
	seen := map[string]bool{}
	running, more := 0, true
	start := func() {
		var sources []serviceapi.LogSource
		sources, more = list()
		for _, src := range sources {
			if seen[src.TaskID] {
				continue
			}
			seen[src.TaskID] = true
			if src.Requests == nil { // An access log has no end, so it must not keep the response open.
				running++
			}
			readers.Go(func() {
				err := m.followWithRetry(ctx, src, messages)
				select {
				case ended <- ending{src, err}:
				case <-ctx.Done():
				}
			})
		}
	}
	for running > 0 || more {
		var err error
		select {
		case msg := <-messages:
			err = m.out.write(msg)
		case e := <-ended:
			if e.src.Requests == nil {
				running--
			}
			if err = m.drain(messages); err == nil && e.err != nil {
				err = m.out.warn(e.src, e.err)
			}
		case <-changes.Ready():
			changes.Take()
			start()
		case <-ctx.Done():
			return ctx.Err()
		}
		if err == nil && len(messages) == 0 {
			err = m.out.flush()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// drain writes the buffered messages.
func (m *logMerger) drain(messages <-chan message) error {
	for {
		select {
		case msg := <-messages:
			if err := m.out.write(msg); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}
