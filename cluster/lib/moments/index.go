package moments

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

// ErrUnreadable means that the record of a moment is damaged, or no longer exists.
var ErrUnreadable = errors.New("the moment is damaged or missing")

// Source reads the moments at a target.
type Source interface {
	MomentIDs(ctx context.Context) ([]string, error)
	ReadMoment(ctx context.Context, id string) (Moment, error)
}

// Index knows the times of all moments at a target.
type Index struct {
	source Source
	times  map[string][]time.Time // by the name of the history, oldest first
	// Newest has the last readable moment of each history, oldest first.
	Newest []Moment
	// Unreadable has the IDs of the later moments.
	Unreadable []string
	// expected has the timelines that are known to continue, by the name of their history.
	expected map[string]api.Timeline
}

// Expect adds what a running cluster knows about its own timeline. The target cannot tell that its newest moments are missing,
// or that moments do not reach it. The timeline must be from before the index was opened.
func (x *Index) Expect(h backuprules.History, t api.Timeline) { x.expected[h.Name()] = t }

// Open lists the moments at a target, and reads the newest moment of each history.
func Open(ctx context.Context, source Source) (*Index, error) {
	ids, err := source.MomentIDs(ctx)
	if err != nil {
		return nil, err
	}
	x := &Index{source: source, times: map[string][]time.Time{}, expected: map[string]api.Timeline{}}
	for _, id := range ids {
		if at, history, ok := ParseID(id); ok {
			x.times[history] = append(x.times[history], at)
		}
	}
	for history, times := range x.times {
		slices.SortFunc(times, time.Time.Compare)
		if err := x.readNewest(ctx, history); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(x.Newest, func(a, b Moment) int { return a.At.Compare(b.At) })
	return x, nil
}

func (x *Index) readNewest(ctx context.Context, history string) error {
	for _, at := range slices.Backward(x.times[history]) {
		m, err := x.source.ReadMoment(ctx, idOf(at, history))
		if errors.Is(err, ErrUnreadable) {
			x.Unreadable = append(x.Unreadable, idOf(at, history))
			continue
		}
		if err == nil {
			x.Newest = append(x.Newest, m)
		}
		return err
	}
	return nil
}

// NewestOf returns the last readable moment of the history with a name, or the zero value.
func (x *Index) NewestOf(history string) Moment {
	for _, m := range x.Newest {
		if m.History.Name() == history {
			return m
		}
	}
	return Moment{}
}

// Has reports whether a moment with an ID is listed.
func (x *Index) Has(id string) bool {
	at, history, ok := ParseID(id)
	return ok && slices.ContainsFunc(x.times[history], at.Equal)
}

// IDs returns the IDs of all moments of the history with a name.
func (x *Index) IDs(history string) (ids []string) {
	for _, at := range x.times[history] {
		ids = append(ids, idOf(at, history))
	}
	return ids
}

// Expired returns the IDs of the moments that the timeline of a history no longer needs. The last moment before the
// timeline stays, because it stands for the timeline's beginning.
func (x *Index) Expired(history string) []string {
	return x.IDs(history)[:max(countUntil(x.times[history], x.NewestOf(history).Timeline.Since)-1, 0)]
}

// countUntil returns the number of sorted times that are not after a time.
func countUntil(times []time.Time, at time.Time) int {
	n, isFound := slices.BinarySearchFunc(times, at, time.Time.Compare)
	if isFound {
		n++
	}
	return n
}

// Query asks for the moment that stands for a time.
type Query struct {
	// History is the history that is restored. It includes the moments of its ancestors.
	History backuprules.History
	// At is the time. If it is zero, the newest moment is wanted, whatever its gaps.
	At time.Time
	// Affects reports whether a gap matters for what is restored.
	Affects func(api.TimelineGap) bool
}

// TimeFormat is the layout of times in messages.
const TimeFormat = time.DateTime + " MST"

// Find returns the last moment up to a time. isFound is false if no timeline includes that time. If the right moment is
// missing or damaged, Find returns an error, and never another moment.
func (x *Index) Find(ctx context.Context, q Query) (_ Moment, isFound bool, _ error) {
	if err := x.checkNewest(q); err != nil {
		return Moment{}, false, err
	}
	for _, newest := range slices.Backward(x.timelinesOf(q.History)) {
		times := x.times[newest.History.Name()]
		until := q.At
		if until.IsZero() {
			until = times[len(times)-1]
		}
		n := countUntil(times, until)
		for n > 0 && !q.History.Owns(backuprules.Backup{At: times[n-1], History: newest.History}) {
			n-- // The moment is from after the restore that has ended this ancestor's part of the history.
			until = times[max(n-1, 0)]
		}
		if until.Before(newest.Timeline.Since) {
			continue
		}
		q.At = slices.MinFunc([]time.Time{q.At, until}, time.Time.Compare)
		m, err := x.findIn(ctx, newest, n, q)
		return m, err == nil, err
	}
	return Moment{}, false, nil
}

// checkNewest returns an error if a query may need a moment of its own history that no readable moment knows of.
func (x *Index) checkNewest(q Query) error {
	history := q.History.Name()
	times, expected := x.times[history], x.expected[history]
	reaches := func(at time.Time) bool { return q.At.IsZero() || !q.At.Before(at) }
	switch {
	case len(times) == 0:
		if !expected.Until.IsZero() && reaches(expected.Since) {
			return fmt.Errorf("%w: %s", ErrUnreadable, idOf(expected.Until, history))
		}
	case x.NewestOf(history).At.IsZero() && reaches(times[0]):
		return fmt.Errorf("%w: %s", ErrUnreadable, idOf(times[len(times)-1], history))
	case expected.Until.After(times[len(times)-1]) && reaches(times[len(times)-1].Add(time.Millisecond)):
		last := idOf(times[len(times)-1], history)
		return fmt.Errorf("%w: %s; the last moment at the target has the ID %s", ErrUnreadable, idOf(expected.Until, history), last)
	}
	return nil
}

// timelinesOf returns the newest moments of the histories whose timelines begin within a history, sorted by that beginning.
func (x *Index) timelinesOf(h backuprules.History) []Moment {
	owned := slices.DeleteFunc(slices.Clone(x.Newest), func(m Moment) bool {
		return !h.Owns(backuprules.Backup{At: m.Timeline.Since, History: m.History})
	})
	slices.SortFunc(owned, func(a, b Moment) int { return a.Timeline.Since.Compare(b.Timeline.Since) })
	return owned
}

// findIn reads the moment number n of a history, counted from 1, and checks that the time of a query is in no gap.
func (x *Index) findIn(ctx context.Context, newest Moment, n int, q Query) (Moment, error) {
	history := newest.History.Name()
	times := x.times[history]
	if n == 0 {
		return Moment{}, &GapError{Gap: api.TimelineGap{From: newest.Timeline.Since, To: times[0], Why: whyMissing}}
	}
	m, err := x.readUpTo(ctx, history, n, q)
	if lost, isGap := errors.AsType[*GapError](err); isGap {
		m = lost.Before
	} else if err != nil {
		m = Moment{} // A time in a gap needs no readable moment.
	}
	gaps := newest.Timeline.Gaps
	expected, isExpected := x.expected[history]
	if isExpected && expected.Until.Equal(newest.At) {
		gaps = slices.Concat(gaps, expected.Gaps)
	}
	for _, g := range gaps {
		if !q.At.IsZero() && g.Contains(q.At) && q.Affects(g) {
			return Moment{}, &GapError{Gap: g, Before: m, MayHaveEnded: g.To.IsZero() && !isExpected}
		}
	}
	return m, err
}

// readUpTo reads the moment number n of a history, and checks that no moment up to the time of a query is lost.
func (x *Index) readUpTo(ctx context.Context, history string, n int, q Query) (Moment, error) {
	times := x.times[history]
	m, err := x.source.ReadMoment(ctx, idOf(times[n-1], history))
	if errors.Is(err, ErrUnreadable) && n > 1 {
		return m, fmt.Errorf("%w; the moment before it has the ID %s", err, idOf(times[n-2], history))
	}
	if err != nil || n == len(times) || q.At.IsZero() {
		return m, err
	}

	next, err := x.source.ReadMoment(ctx, idOf(times[n], history))
	between := api.TimelineGap{From: m.At, To: times[n], Why: whyMissing}
	switch {
	case errors.Is(err, ErrUnreadable):
		// Only the next moment could tell whether others were between the two.
		between.Why = whyDamaged
		if q.At.Sub(m.At) > api.MomentEvery {
			return Moment{}, &GapError{Gap: between, Before: m}
		}
	case err != nil:
		return Moment{}, err
	case next.Previous.After(m.At) && q.At.After(m.At):
		return Moment{}, &GapError{Gap: between, Before: m}
	case !next.Previous.IsZero() && next.Previous.Before(m.At):
		// A former leader has stored m too late. The timeline continues the moment before it, and does not keep the data of m.
		return x.source.ReadMoment(ctx, idOf(next.Previous, history))
	}
	return m, nil
}

const (
	whyMissing = "moments are missing from the target"
	whyDamaged = "the next moment is damaged"
)
