package logstore

import (
	"context"
	"errors"
	"time"

	"github.com/shoal-cluster/shoal/task/logstream"
)

// flushDelay is how long lines from the engine's API may stay in memory. After a crash, they are read again.
const flushDelay = time.Minute

// writer copies lines of one container into the store, from the stored cursor on. After an error, a new writer
// continues from the last block that was written.
type writer struct {
	store     *Store
	container Container
	draft     draft
	// skipping is true while messages may be stored already, because the log is not read from an exact position.
	skipping bool
	repeated int // the number of skipped messages with the time of the cursor
}

func (s *Store) newWriter(c Container) *writer {
	at, known := s.resume(c.Service.ID, c.TaskID)
	isStart := !known && (at.Time == 0 || at.Time < c.Created.UnixNano())
	return &writer{store: s, container: c, draft: draft{header: header{Task: c.TaskID, Name: c.Name, Cursor: at, Start: isStart}}}
}

func (w *writer) add(r logstream.Record, details string) {
	switch at := w.draft.Cursor; {
	case len(r.Text) == 0, w.skipping && r.Time < at.Time:
	case w.skipping && r.Time == at.Time && w.repeated < at.Count:
		w.repeated++
		w.draft.Gap = false // The engine still has the last stored line.
	default:
		w.skipping, w.draft.Details = false, details
		w.draft.add(r.Stream, r.Time, r.Text)
	}
}

func (w *writer) flush() error {
	d := &w.draft
	if len(d.table) == 0 || w.store.isOff() {
		d.text, d.table, d.previous = nil, nil, 0
		return nil
	}
	if err := w.store.append(w.container.Service, d); err != nil {
		return err
	}
	d.text, d.table, d.previous = d.text[:0], d.table[:0], 0
	d.Start, d.Gap = false, false
	return nil
}

// copyStream copies new lines through the engine's API. If flushes is not nil, it follows the log until the container
// exits. For each channel from flushes, it writes the lines that it has, and closes that channel.
func (w *writer) copyStream(ctx context.Context, engine Engine, flushes <-chan chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, err := engine.ContainerLog(ctx, w.container.ID, utc(w.draft.Cursor.Time), flushes != nil)
	if err != nil {
		return err
	}
	w.skipping, w.draft.Gap = true, w.draft.Cursor.Count > 0
	w.draft.Cursor.File, w.draft.Cursor.Offset = 0, 0
	messages := make(chan logstream.Message, 64)
	var readErr error
	emit := func(m logstream.Message) bool {
		messages <- m
		return ctx.Err() == nil
	}
	if flushes != nil {
		emit = logstream.WithoutRepeats(emit)
	}
	go func() {
		defer close(messages)
		readErr = logstream.ReadEngine(body, w.container.TTY, true, emit)
	}()
	defer func() {
		cancel()
		_ = body.Close()
		for range messages { // waits for the goroutine
		}
	}()
	var due <-chan time.Time
	for err == nil {
		select {
		case m, ok := <-messages:
			if !ok {
				return errors.Join(readErr, w.flush(), ctx.Err())
			}
			r := logstream.Record{Stream: m.Stream, Time: m.Time.UnixNano(), Text: m.Text}
			if m.Time.IsZero() { // This is the rest of a very long line on a terminal.
				r.Time, r.Text, m.Details = w.draft.Cursor.Time, m.Raw, w.draft.Details
			}
			w.add(r, m.Details)
			// The first line is stored at once, because a gap after a crash can only be noticed with a cursor.
			if w.draft.isFull() || w.draft.Start && flushes != nil {
				err = w.flush()
			} else if due == nil {
				due = time.After(flushDelay)
			}
		case <-due:
			due, err = nil, w.flush()
		case done := <-flushes:
			err = w.flush()
			close(done)
		}
	}
	return err
}
