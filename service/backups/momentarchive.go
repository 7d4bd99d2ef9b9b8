package backups

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/moments"
)

// MomentArchive is the part of an Archive that holds continuous backups. Histories are passed by name.
type MomentArchive interface {
	moments.Source
	// Retrying returns the error after which a request to the target is being repeated, or nil.
	Retrying() error
	// PrepareMoments creates the place to which nodes write their changes.
	PrepareMoments(ctx context.Context) error
	// SaveState stores the cluster's state for moments. ReadState reads it by the returned ID.
	SaveState(ctx context.Context, history string, state io.WriterTo) (id string, bytes uint64, err error)
	// SaveMoment stores a moment, which makes it count.
	SaveMoment(ctx context.Context, m moments.Moment) error
	// PruneMoments removes the moments of a history that are older than its timeline, and then what no moment needs.
	PruneMoments(ctx context.Context, r MomentPruning) (MomentsPruned, error)
	// RemoveMoments removes all moments of some histories, and then what no moment needs.
	RemoveMoments(ctx context.Context, histories []string) (freed uint64, err error)
}

// MomentPruning is the request of PruneMoments.
type MomentPruning struct {
	History string
	// InUse has what future moments will refer to.
	InUse []moments.Need
	// Spare protects what was written in this time before the request, because the leader may not know of it yet.
	Spare time.Duration
}

// MomentsPruned is the result of PruneMoments.
type MomentsPruned struct {
	Freed uint64
	// Lost has the repositories of those needs in MomentPruning.InUse that the target does not have completely.
	Lost []string
}

// momentContents is moments.Moment.Contents. It is stored at the target, so its fields must not change.
type momentContents struct {
	Backup
	StateBytes uint64
}

// backupOf returns a moment as a backup, which is restored like any other.
func backupOf(m moments.Moment) (Backup, error) {
	var contents momentContents
	if err := json.Unmarshal(m.Contents, &contents); err != nil {
		return Backup{}, fmt.Errorf("read the description of moment %s: %w", m.ID(), err)
	}
	b := contents.Backup
	b.ID = m.ID()
	b.StateBytes = contents.StateBytes
	b.moment = &m
	return b, nil
}

// stateID returns the ID with which Archive.ReadState reads the state of a backup.
func (b Backup) stateID() string {
	if b.moment != nil {
		return b.moment.State
	}
	return b.ID
}

// newestMoments returns the last moment of each history.
func newestMoments(index *moments.Index) (all []Backup, _ error) {
	for _, m := range index.Newest {
		b, err := backupOf(m)
		if err != nil {
			return nil, err
		}
		all = append(all, b)
	}
	return all, nil
}
