package httpapi

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/task/logstream"
)

const (
	// openTime is how long a node may take to begin sending a task's log.
	openTime = 5 * time.Second
	// logIdleTimeout is how long a node may pause while it sends a task's existing log lines.
	logIdleTimeout = 10 * time.Second
	// logBufferSize is the number of log messages that are buffered for each task.
	logBufferSize = 64
)

// sourceList returns the current log sources, and whether more sources may appear later.
type sourceList func() (sources []serviceapi.LogSource, more bool)

// logMerger merges the logs of many tasks into one stream. If a node does not respond, the merger adds a
// warning to the stream instead of failing.
type logMerger struct {
	logs Logs
	opts api.LogOptions
	out  *logWriter
	// source returns the current state of a task, and false if it no longer exists. It
	// is called when a followed log is interrupted.
	source func(taskID string) (serviceapi.LogSource, bool)
	// places records, for each task, the position in the task's log up to which existing lines were read (by
	// the method named once), so that following the log can continue from there. It is nil if the positions
	// are not needed.
	places map[string]*place
}

var errNoAnswer = errors.New("the node does not answer")

// readFrom sends a log source's messages to ch until the log ends. It starts reading after position p, and
// updates p as it reads.
func (m *logMerger) readFrom(ctx context.Context, src serviceapi.LogSource, p *place, ch chan<- message) error {
	o := p.options(m.opts)
	rc, err := m.open(ctx, src, o)
	if errdefs.IsNotFound(err) {
		return nil // The task's container was removed.
	}
	if err != nil {
		return err
	}
	p.opened = true
	stop := context.AfterFunc(ctx, func() { _ = rc.Close() }) // interrupts a blocked read
	defer func() {
		if stop() {
			_ = rc.Close() // The log has been read, so a close error does not matter.
		}
	}()
	emit := func(e logstream.Message) bool {
		msg := message{src: src, stream: e.Stream, at: logTime(e.Time), details: e.Details, text: e.Text}
		return !p.pass(msg) || sendMessage(ctx, ch, msg)
	}
	if o.Follow && src.TaskID != src.NodeID && src.Requests == nil { // An access log does not come from an engine.
		emit = logstream.WithoutRepeats(emit)
	}
	return logstream.ReadEngine(rc, src.TTY, o.Details, emit)
}

func sendMessage(ctx context.Context, ch chan<- message, m message) bool {
	select {
	case ch <- m:
		return true
	case <-ctx.Done():
		return false
	}
}

// open opens a task's log. The timeout only applies until the log starts, and not to reading the log.
func (m *logMerger) open(ctx context.Context, src serviceapi.LogSource, o api.LogOptions) (io.ReadCloser, error) {
	opening, cancel := context.WithCancelCause(ctx)
	limit := time.AfterFunc(openTime, func() { cancel(errNoAnswer) })
	rc, err := m.openSource(opening, src, o)
	if !limit.Stop() && err == nil {
		err = errors.Join(errNoAnswer, rc.Close())
	}
	if err != nil {
		if errors.Is(context.Cause(opening), errNoAnswer) {
			err = errNoAnswer
		}
		cancel(err)
		return nil, err
	}
	return cancelReader{rc, func() { cancel(nil) }}, nil
}

// cancelReader is a response body that cancels its request when the body is closed.
type cancelReader struct {
	io.ReadCloser
	cancel func()
}

func (r cancelReader) Close() error {
	defer r.cancel()
	return r.ReadCloser.Close()
}

// head is a log source together with its next unmerged message.
type head struct {
	src    serviceapi.LogSource
	ch     <-chan message
	err    error // the reason why ch was closed; only valid after ch is closed
	cancel func()
	next   *message
	place  int // index of this source in the list of sources
}

// once writes all existing log messages, sorted by time, without following the logs.
func (m *logMerger) once(ctx context.Context, list sourceList) error {
	sources, _ := list()
	var logs []logReader
	for _, src := range sources {
		p := &place{}
		if m.places != nil {
			m.places[src.TaskID] = p
		}
		logs = append(logs, m.engineReader(src, p))
	}
	return m.merge(ctx, logs)
}

// logReader sends the existing messages of a task or a node to a channel, in order of time.
type logReader struct {
	src  serviceapi.LogSource
	read func(context.Context, chan<- message) error
}

func (m *logMerger) engineReader(src serviceapi.LogSource, p *place) logReader {
	return logReader{src, func(ctx context.Context, ch chan<- message) error { return m.readFrom(ctx, src, p, ch) }}
}

// merge writes the messages of several logs, sorted by time.
func (m *logMerger) merge(ctx context.Context, logs []logReader) error {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()

	var heads []*head
	for _, log := range logs {
		ch := make(chan message, logBufferSize)
		h := &head{src: log.src, ch: ch, place: len(heads)}
		var each context.Context
		each, h.cancel = context.WithCancel(ctx)
		readers.Go(func() {
			defer close(ch)
			h.err = log.read(each, ch)
		})
		heads = append(heads, h)
	}
	var first byTime
	for _, h := range heads {
		if err := m.fill(ctx, h); err != nil {
			return err
		}
		if h.next != nil {
			first = append(first, h)
		}
	}
	heap.Init(&first)
	for len(first) > 0 {
		oldest := first[0]
		if err := m.out.write(*oldest.next); err != nil {
			return err
		}
		oldest.next = nil
		if err := m.fill(ctx, oldest); err != nil {
			return err
		}
		if oldest.next == nil {
			heap.Pop(&first)
		} else {
			heap.Fix(&first, 0)
		}
	}
	return m.out.flush()
}

// byTime is a heap of log sources, ordered by the time of their next message. For equal times, the source
// that is listed first comes first.
type byTime []*head

func (b byTime) Len() int      { return len(b) }
func (b byTime) Swap(i, j int) { b[i], b[j] = b[j], b[i] }
func (b *byTime) Push(h any)   { *b = append(*b, h.(*head)) }

func (b byTime) Less(i, j int) bool {
	return cmp.Or(strings.Compare(b[i].next.at, b[j].next.at), cmp.Compare(b[i].place, b[j].place)) < 0
}

func (b *byTime) Pop() any {
	last := len(*b) - 1
	h := (*b)[last]
	*b = (*b)[:last]
	return h
}

// fill waits for a source's next message. If the source ended, next stays nil and ch
// becomes nil.
func (m *logMerger) fill(ctx context.Context, h *head) error {
	for h.next == nil && h.ch != nil {
		if err := m.receive(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

func (m *logMerger) receive(ctx context.Context, h *head) error {
	var quiet <-chan time.Time
	if len(h.ch) == 0 {
		quiet = time.After(logIdleTimeout)
	}
	select {
	case msg, ok := <-h.ch:
		if msg.stream == logstream.Alive {
			return m.out.flush()
		}
		if ok {
			h.next = &msg
			return nil
		}
		h.ch = nil
		h.cancel()
		if h.err != nil {
			return m.out.warn(h.src, h.err)
		}
		return nil
	case <-quiet:
		h.ch = nil
		h.cancel()
		return m.out.warn(h.src, fmt.Errorf("%w for %s", errNoAnswer, logIdleTimeout))
	case <-ctx.Done():
		return ctx.Err()
	}
}
