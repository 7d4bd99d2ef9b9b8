package writes

import (
	"cmp"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// maxUntracked and maxRange limit the memory of a Watcher.
	maxUntracked = 1 << 16
	maxRange     = 16 << 30
	// pollMillis is the longest time between two reads of the events.
	pollMillis = 250
)

// Watcher receives the events of one file system. Once it may have missed an event, it has failed permanently, and
// reports the changes of all files as unknown. It is safe for concurrent use.
type Watcher struct {
	device      uint64
	processors  []int
	tracepoints []tracepoint
	rings       []*ring
	reader      sync.WaitGroup

	mu        sync.Mutex
	failure   error
	files     map[uint64][]*File // by inode
	untracked map[FileID]bool
}

// newWatcher starts to watch the file system of dir, and tests that the kernel reports each kind of write.
func newWatcher(dir string, device uint64, direct []source) (*Watcher, error) {
	w := &Watcher{device: device, files: map[uint64][]*File{}, untracked: map[FileID]bool{}}
	err := w.start(direct)
	if err == nil {
		err = w.selfTest(dir)
	}
	if err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *Watcher) start(direct []source) (err error) {
	if w.tracepoints, err = findTracepoints(direct); err != nil {
		return err
	}
	if w.processors, err = onlineProcessors(); err != nil {
		return err
	}
	for _, cpu := range w.processors {
		r := new(ring)
		w.rings = append(w.rings, r)
		if err := r.open(cpu, ringSize(len(w.processors)), w.device, w.tracepoints); err != nil {
			return err
		}
	}
	w.reader.Go(w.read)
	mapped, err := mappedInodes(w.device)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, inode := range mapped {
		w.untrack(FileID{inode, anyGeneration})
	}
	return err
}

func (w *Watcher) close() {
	w.mu.Lock()
	w.fail(os.ErrClosed)
	w.mu.Unlock()
	w.reader.Wait()
	for _, r := range w.rings {
		r.close()
	}
}

// TracksDirectIO reports whether the kernel says when a direct write is complete.
func (w *Watcher) TracksDirectIO() bool {
	return w.tracepoints[len(w.tracepoints)-1].effect == directDone
}

// read empties the buffers before they are full, until the Watcher has failed or is closed.
func (w *Watcher) read() {
	var fds []unix.PollFd
	for _, r := range w.rings {
		fds = append(fds, unix.PollFd{Fd: int32(r.fds[0]), Events: unix.POLLIN})
	}
	for isWorking := true; isWorking; {
		_, _ = unix.Poll(fds, pollMillis) // After an interruption, the buffers are only read earlier.
		w.mu.Lock()
		w.drain()
		w.fail(w.rings[0].checkUnfiltered())
		isWorking = w.failure == nil
		w.mu.Unlock()
	}
}

// Sync makes the files of the Watcher reflect all writes that have completed. It returns an error if the Watcher has failed.
func (w *Watcher) Sync() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failure != nil {
		return w.failure
	}
	w.drain()
	w.fail(w.rings[0].checkUnfiltered())
	for _, r := range w.rings {
		w.fail(r.checkEnabled())
	}
	if now, err := onlineProcessors(); !slices.Equal(now, w.processors) {
		w.fail(cmp.Or(err, errProcessors))
	}
	return w.failure
}

// The caller of the following methods holds w.mu.

func (w *Watcher) fail(err error) { w.failure = cmp.Or(w.failure, err) }

// drain handles the new events. Their order does not matter, so the buffers need not be merged.
func (w *Watcher) drain() {
	for _, r := range w.rings {
		if w.failure == nil {
			w.fail(r.drain(w.handleRecord))
		}
	}
}

func (w *Watcher) handleRecord(kind uint32, body []byte) {
	switch kind {
	case unix.PERF_RECORD_SAMPLE:
		event := body[4:] // The event follows its size, and begins with the ID of its tracepoint.
		for i := range w.tracepoints {
			if t := &w.tracepoints[i]; t.id == binary.NativeEndian.Uint16(event) {
				w.handleEvent(t.effect, uint64(t.inodeAt.read(event)), Range{t.offsetAt.read(event), t.lengthAt.read(event)})
			}
		}
	case unix.PERF_RECORD_MMAP2:
		if id, ok := mappedFile(body, w.device); ok {
			w.untrack(id)
		}
	case unix.PERF_RECORD_LOST, unix.PERF_RECORD_THROTTLE:
		w.fail(errLost)
	}
}

func (w *Watcher) handleEvent(e effect, inode uint64, r Range) {
	if e == untrackable || r.Length > maxRange {
		w.untrack(FileID{inode, anyGeneration})
		return
	}
	for _, f := range w.files[inode] {
		f.record(e, r)
	}
}

func (w *Watcher) untrack(id FileID) {
	w.untracked[id] = true
	if len(w.untracked) > maxUntracked {
		w.fail(errors.New("too many files were mapped into memory"))
	}
}
