package fsevents

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pollMillis is how long the reader takes to notice that its queue is closed.
	pollMillis = 250
	// batchTime lets the kernel merge the events of a busy file. Its queue has room for 16,384 events by default, so
	// shortBatchTime follows a batch of more than largeBatch events.
	batchTime, shortBatchTime = 50 * time.Millisecond, 10 * time.Millisecond
	largeBatch                = 256
	// maxEventSize is more than two file handles and a name take.
	maxEventSize = 1 << 10
)

// queue reads the events of a whole file system. If the kernel's queue is full, it drops events, so that no application
// waits for the reader.
type queue struct {
	fd       int
	isClosed atomic.Bool
	reader   sync.WaitGroup

	mu            sync.Mutex
	buffer        []byte
	subscriptions []*Subscription
}

// CheckKernel returns an error if this process cannot get the events that it needs.
func CheckKernel() error {
	fd, err := newGroup()
	if err == nil {
		closeFD(fd)
	}
	return err
}

func newGroup() (int, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLOEXEC|unix.FAN_NONBLOCK|unix.FAN_REPORT_FID|unix.FAN_REPORT_DFID_NAME, unix.O_RDONLY)
	if err != nil {
		return 0, fmt.Errorf("fanotify of Linux 5.9 or later is not available: %w", err)
	}
	return fd, nil
}

func openQueue(dir string) (*queue, error) {
	fd, err := newGroup()
	if err != nil {
		return nil, err
	}
	if err := addMark(fd, dir); err != nil {
		closeFD(fd)
		return nil, err
	}
	q := &queue{fd: fd, buffer: make([]byte, 256<<10)}
	q.reader.Go(q.read)
	return q, nil
}

func addMark(fd int, dir string) error {
	mark := func(at int, path string) error {
		return unix.FanotifyMark(fd, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, allEvents, at, path)
	}
	err := mark(unix.AT_FDCWD, dir)
	if errors.Is(err, unix.EXDEV) {
		err = withTopSubvolume(dir, func(top int) error { return mark(top, ".") })
	}
	if err != nil {
		return fmt.Errorf("watch the file system with fanotify: %w", err)
	}
	return nil
}

// renewMark marks the file system of dir again if it was unmounted meanwhile, which removes the mark without an event.
func (q *queue) renewMark(dir string) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	marks, err := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(q.fd))
	if err != nil || bytes.Contains(marks, []byte("fanotify sdev:")) {
		return err
	}
	q.publish(event{mask: unix.FAN_Q_OVERFLOW})
	return addMark(q.fd, dir)
}

func (q *queue) close() {
	q.isClosed.Store(true)
	q.reader.Wait()
	closeFD(q.fd)
}

func (q *queue) add(s *Subscription) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.subscriptions = append(q.subscriptions, s)
}

func (q *queue) remove(s *Subscription) (left int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.subscriptions = slices.DeleteFunc(q.subscriptions, func(other *Subscription) bool { return other == s })
	return len(q.subscriptions)
}

// read empties the kernel's queue before it is full.
func (q *queue) read() {
	fds := []unix.PollFd{{Fd: int32(q.fd), Events: unix.POLLIN}}
	for !q.isClosed.Load() {
		q.mu.Lock()
		count := q.drain()
		q.mu.Unlock()
		switch {
		case count > largeBatch:
			time.Sleep(shortBatchTime)
		case count > 0:
			time.Sleep(batchTime)
		default: // A blocking system call keeps the Go runtime busy for a while, so it is only used on a quiet file system.
			_, _ = unix.Poll(fds, pollMillis) // After an interruption, the queue is only read earlier.
		}
	}
}

// drain passes the queued events to the subscriptions. The caller holds q.mu.
func (q *queue) drain() (count int) {
	self := os.Getpid()
	for {
		n, err := unix.Read(q.fd, q.buffer)
		if errors.Is(err, unix.EAGAIN) {
			return count
		}
		if err != nil {
			q.publish(event{mask: unix.FAN_Q_OVERFLOW})
			return count
		}
		for rest := q.buffer[:n]; len(rest) > 0; count++ {
			var e event
			e, rest = nextEvent(rest)
			// A subscriber opens the files that are reported, which must not report them again.
			if e.pid == self || e.mask&unix.FAN_ONDIR != 0 {
				e.mask &^= unix.FAN_OPEN
			}
			q.publish(e)
		}
		if n < len(q.buffer)-maxEventSize { // The queue was empty. Waiting for EAGAIN might never end on a busy file system.
			return count
		}
	}
}

func (q *queue) publish(e event) {
	for _, s := range q.subscriptions {
		s.record(e)
	}
}

// closeFD closes a descriptor that has no data to lose.
func closeFD(fd int) { _ = unix.Close(fd) }
