package logstore

import (
	"bytes"
	"encoding/binary"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// rotations reports when the engine starts a new log file. It asks inotify only for created files. Libraries such as
// fsnotify also subscribe to writes, which would wake the daemon for every line.
type rotations struct {
	rotated func(containerID string)
	reader  sync.WaitGroup

	mu         sync.Mutex
	closed     bool
	fd         int
	events     *os.File       // nil until the first directory is watched
	containers map[int]string // by watch descriptor
}

func newRotations(rotated func(containerID string)) *rotations {
	return &rotations{rotated: rotated, containers: map[int]string{}}
}

func (r *rotations) add(containerID, dir string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil
	}
	if r.events == nil {
		fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		if err != nil {
			return os.NewSyscallError("inotify_init1", err)
		}
		r.fd, r.events = fd, os.NewFile(uintptr(fd), "inotify")
		r.reader.Go(r.read)
	}
	watch, err := unix.InotifyAddWatch(r.fd, dir, unix.IN_CREATE)
	if err == nil {
		r.containers[watch] = containerID
	}
	return os.NewSyscallError("inotify_add_watch", err)
}

func (r *rotations) remove(containerID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for watch, id := range r.containers {
		if id == containerID {
			_, _ = unix.InotifyRmWatch(r.fd, uint32(watch)) // This fails if the directory was removed.
			delete(r.containers, watch)
		}
	}
}

func (r *rotations) read() {
	buf := make([]byte, 4096)
	for {
		n, err := r.events.Read(buf)
		if err != nil {
			return
		}
		for rest := buf[:n]; len(rest) >= unix.SizeofInotifyEvent; {
			watch, end := int(int32(binary.NativeEndian.Uint32(rest))), unix.SizeofInotifyEvent+int(binary.NativeEndian.Uint32(rest[12:]))
			name := bytes.TrimRight(rest[unix.SizeofInotifyEvent:end], "\x00")
			r.mu.Lock()
			if id, ok := r.containers[watch]; ok && bytes.HasSuffix(name, []byte(".log")) {
				r.rotated(id)
			}
			r.mu.Unlock()
			rest = rest[end:]
		}
	}
}

func (r *rotations) close() {
	r.mu.Lock()
	r.closed = true
	clear(r.containers)
	events := r.events
	r.mu.Unlock()
	if events != nil {
		_ = events.Close()
	}
	r.reader.Wait()
}
