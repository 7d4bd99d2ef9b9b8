package audit

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Sender forwards the audit log to an external receiver. Entries are sent in order, and each is sent at least
// once. A receiver can recognize duplicates by their entry number.
type Sender struct {
	store *store.Store
	log   *zap.Logger
	// saveEvery is how often the delivery progress is stored. A new leader resends the entries that were sent
	// after the last save.
	saveEvery time.Duration
	look      time.Duration // how often the connection to the receiver is checked while some deliveries are unconfirmed
	retry     time.Duration // the initial delay before a retry after a failure
}

// maxRetry is the longest delay between two attempts to reach the audit log's receiver.
const maxRetry = time.Minute

// NewSender returns a Sender for the audit log in a store.
func NewSender(s *store.Store, log *zap.Logger) *Sender {
	return &Sender{store: s, log: log.Named("audit"), saveEvery: 5 * time.Second, look: time.Second, retry: time.Second}
}

// Run forwards audit log entries until ctx is canceled. Only the leader may call it.
func (s *Sender) Run(ctx context.Context) error {
	feed := s.store.Watch(api.KindAuditBlock, api.KindCluster)
	defer feed.Close()
	backoff := reconcile.Backoff{Min: s.retry, Max: maxRetry}
	for ctx.Err() == nil {
		to := settingsOf(s.store.View()).To
		if to == nil {
			wait(ctx, feed, tidyEvery)
			continue
		}
		before := deliveryTo(s.store.View(), to).Sent
		err := s.send(ctx, to, feed)
		if err == nil || ctx.Err() != nil {
			continue // The configured receiver has changed, or ctx was canceled.
		}
		if deliveryTo(s.store.View(), to).Sent > before {
			backoff.Reset()
		}
		s.recordFailure(ctx, to, err)
		backoff.Wait(ctx)
	}
	return ctx.Err()
}

func wait(ctx context.Context, feed *store.Feed, most time.Duration) {
	select {
	case <-ctx.Done():
	case <-feed.Ready():
		feed.Take()
	case <-time.After(most):
	}
}

// unconfirmedWrite records when all audit log entries up to a given number were written to the receiver.
type unconfirmedWrite struct {
	number uint64
	at     time.Time
}

// send forwards audit log entries until the connection to the receiver fails or a different receiver is configured.
func (s *Sender) send(ctx context.Context, to *Target, feed *store.Feed) error {
	out, err := to.open(ctx)
	if err != nil {
		return err
	}
	defer out.close()
	d := deliveryTo(s.store.View(), to)
	written, sure, saved := d.Sent, d.Sent, time.Now()
	var unsure []unconfirmedWrite // writes that may not have reached the receiver yet
	for ctx.Err() == nil {
		v := s.store.View()
		if now := settingsOf(v).To; now == nil || now.full != to.full {
			return nil
		}
		if err := out.check(); err != nil {
			return err
		}
		for len(unsure) > 0 && time.Since(unsure[0].at) >= out.settles() {
			sure, unsure = unsure[0].number, unsure[1:]
		}
		lines, err := after(v, written)
		if err != nil {
			return err
		}
		idle := len(lines) == 0 && len(unsure) == 0
		if d.Problem != "" && (idle || sure > d.Sent) || sure > d.Sent && time.Since(saved) >= s.saveEvery {
			if d.Problem != "" {
				s.log.Info("forwarding of the audit log has resumed", zap.Stringer("to", to))
			}
			d = &api.AuditDelivery{Meta: d.Meta, To: to.id(), Sent: sure}
			if err := s.save(ctx, d); err != nil {
				return err
			}
			saved = time.Now()
		}
		if len(lines) == 0 {
			most := s.look
			if idle && sure == d.Sent {
				most = tidyEvery
			}
			wait(ctx, feed, most)
			continue
		}
		if lost := lines[0].Number - 1 - written; lost > 0 && written > 0 {
			s.log.Error(
				"the audit log was full: entries were removed before they were delivered to the receiver",
				zap.Stringer("to", to),
				zap.Uint64("after", written),
				zap.Uint64("entries", lost),
			)
		}
		if err := out.write(ctx, lines); err != nil {
			return err
		}
		written = lines[len(lines)-1].Number
		unsure = append(unsure, unconfirmedWrite{written, time.Now()})
	}
	return ctx.Err()
}

// recordFailure records why audit log delivery is failing, in the daemon's log and in the store for shoal doctor. It
// does so only once per outage.
func (s *Sender) recordFailure(ctx context.Context, to *Target, err error) {
	d := api.Clone(deliveryTo(s.store.View(), to))
	if d.Problem != "" && d.ProblemIsPublic {
		return
	}
	s.log.Warn("cannot forward the audit log; entries are queued", zap.Stringer("to", to), zap.Error(err))
	if d.Problem == "" {
		d.Since = time.Now().UTC()
	}
	d.Problem = err.Error()
	d.ProblemIsPublic = true
	if err := s.save(ctx, d); err != nil && ctx.Err() == nil {
		s.log.Warn("cannot store the error of audit log forwarding", zap.Error(err))
	}
}

func (s *Sender) save(ctx context.Context, d *api.AuditDelivery) error {
	return s.store.Update(ctx, func(tx *store.Tx) error { return tx.Put(d) })
}

// deliveryID is the ID of the only AuditDelivery object in the store.
const deliveryID = "receiver"

// deliveryTo returns how much of the audit log has been delivered to a receiver. A new receiver starts from
// the beginning and gets all stored entries.
func deliveryTo(v *store.View, to *Target) *api.AuditDelivery {
	if d, ok := v.AuditDeliveries.Get(deliveryID); ok && d.To == to.id() {
		return d
	}
	return &api.AuditDelivery{Meta: api.Meta{ID: deliveryID}, To: to.id()}
}

// Waiting returns the delivery status of the audit log's receiver, and the number of entries that it has not
// received yet. The status is nil if no receiver is configured. The result contains no secrets, so any user
// with read access may see it.
func Waiting(v *store.View) (d *api.AuditDelivery, entries uint64) {
	s := settingsOf(v)
	if s.To == nil {
		return nil, 0
	}
	d = api.Clone(deliveryTo(v, s.To))
	d.To = s.To.String()
	return d, end(blocksOf(v)).number - d.Sent
}
