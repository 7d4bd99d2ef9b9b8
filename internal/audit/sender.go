package audit

import (
	"context"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/internal/secret/redact"
)

// Sender sends the log to its receiver: in order, and each entry at least once. A receiver
// recognizes repeated ones by their number.
type Sender struct {
	store *store.Store
	log   *zap.Logger
	// saveEvery is how often the progress is stored. A new leader repeats what was sent since.
	saveEvery time.Duration
	look      time.Duration // how often an open way is checked while something is not certain
	retry     time.Duration // the first pause after a failure
}

// maxRetry is the longest pause between two attempts.
const maxRetry = time.Minute

// NewSender returns the Sender of a store.
func NewSender(s *store.Store, log *zap.Logger) *Sender {
	return &Sender{store: s, log: log.Named("audit"), saveEvery: 5 * time.Second, look: time.Second, retry: time.Second}
}

// Run sends entries until ctx ends. Only the leader may call it.
func (s *Sender) Run(ctx context.Context) error {
	feed := s.store.Watch(api.KindAuditBlock, api.KindCluster)
	defer feed.Close()
	pause := s.retry
	for ctx.Err() == nil {
		to := settingsOf(s.store.View()).To
		if to == nil {
			wait(ctx, feed, tidyEvery)
			continue
		}
		before := deliveryTo(s.store.View(), to).Sent
		err := s.send(ctx, to, feed)
		if err == nil || ctx.Err() != nil {
			continue // it has another receiver
		}
		if deliveryTo(s.store.View(), to).Sent > before {
			pause = s.retry
		}
		s.fails(ctx, to, err)
		notify.Sleep(ctx, pause)
		pause = min(2*pause, maxRetry)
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

// passed is an entry that was written to a receiver, with everything before it.
type passed struct {
	number uint64
	at     time.Time
}

// send sends entries until the way to the receiver fails, or the log gets another one.
func (s *Sender) send(ctx context.Context, to *Target, feed *store.Feed) error {
	out, err := to.open(ctx)
	if err != nil {
		return err
	}
	defer out.close()
	d := deliveryTo(s.store.View(), to)
	written, sure, saved := d.Sent, d.Sent, time.Now()
	var unsure []passed // it may not have arrived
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
				s.log.Info("the audit log is sent on again", zap.Stringer("to", to))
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
			s.log.Error("the audit log was full: entries were removed that its receiver did not get", zap.Stringer("to", to), zap.Uint64("after", written), zap.Uint64("entries", lost))
		}
		if err := out.write(ctx, lines); err != nil {
			return err
		}
		written = lines[len(lines)-1].Number
		unsure = append(unsure, passed{written, time.Now()})
	}
	return ctx.Err()
}

// fails notes why the receiver gets nothing, once, for the log and for shoal doctor.
func (s *Sender) fails(ctx context.Context, to *Target, err error) {
	d := api.Clone(deliveryTo(s.store.View(), to))
	if d.Problem != "" && d.ProblemIsPublic {
		return
	}
	s.log.Warn("cannot send the audit log on; its entries wait", zap.Stringer("to", to), zap.Error(err))
	if d.Problem == "" {
		d.Since = time.Now().UTC()
	}
	d.Problem = err.Error()
	d.ProblemIsPublic = true
	if err := s.save(ctx, d); err != nil && ctx.Err() == nil {
		s.log.Warn("cannot note that the audit log is not sent on", zap.Error(err))
	}
}

func (s *Sender) save(ctx context.Context, d *api.AuditDelivery) error {
	return s.store.Update(ctx, func(tx *store.Tx) error { return tx.Put(d) })
}

// deliveryID is the ID of the only delivery.
const deliveryID = "receiver"

// deliveryTo returns how far a receiver has the log. A new one gets all that there is.
func deliveryTo(v *store.View, to *Target) *api.AuditDelivery {
	if d, ok := v.AuditDeliveries.Get(deliveryID); ok && d.To == to.id() {
		return d
	}
	return &api.AuditDelivery{Meta: api.Meta{ID: deliveryID}, To: to.id()}
}

// Waiting returns the delivery to the log's receiver, and how many entries it does not have
// yet; nil if there is no receiver. Every reader may see the result.
func Waiting(v *store.View) (d *api.AuditDelivery, entries uint64) {
	s := settingsOf(v)
	if s.To == nil {
		return nil, 0
	}
	d = api.Clone(deliveryTo(v, s.To))
	d.To = s.To.String()
	if !d.ProblemIsPublic {
		d.Problem = redact.StoredProblem(d.Problem)
	}
	return d, end(blocksOf(v)).number - d.Sent
}
