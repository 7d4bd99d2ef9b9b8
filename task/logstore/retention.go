package logstore

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	defaultKeep = 14 * 24 * time.Hour
	defaultSize = 100 << 20
	defaultDisk = 10
	// maxReserve is the free space that the store leaves to tasks and to raft. On a small disk, it leaves 5 %.
	maxReserve = 256 << 20
	// segmentsPerLimit is the number of segments in a full log. A limit deletes whole segments.
	segmentsPerLimit = 16
)

// budget holds the limits in effect.
type budget struct {
	keep           time.Duration
	service, total int64
}

func budgetOf(l api.LogLimits, disk api.FileSystem) budget {
	return budget{keep: cmp.Or(l.Keep, defaultKeep), service: cmp.Or(l.Size, defaultSize), total: int64(disk.Size/100) * int64(cmp.Or(l.Disk, defaultDisk))}
}

func (b budget) endsSegment(size int64, age time.Duration) bool {
	return size >= min(b.service, b.total)/segmentsPerLimit || age >= b.keep/segmentsPerLimit
}

// setLimits also saves the limits, so that a daemon that starts without managers does not delete logs by the defaults.
func (s *Store) setLimits(l api.LogLimits) {
	s.lock()
	defer s.mu.Unlock()
	if l != s.limits {
		s.limits = l
		s.warn("cannot save the limits of the log store", writeJSON(filepath.Join(s.dir, limitsFile), l))
	}
}

func (s *Store) isOff() bool {
	s.lock()
	defer s.mu.Unlock()
	return s.limits.Off
}

// prune enforces all limits. The record of a service without lines stays for another period, to explain the gap.
func (s *Store) prune(now time.Time) {
	s.lock()
	defer s.mu.Unlock()
	if len(s.services) == 0 {
		return
	}
	disk, err := s.disk(s.dir)
	if err != nil {
		s.warn("cannot measure the disk of the log store", err)
		return
	}
	b := budgetOf(s.limits, disk)
	for id, v := range s.services {
		for len(v.segments) > 0 && now.Sub(v.segments[0].modified) > b.keep {
			s.dropOldest(v, "--logs-keep")
		}
		if now.Sub(utc(v.Lost)) > b.keep { // The missing lines would have expired by now.
			v.Lost, v.LostWhy = 0, ""
		}
		isObsolete := len(v.segments) == 0 && now.Sub(time.Unix(0, max(v.Dropped, v.Lost)))/2 > b.keep
		if s.limits.Off || isObsolete {
			s.warn("cannot remove the logs of a service", os.RemoveAll(v.dir))
			delete(s.services, id)
			continue
		}
		_ = v.save() // The next call tries again.
	}
	s.shrink(b)
}

// shrink enforces the size limits. It always deletes from the largest log, so a noisy service cannot push out the
// lines of a service that uses less space.
func (s *Store) shrink(b budget) {
	for {
		var largest *service
		var most, total int64
		for _, v := range s.services {
			var size int64
			for _, g := range v.segments {
				size += g.size
			}
			total += size
			if size > most {
				largest, most = v, size
			}
		}
		switch {
		case most > b.service:
			s.dropOldest(largest, "--logs-size")
		case total > b.total && b.total > 0: // Some file systems report no size.
			s.dropOldest(largest, "--logs-disk")
		default:
			return
		}
	}
}

func (s *Store) dropOldest(v *service, limit string) {
	oldest := v.segments[0]
	blocks, _ := oldest.blocks() // A damaged file is deleted, too.
	for _, b := range blocks {
		// A time in the future would keep new lines from being collected.
		v.Dropped, v.DroppedBy = max(v.Dropped, min(b.Last, time.Now().UnixNano())), limit
	}
	_ = v.save() // If the disk is full, prune tries again.
	s.warn("cannot remove old logs", os.Remove(oldest.path))
	v.segments = v.segments[1:]
}
