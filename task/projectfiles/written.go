package projectfiles

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
)

const (
	// pollEvery is how often the copies that the kernel does not watch are searched for written files.
	pollEvery = 2 * time.Second
	// recheckEvery applies to the other copies. The kernel does not report writes to a mapped file.
	recheckEvery = time.Minute
	// restFactor limits CPU use: after a search, Watch sleeps restFactor times as long as the search took.
	restFactor = 10
)

// ReportTo calls report with the sorted IDs of the folders that have written files, now and whenever they may have changed.
func (s *Store) ReportTo(report func(folders []string)) {
	s.searchAll(func(string) {})
	s.mu.Lock()
	s.report = report
	s.mu.Unlock()
	s.publish()
}

// Watch notices the first write to each folder, until ctx is canceled. It is idle while no folder waits for one. If
// pollOnly is true, Watch does not use inotify.
func (s *Store) Watch(ctx context.Context, pollOnly bool) error {
	kernel := writeWatcher{notify: s.changed.Notify}
	defer kernel.close()
	for {
		var interval time.Duration
		start := time.Now()
		s.searchAll(func(name string) {
			if pollOnly || kernel.add(name) != nil {
				interval = pollEvery
			} else if interval == 0 {
				interval = recheckEvery
			}
		})
		s.publish()
		var again <-chan time.Time
		if interval > 0 {
			again = poll.Next(interval)
		}
		notify.Sleep(ctx, min(restFactor*time.Since(start), pollEvery))
		select {
		case <-ctx.Done():
			return nil
		case <-s.changed:
		case <-again:
		}
	}
}

// Exited looks for the last writes of a container, so that the leader learns of them before it learns of the exit.
func (s *Store) Exited(sources []string) {
	for _, source := range sources {
		if name, _, ok := s.parse(source); ok {
			s.search(name, func(string) {})
			s.publish()
		}
	}
}

func (s *Store) searchAll(watch func(name string)) {
	entries, _ := os.ReadDir(s.dir) // The directory does not exist before its first use.
	for _, e := range entries {
		s.search(e.Name(), watch)
	}
}

// search records whether a folder has written files. It calls watch for each directory and mounted file before it reads it.
func (s *Store) search(name string, watch func(name string)) {
	s.work.Lock()
	defer s.work.Unlock()
	s.mu.Lock()
	isKnown := s.written[name]
	s.mu.Unlock()
	dir := filepath.Join(s.dir, name)
	if isKnown || !isHash(name) || !isDir(dir) {
		return
	}
	// Collect reads the same folders, and reports those that are damaged.
	_ = withFolder(dir, func(f *folder) error {
		for _, version := range f.versions() {
			if !f.state.Unwritten && !f.state.Copies[version].Idle && f.isWritten(version, watch) {
				s.setWritten(name, true)
				_ = f.adjustToTransfer() // The folder may have no anchor yet.
				break
			}
		}
		return nil
	})
}

func (f *folder) isWritten(version string, watch func(name string)) bool {
	top := filepath.Join(f.dir, filesDir, version)
	watch(top)
	err := f.scan(version, func(e scanned) error {
		if e.info.IsDir() {
			watch(filepath.Join(top, e.name))
		} else if e.written {
			return fs.SkipAll
		}
		return nil
	})
	return errors.Is(err, fs.SkipAll)
}

func (s *Store) setWritten(name string, isWritten bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isWritten {
		s.written[name] = true
	} else {
		delete(s.written, name)
	}
}

// publish reports the folders that have written files, or have become a volume whose data is on this node.
func (s *Store) publish() {
	s.work.Lock()
	defer s.work.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report == nil {
		return
	}
	var folders []string
	entries, _ := os.ReadDir(s.dir) // The directory does not exist before its first use.
	for _, e := range entries {
		if s.written[e.Name()] || e.Type() == fs.ModeSymlink && hasEntries(filepath.Join(s.dir, e.Name())) {
			folders = append(folders, e.Name())
		}
	}
	s.report(folders)
}
