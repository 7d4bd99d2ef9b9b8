package alert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
)

const (
	defaultHeartbeat = time.Minute
	// minHeartbeat limits the writes to the store, and stays within the rate limits of monitors.
	minHeartbeat, maxHeartbeat = 15 * time.Second, 24 * time.Hour
)

// heartbeat pings an outside monitor periodically. The monitor raises the alarm when the pings stop.
func (w Watcher) heartbeat(ctx context.Context, r *api.Receiver) {
	every := cmp.Or(r.Every, defaultHeartbeat) // a manager that was downgraded has dropped the field
	// A new leader continues the rhythm of the previous one.
	delay := min(time.Until(r.SentAt.Add(every)), every)
	var failed backoff
	for notify.Sleep(ctx, delay) {
		started := time.Now()
		if err := w.sendHeartbeat(ctx, r); err != nil {
			failed = failed.extended(err, time.Now())
			delay = min(time.Until(failed.until), every)
			continue
		}
		failed = backoff{}
		delay = every - time.Since(started)
	}
}

// sendHeartbeat pings the monitor only after a write has been committed. A manager can believe that it
// leads while it has lost its quorum or its disk, and the monitor must notice exactly that.
func (w Watcher) sendHeartbeat(ctx context.Context, r *api.Receiver) error {
	committed := w.update(ctx, r.ID, func(r *api.Receiver) *api.Receiver {
		next := api.Clone(r)
		next.QueuedAt = time.Now().UTC()
		return next
	})
	if !committed {
		return errors.New("the cluster cannot store changes")
	}
	err := w.send(ctx, r.ReceiverSpec, api.AlertMessage{})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	var hadProblem bool
	w.update(ctx, r.ID, func(r *api.Receiver) *api.Receiver {
		hadProblem = r.Problem != ""
		next := api.Clone(r)
		next.ProblemIsPublic = err != nil
		if err != nil {
			next.Problem = err.Error()
			return next
		}
		next.Problem = ""
		next.SentAt = time.Now().UTC()
		return next
	})
	if err != nil && !hadProblem {
		w.Control.Log.Warn("a monitor did not accept a heartbeat", zap.String("receiver", r.Name), zap.Error(err))
	}
	return err
}

// ping requests the URL of a monitor. It uses GET, which more monitors accept than any other method.
func ping(ctx context.Context, r api.ReceiverSpec, to *url.URL) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to.String(), nil)
	if err != nil {
		return err
	}
	req.Close = true
	req.Header.Set("User-Agent", "shoal")
	req.Header.Set("Cache-Control", "no-cache")
	if !r.Secret.IsZero() {
		req.Header.Set("Authorization", "Bearer "+r.Secret.Reveal())
	}
	answer, err := exchange(req)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	// Healthchecks.io answers with status 200 even if it has ignored the ping.
	body, _ := io.ReadAll(io.LimitReader(answer.Body, maxReason))
	if text := string(body); text == "OK (not found)" || text == "OK (rate limited)" {
		return fmt.Errorf("the monitor ignored the ping and answered %q: check the URL and --every", text)
	}
	return nil
}
