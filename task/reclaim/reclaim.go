// Package reclaim decides what a node deletes when a disk fills. It frees all caches of a file system before it deletes
// any data there that cannot be made again. It needs no leader.
//
// Limits that apply however empty the disk is, such as expiry times, stay with the packages that own the data.
package reclaim

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

const (
	// maxReserve limits the reserve of a large disk.
	maxReserve = 10_000_000_000
	// cacheTimeout keeps an engine or a leader that does not answer from delaying the other sources for long.
	cacheTimeout = time.Minute
	// makeRoomBackoff keeps data that never fits from emptying the caches at each attempt.
	makeRoomBackoff = 24 * time.Hour
)

// Reserve returns the bytes that should stay free on a disk of a size.
func Reserve(size uint64) uint64 { return min(size/10, maxReserve) }

// IsLow reports whether a file system has less free space than its reserve.
func IsLow(fs api.FileSystem) bool { return fs.Free < Reserve(fs.Used+fs.Free) }

// Class says what is lost with the data of a Source. Sources are freed in the order of their classes.
type Class int

const (
	// Cache is data that the node can build or download again. It is also freed in order to keep UserData.
	Cache Class = iota
	// Spare is a second copy that the node would make again while there is room.
	Spare
	// UserData cannot be made again.
	UserData
)

// Source is one kind of data that a node may delete.
type Source struct {
	Name  string
	Class Class
	// Dirs returns the directories in which the source has data to delete. It is called every few seconds.
	Dirs func(context.Context) []string
	// IsDue reports whether the file system is too full to keep the data in fs.Dir.
	IsDue func(fs api.FileSystem) bool
	// Free deletes data in a directory, the least valuable data first, until isEnough is true or nothing is left.
	Free func(ctx context.Context, dir string, isEnough func() bool) error
	// Backoff is the delay after a call of Free that has not freed enough. It does not apply while UserData is at stake.
	Backoff time.Duration
}

// Measure returns the usage of the file system that has a directory, and a number that identifies that file system.
type Measure func(dir string) (fs api.FileSystem, device uint64, err error)

// Reclaimer frees space on the file systems of a node.
type Reclaimer struct {
	measure Measure
	log     *zap.Logger
	sources []Source
	changed notify.Chan

	// busy is a lock that a caller can stop waiting for. It guards the other fields, and the calls of sources.
	busy          chan struct{}
	backoffUntil  map[[2]string]time.Time // by the name of a source and a directory
	noRoomMadeFor map[string]time.Time    // when MakeRoom last failed, by directory
}

// New returns a Reclaimer without sources.
func New(measure Measure, log *zap.Logger) *Reclaimer {
	return &Reclaimer{
		measure:       measure,
		log:           log.Named("disk"),
		changed:       notify.NewChan(),
		busy:          make(chan struct{}, 1),
		backoffUntil:  map[[2]string]time.Time{},
		noRoomMadeFor: map[string]time.Time{},
	}
}

// Add adds sources before Run is called. Within a class, earlier sources are freed first.
func (r *Reclaimer) Add(sources ...Source) {
	r.sources = append(r.sources, sources...)
	slices.SortStableFunc(r.sources, func(a, b Source) int { return int(a.Class - b.Class) })
}

// Wake makes Run check the disks now, because a source has new data. It does nothing on a nil Reclaimer.
func (r *Reclaimer) Wake() {
	if r != nil {
		r.changed.Notify()
	}
}

// Run checks the disks every few seconds until ctx is canceled.
func (r *Reclaimer) Run(ctx context.Context) error {
	for {
		r.exclusively(ctx, func() {
			for _, places := range r.placesByDevice(ctx) {
				r.reclaim(ctx, places)
			}
		})
		select {
		case <-ctx.Done():
			return nil
		case <-r.changed:
		case <-poll.Next(poll.Relaxed):
		}
	}
}

// MakeRoom frees caches on the file system of a directory until new user data fits. It does nothing on a nil Reclaimer.
func (r *Reclaimer) MakeRoom(ctx context.Context, dir string, fits func() bool) {
	if r == nil || fits() {
		return
	}
	r.exclusively(ctx, func() {
		_, device, err := r.measure(dir)
		if err != nil || time.Since(r.noRoomMadeFor[dir]) < makeRoomBackoff {
			return
		}
		for _, p := range r.placesByDevice(ctx)[device] {
			if p.Class == Cache && !fits() {
				r.free(ctx, p, fits)
			}
		}
		if !fits() && ctx.Err() == nil {
			r.noRoomMadeFor[dir] = time.Now()
		}
	})
}

func (r *Reclaimer) exclusively(ctx context.Context, work func()) {
	select {
	case r.busy <- struct{}{}:
		defer func() { <-r.busy }()
		work()
	case <-ctx.Done():
	}
}

// place is the data of a source in one directory.
type place struct {
	Source
	dir string
}

func (p place) key() [2]string { return [2]string{p.Name, p.dir} }

// placesByDevice leaves out the directories that cannot be measured. Most exist only after their first use.
func (r *Reclaimer) placesByDevice(ctx context.Context) map[uint64][]place {
	all := map[uint64][]place{}
	for _, s := range r.sources {
		for _, dir := range s.Dirs(ctx) {
			if _, device, err := r.measure(dir); err == nil {
				all[device] = append(all[device], place{s, dir})
			}
		}
	}
	return all
}

// reclaim frees the places of one file system.
func (r *Reclaimer) reclaim(ctx context.Context, places []place) {
	// Data that becomes due during this call waits for the next call, which begins with the caches again.
	atStake := slices.DeleteFunc(slices.Clone(places), func(p place) bool { return p.Class != UserData || !r.isReady(p) })
	isDataAtStake := func() bool { return slices.ContainsFunc(atStake, r.isDue) }
	for _, p := range places {
		isNeeded := func() bool { return r.isDue(p) || p.Class == Cache && isDataAtStake() }
		if p.Class != UserData && (r.isReady(p) || isDataAtStake() && isNeeded()) {
			r.free(ctx, p, func() bool { return !isNeeded() })
		}
	}
	for _, p := range atStake {
		if r.isDue(p) {
			r.free(ctx, p, func() bool { return !r.isDue(p) })
		}
	}
}

func (r *Reclaimer) isDue(p place) bool {
	fs, _, err := r.measure(p.dir)
	return err == nil && p.IsDue(fs)
}

func (r *Reclaimer) isReady(p place) bool {
	return !time.Now().Before(r.backoffUntil[p.key()]) && r.isDue(p)
}

func (r *Reclaimer) free(ctx context.Context, p place, isEnough func() bool) {
	if ctx.Err() != nil {
		return
	}
	if p.Class != UserData {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cacheTimeout)
		defer cancel()
	}
	if err := p.Free(ctx, p.dir, isEnough); err != nil {
		r.log.Info("cannot free disk space", zap.String("source", p.Name), zap.String("directory", p.dir), zap.Error(err))
	}
	if !isEnough() {
		r.backoffUntil[p.key()] = time.Now().Add(p.Backoff)
	}
}
