package fsevents

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"

	"golang.org/x/sys/unix"
)

const defaultMaxEvents = 1 << 18

// Entry is a name in a directory.
type Entry struct {
	Dir  ID
	Name string
}

// Events says what has happened between two calls of Take. The kernel reports a change after it was made.
type Events struct {
	// Entries were created, removed or replaced.
	Entries map[Entry]bool
	// Changed has the files and directories whose data or metadata may have changed.
	Changed map[ID]bool
	// Opened has the files that another process has opened. Writes through a memory mapping and asynchronous writes cause no
	// event until the file is closed.
	Opened map[ID]bool
	// AreLost is set if anything may have changed.
	AreLost bool
}

// Count returns the number of changed entries and files. It is the largest number if events were lost.
func (e Events) Count() int {
	if e.AreLost {
		return math.MaxInt
	}
	return len(e.Entries) + len(e.Changed)
}

func noEvents() Events {
	return Events{Entries: map[Entry]bool{}, Changed: map[ID]bool{}, Opened: map[ID]bool{}}
}

// Pool shares one queue of the kernel for each file system. The zero value is ready to use.
type Pool struct {
	// MaxEvents limits the memory of a subscription: more events between two calls of Take count as lost. 0 chooses a default.
	MaxEvents int

	mu     sync.Mutex
	queues map[uint64]*queue // by device
}

// Subscription collects the events of some files for one reader.
type Subscription struct {
	pool   *Pool
	device uint64
	queue  *queue
	wants  func(ID) bool
	limit  int
	events Events // guarded by queue.mu
}

// Subscribe starts to collect events on the file system of dir. wants selects the files and directories, and is called on
// other goroutines, too.
func (p *Pool) Subscribe(dir string, wants func(ID) bool) (*Subscription, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &Subscription{pool: p, device: uint64(st.Dev), wants: wants, limit: p.MaxEvents, events: noEvents()}
	if p.queues[s.device] == nil {
		q, err := openQueue(dir)
		if err != nil {
			return nil, err
		}
		if err := selfTest(q, dir); err != nil {
			q.close()
			return nil, fmt.Errorf("test fanotify: %w", err)
		}
		if p.queues == nil {
			p.queues = map[uint64]*queue{}
		}
		p.queues[s.device] = q
	}
	s.queue = p.queues[s.device]
	s.queue.add(s)
	return s, nil
}

// selfTest returns an error unless the change of an unnamed file is reported under the ID that Identify returns.
func selfTest(q *queue, dir string) error {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	defer closeFD(fd)
	id, err := Identify(fd)
	if err != nil {
		return err
	}
	s := &Subscription{queue: q, wants: func(other ID) bool { return other == id }, events: noEvents()}
	q.add(s)
	defer q.remove(s)
	if err := unix.Ftruncate(fd, 1); err != nil {
		return err
	}
	if !s.Take().Changed[id] {
		return errors.New("the kernel has not reported a change")
	}
	return nil
}

// Close ends the subscription.
func (s *Subscription) Close() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.queue.remove(s) == 0 {
		delete(s.pool.queues, s.device)
		s.queue.close()
	}
}

// Confirm makes sure that events still arrive from the file system of dir. If they did not, the next Take reports them as lost.
func (s *Subscription) Confirm(dir string) error { return s.queue.renewMark(dir) }

// Take returns the events of all system calls that have returned since the last call.
func (s *Subscription) Take() Events {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.queue.drain()
	taken := s.events
	s.events = noEvents()
	return taken
}

// Pending returns the number of changes since the last Take.
func (s *Subscription) Pending() int {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.queue.drain()
	return s.events.Count()
}

func (s *Subscription) record(e event) {
	all := &s.events
	isFull := len(all.Entries)+len(all.Changed)+len(all.Opened) > cmp.Or(s.limit, defaultMaxEvents)
	if all.AreLost || e.mask&unix.FAN_Q_OVERFLOW != 0 || isFull {
		*all = Events{AreLost: true}
		return
	}
	if e.mask&entryEvents != 0 && s.wants(e.dir) {
		all.Entries[Entry{e.dir, string(e.name)}] = true
	}
	switch {
	case e.mask&(changeEvents|unix.FAN_OPEN) == 0 || all.Changed[e.file] || !s.wants(e.file):
	case e.mask&changeEvents != 0:
		all.Changed[e.file] = true
	default:
		all.Opened[e.file] = true
	}
}
