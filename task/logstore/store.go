// Package logstore keeps the output of a node's tasks after their containers are removed: by service, compressed, and
// limited by size and age. The Collector copies lines from the engine into the Store. See DESIGN.md.
package logstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

const (
	serviceFile   = "service.json"
	limitsFile    = "limits.json"
	segmentSuffix = ".blocks"
)

var errDiskFull = errors.New("the disk is almost full")

// Store holds the logs in a directory, with one subdirectory for each service. It is safe for concurrent use.
type Store struct {
	dir      string
	disk     func(dir string) (api.FileSystem, error)
	log      *zap.Logger
	encoders sync.Pool // a pool, so that an idle node frees their memory

	mu       sync.Mutex
	services map[string]*service // by ID; nil until the directory has been read
	limits   api.LogLimits
}

// serviceRecord is the content of a service's serviceFile. Times are Unix times in nanoseconds.
type serviceRecord struct {
	api.LoggedService
	Dropped   int64  `json:",omitempty"` // the time of the newest line that was deleted because of a limit
	DroppedBy string `json:",omitempty"` // the flag of that limit
	Lost      int64  `json:",omitempty"` // when a container was last removed before its lines were stored
	LostWhy   string `json:",omitempty"`
}

type service struct {
	serviceRecord
	saved    serviceRecord // what the file has
	dir      string
	segments []segment // oldest first
	// started is when the last segment was created. It is zero if that segment may end with an incomplete block, which
	// is possible after a restart or a failed write.
	started time.Time
	number  int               // the highest number of a segment
	cursors map[string]cursor // by task ID; nil until the segments have been read
}

type segment struct {
	path     string
	size     int64
	modified time.Time
}

// NewStore returns the store in dir. The function disk measures the file system of a directory.
func NewStore(dir string, disk func(dir string) (api.FileSystem, error), log *zap.Logger) *Store {
	return &Store{dir: dir, disk: disk, log: log.Named("logs")}
}

// lock takes the store's lock, and reads the directory at the first call.
func (s *Store) lock() {
	s.mu.Lock()
	if s.services != nil {
		return
	}
	s.services = map[string]*service{}
	dirs, err := os.ReadDir(s.dir)
	s.warn("cannot read the log store", err)
	s.warn("cannot read the limits of the log store", readJSON(filepath.Join(s.dir, limitsFile), &s.limits))
	for _, d := range dirs {
		if d.IsDir() {
			s.warn("cannot read the stored logs of a service", s.service(api.LoggedService{ID: d.Name()}).load())
		}
	}
}

func (s *Store) warn(message string, err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn(message, zap.Error(err))
	}
}

func (s *Store) has(serviceID string) bool {
	s.lock()
	defer s.mu.Unlock()
	return s.services[serviceID] != nil
}

// service returns the entry of a service, which it creates if necessary.
func (s *Store) service(of api.LoggedService) *service {
	v := s.services[of.ID]
	if v == nil {
		v = &service{dir: filepath.Join(s.dir, of.ID)}
		s.services[of.ID] = v
	}
	v.LoggedService = of
	return v
}

func (v *service) load() error {
	files, err := os.ReadDir(v.dir)
	for _, f := range files {
		number, notSegment := strconv.Atoi(strings.TrimSuffix(f.Name(), segmentSuffix))
		if info, err := f.Info(); err == nil && notSegment == nil {
			v.segments = append(v.segments, segment{filepath.Join(v.dir, f.Name()), info.Size(), info.ModTime()})
			v.number = number
		}
	}
	err = errors.Join(err, readJSON(filepath.Join(v.dir, serviceFile), &v.serviceRecord))
	v.saved = v.serviceRecord
	return err
}

// save writes the service's record if it has changed.
func (v *service) save() error {
	if v.saved == v.serviceRecord {
		return nil
	}
	err := writeJSON(filepath.Join(v.dir, serviceFile), v.serviceRecord)
	if err == nil {
		v.saved = v.serviceRecord
	}
	return err
}

// resume returns the position up to which a task's lines are stored, and whether the store knows that position.
// Otherwise the position is behind the service's deleted lines, so that they are not collected again.
func (s *Store) resume(serviceID, taskID string) (c cursor, known bool) {
	s.lock()
	defer s.mu.Unlock()
	v := s.services[serviceID]
	if v == nil {
		return cursor{}, false
	}
	if v.cursors == nil {
		v.cursors = map[string]cursor{}
		for _, g := range v.segments {
			blocks, err := g.blocks()
			s.warn("cannot read a file of the log store", err)
			for _, b := range blocks {
				v.cursors[b.Task] = b.Cursor
			}
		}
	}
	c, known = v.cursors[taskID]
	if !known && v.Dropped != 0 {
		c.Time = v.Dropped + 1
	}
	return c, known
}

// forget drops the position of a task whose container was removed. If lost is not nil, it records a gap.
func (s *Store) forget(c Container, lost error) {
	s.lock()
	defer s.mu.Unlock()
	if v := s.services[c.Service.ID]; v != nil {
		delete(v.cursors, c.TaskID)
	}
	if lost != nil {
		v := s.service(c.Service)
		v.Lost, v.LostWhy = time.Now().UnixNano(), lost.Error()
		_ = v.save() // If the disk is full, prune tries again.
	}
}

// append writes a block, and then enforces the size limits.
func (s *Store) append(of api.LoggedService, d *draft) error {
	raw, err := s.encode(d)
	if err != nil {
		return err
	}
	s.lock()
	defer s.mu.Unlock()
	v := s.service(of)
	if err := os.MkdirAll(v.dir, 0o700); err != nil {
		return err
	}
	disk, err := s.disk(s.dir)
	if err != nil {
		return err
	}
	if disk.Free < min(disk.Size/20, maxReserve) {
		return errDiskFull
	}
	if err := v.save(); err != nil {
		return err
	}
	b := budgetOf(s.limits, disk)
	if err := v.write(raw, b); err != nil {
		v.started = time.Time{}
		return err
	}
	if v.cursors != nil {
		v.cursors[d.Task] = d.Cursor
	}
	s.shrink(b)
	return nil
}

func (v *service) write(raw []byte, b budget) error {
	now, mode := time.Now(), os.O_WRONLY|os.O_APPEND
	if len(v.segments) == 0 || b.endsSegment(v.segments[len(v.segments)-1].size, now.Sub(v.started)) {
		v.number++
		v.segments = append(v.segments, segment{path: filepath.Join(v.dir, fmt.Sprintf("%010d%s", v.number, segmentSuffix)), modified: now})
		v.started, mode = now, mode|os.O_CREATE|os.O_EXCL
	}
	g := &v.segments[len(v.segments)-1]
	f, err := os.OpenFile(g.path, mode, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	n, err := f.Write(raw)
	g.size, g.modified = g.size+int64(n), now
	return err
}

func readJSON(path string, into any) error {
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, into)
}

func writeJSON(path string, value any) error {
	raw, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, raw, 0o600)
}
