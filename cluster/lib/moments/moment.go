// Package moments has the records of continuous backups, and finds the record for a time. The leader writes them, and both
// the leader and readers without a cluster use them.
package moments

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
)

// Moment says which snapshots are the cluster at one time. It is stored at the target, so its fields must not change.
type Moment struct {
	// At is the earliest time at which everything in the moment had happened. It has whole milliseconds.
	At time.Time
	// Previous is At of the moment that was stored before. It reveals moments that are missing.
	Previous time.Time `json:",omitzero"`
	History  backuprules.History
	// Every and Node are as in backuprules.Backup.
	Every time.Duration
	Node  string
	// State is the catalog's snapshot with the cluster's state. Images has the snapshots of the built images.
	State   string
	Images  []string          `json:",omitempty"`
	Volumes map[string]Volume `json:",omitempty"`
	// Timeline and Earlier describe the moments before this one, so that a reader needs only the newest moment.
	Timeline api.Timeline
	Earlier  []Need `json:",omitempty"`
	// Contents describes the moment as a full backup, in the format of package backups.
	Contents json.RawMessage
}

// Volume is the data of a volume or host path in a moment.
type Volume struct {
	// Snapshot includes all earlier snapshots with the same Base.
	Snapshot, Base string
	// Group is the same for the volumes that are restored together.
	Group string
}

// These are the values of Need.Repository that are not the name of a volume.
const (
	StateRepository  = "_catalog"
	ImagesRepository = "_images"
)

// Need is a snapshot that a moment refers to.
type Need struct {
	Repository, Snapshot string
	// Until is the time of the first moment that no longer needs the snapshot, or zero.
	Until time.Time `json:",omitzero"`
}

// ID returns the name of the moment, which has the form of a backup's ID.
func (m Moment) ID() string { return idOf(m.At, m.History.Name()) }

func idOf(at time.Time, history string) string { return fmt.Sprint(at.UnixMilli(), "-", history) }

// ParseID returns the time of a moment, and the name of its history.
func ParseID(id string) (at time.Time, history string, ok bool) {
	number, history, _ := strings.Cut(id, "-")
	millis, err := strconv.ParseInt(number, 10, 64)
	at = time.UnixMilli(millis).UTC()
	return at, history, err == nil && history != "" && idOf(at, history) == id
}

// ForRules describes the moment to package backuprules.
func (m Moment) ForRules() backuprules.Backup {
	return backuprules.Backup{ID: m.ID(), At: m.At, History: m.History, Node: m.Node, Every: m.Every}
}

// Needs returns all snapshots that the moments of the timeline refer to.
func (m Moment) Needs() []Need { return slices.Concat(m.Earlier, m.ownNeeds()) }

func (m Moment) ownNeeds() []Need {
	needs := []Need{{Repository: StateRepository, Snapshot: m.State}}
	for _, image := range m.Images {
		needs = append(needs, Need{Repository: ImagesRepository, Snapshot: image})
	}
	for name, v := range m.Volumes {
		needs = append(needs, Need{Repository: name, Snapshot: v.Snapshot})
	}
	return needs
}

// Follow returns the moment as the successor of another one, which is the zero value for the first moment. It drops what
// is older than the timeline's span.
func (m Moment) Follow(last Moment) Moment {
	m.Previous = last.At
	m.Timeline.Until = m.At
	m.Timeline.Since = m.At
	if !last.At.IsZero() {
		m.Timeline.Since = slices.MaxFunc([]time.Time{last.Timeline.Since, m.At.Add(-m.Timeline.Span)}, time.Time.Compare)
		m.Earlier = slices.Concat(last.Earlier, m.released(last))
	}
	since := m.Timeline.Since
	m.Earlier = slices.DeleteFunc(m.Earlier, func(n Need) bool { return !n.Until.After(since) })
	m.Timeline.Gaps = slices.DeleteFunc(slices.Clone(m.Timeline.Gaps), func(g api.TimelineGap) bool {
		return !g.To.IsZero() && !g.To.After(since)
	})
	m.Timeline.Deployments = slices.DeleteFunc(slices.Clone(m.Timeline.Deployments), func(d api.TimelineDeployment) bool {
		return d.At.Before(since)
	})
	return m
}

// released returns what the last moment needs, and this moment does not include.
func (m Moment) released(last Moment) (needs []Need) {
	own := m.ownNeeds()
	for _, n := range last.ownNeeds() {
		now, isVolume := m.Volumes[n.Repository]
		isContinued := isVolume && now.Base == last.Volumes[n.Repository].Base
		if !isContinued && !slices.Contains(own, n) {
			n.Until = m.At
			needs = append(needs, n)
		}
	}
	return needs
}
