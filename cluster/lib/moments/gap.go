package moments

import (
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// GapError says that the timeline includes a time, but does not promise data for it. An Offer may still stand for it.
type GapError struct {
	Gap api.TimelineGap
	// Before is the last moment up to the time, or the zero value.
	Before Moment
	// MayHaveEnded is set if the gap lasts at the end of a timeline that is not known to continue.
	MayHaveEnded bool
}

func (e *GapError) Error() string {
	text := "the continuous backup has a gap from " + e.Gap.From.UTC().Format(TimeFormat)
	if !e.Gap.To.IsZero() {
		text += " to " + e.Gap.To.UTC().Add(time.Second-1).Format(TimeFormat)
	}
	if e.Gap.Why != "" {
		text += " (" + e.Gap.Why + ")"
	}
	return text
}

// HasEndedBefore reports whether the timeline has ended before a scheduled backup began. Nothing closes the last gap of a
// continuous backup that was turned off.
func (e *GapError) HasEndedBefore(began time.Time) bool {
	return e.MayHaveEnded && began.After(e.Before.At)
}

// Offer is a moment or a scheduled backup that could be restored for a time in a gap.
type Offer struct {
	ID string
	// Until is the time of the oldest data that the restore would return.
	Until time.Time
	// IsPartial is set if some of the wanted data is missing.
	IsPartial bool
	// IsMoment is set for a moment. In a gap, its volumes and its code may have been read at different times.
	IsMoment bool
}

// StandsFor reports whether the offer has all data of a time to within api.MomentAccuracy, and that data fits together.
func (o Offer) StandsFor(wanted time.Time) bool {
	return !o.IsPartial && !o.IsMoment && !wanted.IsZero() && wanted.Sub(o.Until) <= api.MomentAccuracy
}

// Refusal returns the error for a time for which no offer stands. It names the offer with the newest data, and says how old
// that data is. flag is the flag of the user's command that takes an ID.
func (e *GapError) Refusal(wanted time.Time, flag string, offers ...Offer) error {
	advice := "choose a time outside the gap"
	if len(offers) > 0 {
		best := slices.MaxFunc(offers, compareOffers)
		advice += ", or accept older data with " + flag + " " + best.ID + best.describe(wanted)
	}
	if wanted.IsZero() {
		return fmt.Errorf("%w; %s", e, advice)
	}
	return fmt.Errorf("--at %s: %w; %s", wanted.UTC().Format(TimeFormat), e, advice)
}

func compareOffers(a, b Offer) int {
	switch {
	case a.IsPartial == b.IsPartial:
		return a.Until.Compare(b.Until)
	case a.IsPartial:
		return -1
	}
	return 1
}

func (o Offer) describe(wanted time.Time) string {
	switch {
	case o.IsPartial:
		return ", which does not have all of the data"
	case wanted.IsZero():
		return ""
	}
	age := (wanted.Sub(o.Until) + time.Second - 1).Truncate(time.Second)
	text := ", whose data is up to " + age.String() + " older than that time"
	if o.IsMoment {
		text += ", and may not fit together"
	}
	return text
}
