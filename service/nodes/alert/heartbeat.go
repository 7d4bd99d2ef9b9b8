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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	defaultHeartbeat = time.Minute
	// minHeartbeat and maxHeartbeat bound the interval between pings to an external monitor. The minimum
	// limits writes to the store and keeps the pings within the rate limits of monitoring services.
	minHeartbeat, maxHeartbeat = 15 * time.Second, 24 * time.Hour
)

// heartbeat periodically pings an external monitoring service, which raises an alarm when the pings stop.
func (w Watcher) heartbeat(ctx context.Context, r *api.Receiver) {
	every := cmp.Or(r.Every, defaultHeartbeat) // The interval is zero if a downgraded manager has dropped the field.
	// A new leader continues the ping schedule of the previous leader.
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

// sendHeartbeat pings the external monitor only after a write to the store has been committed. A manager can
// still consider itself the leader after it has lost its quorum or its disk, and the monitor must detect
// exactly that case.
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
		w.Control.Log.Warn("an external monitor did not accept a heartbeat", zap.String("receiver", r.Name), zap.Error(err))
	}
	return err
}

// ping sends a request to the URL of an external monitor. It uses GET, because more monitoring services
// accept GET than any other method.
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
