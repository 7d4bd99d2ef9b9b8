package alert

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// firstRetry is the delay before the first retry after a receiver did not accept an alert message. The
	// delay doubles after each failure, up to lastRetry.
	firstRetry, lastRetry = 5 * time.Second, 10 * time.Minute
	// probeAfter is the number of consecutive delivery failures after which the sender tests whether the
	// receiver is rejecting the message's content.
	probeAfter = 3
)

// backoff delays the next attempt to deliver an alert message to one recipient.
type backoff struct {
	failures int // the number of consecutive failures
	until    time.Time
}

// extended returns the backoff after another failure.
func (b backoff) extended(err error, now time.Time) backoff {
	delay := reconcile.Delay(firstRetry, lastRetry, b.failures)
	if answer, ok := errors.AsType[*statusError](err); ok {
		delay = max(delay, answer.retryAfter)
	}
	return backoff{failures: b.failures + 1, until: now.Add(min(delay, lastRetry))}
}

// deliver sends the queued alert messages of one receiver. Each recipient gets the messages in order and has
// its own backoff, so that an unavailable mailbox does not delay the other recipients.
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

// try makes one attempt to deliver an alert message, stores the result, and updates the backoffs of the recipients.
func (w Watcher) try(ctx context.Context, r *api.Receiver, a attempt, backoffs map[string]backoff) {
	m := a.message
	m.Done = slices.DeleteFunc(recipientsOf(r.ReceiverSpec), func(to string) bool { return slices.Contains(a.to, to) })
	err := w.send(ctx, r.ReceiverSpec, m)
	// An HTTP status such as 403 can mean either a revoked token or a content filter that rejects this text.
	// To find out, send a short note that only says that a message was lost. If the receiver accepts the
	// note, the text was the cause, and the note replaces the message.
	answer, answered := errors.AsType[*statusError](err)
	mayBeFilter := answered && answer.isPermanent() && !errors.As(err, new(contentError))
	if mayBeFilter && backoffs[onlyRecipient].failures+1 >= probeAfter && !isNote(m) {
		if w.send(ctx, r.ReceiverSpec, noteFor(m)) == nil {
			w.Control.Log.Warn("an alert receiver rejected the content of a message", zap.String("receiver", r.Name), zap.Error(err))
			err = nil
		}
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil && r.Problem == "" && len(r.Refused) == 0 {
		w.Control.Log.Warn("an alert receiver did not accept a message", zap.String("receiver", r.Name), zap.Error(err))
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
	// Send nothing more until the result is stored, because the same message would otherwise be sent twice.
	record := func(r *api.Receiver) *api.Receiver { return afterAttempt(r, a, err, now) }
	storing := reconcile.Backoff{Min: firstRetry, Max: lastRetry}
	for range storing.Attempts(ctx) {
		if w.update(ctx, r.ID, record) {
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
