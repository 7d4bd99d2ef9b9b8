package alert

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
)

const (
	// firstRetry is the delay after a message was not accepted. It doubles up to lastRetry.
	firstRetry, lastRetry = 5 * time.Second, 10 * time.Minute
	// probeAfter is the number of failures in a row after which the content of a message is suspected.
	probeAfter = 3
)

// backoff delays the next attempt for one recipient.
type backoff struct {
	failures int // in a row
	until    time.Time
}

// extended returns the backoff after another failure.
func (b backoff) extended(err error, now time.Time) backoff {
	delay := firstRetry << min(b.failures, 16)
	if answer, ok := errors.AsType[*statusError](err); ok {
		delay = max(delay, answer.retryAfter)
	}
	return backoff{failures: b.failures + 1, until: now.Add(min(delay, lastRetry))}
}

// deliver sends the messages of one receiver. Each recipient gets them in their order, and has its own
// backoff, so that a recipient whose mailbox is unavailable delays no other.
func (w Watcher) deliver(ctx context.Context, id string) {
	feed := w.Control.Watch(api.KindReceiver)
	defer feed.Close()
	backoffs := map[string]backoff{}
	for ctx.Err() == nil {
		v, _, _ := feed.TakeView()
		var retry <-chan time.Time
		if r, ok := v.Receivers.Get(id); ok {
			next, retryAt := nextAttempt(r, backoffs, time.Now())
			if next != nil {
				w.try(ctx, r, *next, backoffs)
				continue
			}
			if !retryAt.IsZero() {
				retry = time.After(time.Until(retryAt))
			}
		}
		select {
		case <-ctx.Done():
		case <-feed.Ready():
		case <-retry:
		}
	}
}

// try makes an attempt, stores its result, and updates the backoffs of its recipients.
func (w Watcher) try(ctx context.Context, r *api.Receiver, a attempt, backoffs map[string]backoff) {
	m := a.message
	m.Done = slices.DeleteFunc(recipientsOf(r.ReceiverSpec), func(to string) bool { return slices.Contains(a.to, to) })
	err := w.send(ctx, r.ReceiverSpec, m)
	// A status such as 403 can mean a revoked token, or a filter that dislikes this text. If the
	// receiver accepts a note, the text was the cause, and the note has taken the message's place.
	answer, answered := errors.AsType[*statusError](err)
	mayBeFilter := answered && answer.isPermanent() && !errors.As(err, new(contentError))
	if mayBeFilter && backoffs[onlyRecipient].failures+1 >= probeAfter && !isNote(m) {
		if w.send(ctx, r.ReceiverSpec, noteFor(m)) == nil {
			w.Control.Log.Warn("a receiver of alerts refused the content of a message", zap.String("receiver", r.Name), zap.Error(err))
			err = nil
		}
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil && r.Problem == "" && len(r.Refused) == 0 {
		w.Control.Log.Warn("a receiver of alerts did not accept a message", zap.String("receiver", r.Name), zap.Error(err))
	}
	now := time.Now()
	done := a.finished(err)
	for _, to := range a.to {
		if slices.Contains(done, to) {
			delete(backoffs, to)
		} else {
			backoffs[to] = backoffs[to].extended(err, now)
		}
	}
	// Nothing is sent until the result is stored, because the message would be sent a second time.
	record := func(r *api.Receiver) *api.Receiver { return afterAttempt(r, a, err, now) }
	for pause := firstRetry; !w.update(ctx, r.ID, record); pause = min(2*pause, lastRetry) {
		if !notify.Sleep(ctx, pause) {
			return
		}
	}
}

func (w Watcher) send(ctx context.Context, r api.ReceiverSpec, m api.AlertMessage) error {
	if w.Send != nil {
		return w.Send(ctx, r, m)
	}
	return send(ctx, r, m)
}
