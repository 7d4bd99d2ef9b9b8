package api

import (
	"slices"
	"time"
)

// A continuous backup stores moments between the full backups at a target. See service/backups/DESIGN.md.

const (
	// MomentEvery is the interval at which a continuous backup looks for changes.
	MomentEvery = 10 * time.Second
	// MomentAccuracy is the longest span of writes that a moment may miss.
	MomentAccuracy = 15 * time.Second
	// DefaultMomentSpan is how long moments are kept if a user has never chosen a span for a target.
	DefaultMomentSpan = 24 * time.Hour
	// MinMomentSpan and MaxMomentSpan limit that choice. A restore lists all moments, of which a day can have 8,640.
	MinMomentSpan, MaxMomentSpan = time.Minute, 35 * 24 * time.Hour
	// ContinuousStatusEvery is the longest time for which a working leader does not update a ContinuousStatus.
	ContinuousStatusEvery = time.Minute
)

// Timeline says to which times a continuous backup can return. It is stored at the target, so its fields must not change.
type Timeline struct {
	// Since is the earliest time that can be restored. Until is the time of the newest moment.
	Since, Until time.Time `json:",omitzero"`
	// Span is how long moments are kept.
	Span time.Duration
	// Gaps and Deployments are sorted with the oldest first.
	Gaps        []TimelineGap        `json:",omitempty"`
	Deployments []TimelineDeployment `json:",omitempty"`
}

// OpenGaps returns the gaps that have not ended.
func (t Timeline) OpenGaps() []TimelineGap {
	return slices.DeleteFunc(slices.Clone(t.Gaps), func(g TimelineGap) bool { return !g.To.IsZero() })
}

// TimelineGap is a span in which some data cannot be restored to within MomentAccuracy.
type TimelineGap struct {
	// Volumes names the affected data, and Stacks the stacks that use it. If Volumes is empty, everything is affected.
	Volumes []string `json:",omitempty"`
	Stacks  []string `json:",omitempty"`
	From    time.Time
	// To is the first time that can be restored again. It is zero while the gap lasts.
	To  time.Time `json:",omitzero"`
	Why string    `json:",omitempty"`
	// IsFirstCopy is set if nothing has failed, and the data is only new to the continuous backup.
	IsFirstCopy bool `json:",omitempty"`
}

// Contains reports whether a time is in the gap.
func (g TimelineGap) Contains(at time.Time) bool {
	return !at.Before(g.From) && (g.To.IsZero() || at.Before(g.To))
}

// AffectsStack reports whether the gap matters for a stack. The name "" stands for the whole cluster.
func (g TimelineGap) AffectsStack(stack string) bool {
	return stack == "" || len(g.Volumes) == 0 || slices.Contains(g.Stacks, stack)
}

// AffectsVolume reports whether the gap matters for a volume.
func (g TimelineGap) AffectsVolume(name string) bool {
	return len(g.Volumes) == 0 || slices.Contains(g.Volumes, name)
}

// TimelineDeployment marks the beginning of a release.
type TimelineDeployment struct {
	Stack   string
	Release uint64
	At      time.Time
}

// ContinuousStatus is the state of the continuous backup at a target.
type ContinuousStatus struct {
	Timeline Timeline
	// CheckedAt is when the leader has last updated the status. Data without an open gap was stored up to that time.
	CheckedAt time.Time
	// Problem describes a failure that causes no gap, such as moments that cannot be removed.
	Problem string `json:",omitempty"`
	// Slow lists the data whose changes are stored less often than every MomentEvery.
	Slow []SlowData `json:",omitempty"`
	// BytesPerDay estimates what a day of changes adds to the target. MeasuredFor is the time on which the estimate is
	// based, and is 0 until there is one.
	BytesPerDay uint64        `json:",omitempty"`
	MeasuredFor time.Duration `json:",omitempty"`
}

// IsStale reports whether no leader has worked on the continuous backup for a while.
func (s *ContinuousStatus) IsStale(now time.Time) bool {
	return now.Sub(s.CheckedAt) > 2*ContinuousStatusEvery
}

// SlowData is a volume for which the kernel or the file system makes MomentAccuracy impossible.
type SlowData struct {
	Volume   string
	Interval time.Duration
	Why      string
}

// ChangesReport is the part of a RepositoryReport that only a JobSaveChanges has.
type ChangesReport struct {
	// NeedsBase is set once the changes since the base would make a restore slow.
	NeedsBase bool `json:",omitempty"`
	// Interval is the time that the node needs between two jobs, and Slow says why. Both are set only above MomentEvery.
	Interval time.Duration `json:",omitempty"`
	Slow     string        `json:",omitempty"`
}

// These jobs make the moments of a continuous backup. They need Version07.
const (
	JobSaveBase    JobKind = "save-base"    // store the volume's files without a pause, as the start of a chain of changes
	JobSaveChanges JobKind = "save-changes" // store what has changed in each volume since its From, with a short pause
)

// IsContinuous reports whether the request asks for a continuous backup.
func (r FullBackupRequest) IsContinuous() bool { return r.Continuous != nil && *r.Continuous }
