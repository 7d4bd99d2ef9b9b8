package tree

import (
	"errors"

	"github.com/shoal-cluster/shoal/task/volume/fsevents"
)

// Baseline is the stored state of a directory that is captured repeatedly. While it tracks the directory, a capture visits
// only the paths that may have changed. The zero value is empty, and does not track.
type Baseline struct {
	files   Catalog
	tracker *tracker
}

// Files returns the stored files. The caller must not change them.
func (b *Baseline) Files() *Catalog { return &b.files }

// CheckTracking returns an error if the kernel cannot report the changed files of dir.
func CheckTracking(dir string) error {
	d, err := Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }()
	if !hasReliableStamps(d.fds[0]) {
		return errors.New("the file system is not ext4, XFS, btrfs or f2fs")
	}
	return fsevents.CheckKernel()
}

// Track starts to learn the changed files of dir from the kernel, unless that has been started already.
func (b *Baseline) Track(pool *fsevents.Pool, dir string) error {
	if b.tracker != nil {
		return nil
	}
	if err := CheckTracking(dir); err != nil {
		return err
	}
	t, err := newTracker(pool, dir, &b.files)
	b.tracker = t
	return err
}

// Untrack undoes Track.
func (b *Baseline) Untrack() {
	if b.tracker != nil {
		b.tracker.events.Close()
		b.tracker = nil
	}
}

// HasChangedSincePass reports whether the kernel has seen a change since the last pass of a capture began.
func (b *Baseline) HasChangedSincePass() bool {
	return b.tracker != nil && b.tracker.events.Pending() > 0
}

// Audit makes the next capture visit count more paths. Repeated calls go through all paths, and so find changes for which the
// kernel has no event.
func (b *Baseline) Audit(count int) {
	if b.tracker != nil {
		b.tracker.audit(count)
	}
}

// Advance records that the result of the last capture was stored.
func (b *Baseline) Advance(s Snapshot) {
	for path, i := range Differences(s.Replaced, s.Files) {
		if i < 0 {
			b.files.Remove(path)
		} else {
			b.files.Put(&s.Files[i], Stamp{})
		}
	}
	if b.tracker != nil {
		b.tracker.visited = pathSet{}
	}
}

// Reset records that other files are stored than the baseline has. The caller must not use files afterwards.
func (b *Baseline) Reset(files *Catalog) {
	if b.tracker != nil && !b.tracker.needsScan {
		b.tracker.due.addMissing(&b.files, files)
		b.tracker.due.addMissing(files, &b.files)
	}
	b.files = *files
}

type pathSet map[string]bool

// addMissing adds the files of one catalog that another catalog does not have with the same content.
func (s pathSet) addMissing(of, in *Catalog) {
	for f := range of.From(Root) {
		if other, _ := in.Get(f.Path); other == nil || !other.HasSameContent(f) {
			s[f.Path] = true
		}
	}
}
