package lease

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"shoal/internal/atomicfile"
)

// Host is the Machine that this process runs on. Each task has two files: its lease, and its gate,
// an empty file that the container mounts. Engines do not start a container without it.
type Host struct {
	// Dir has the files. It is below /run, so that renewals need no disk.
	Dir string
	// Command are the arguments, from the program's name on, with which this program calls Watch.
	// Dir is appended.
	Command []string
}

const (
	leaseSuffix = ".lease"
	gateSuffix  = ".gate"
)

// record is the content of a lease's file.
type record struct {
	Lease
	// Boot identifies the clock of its times, for hosts whose /run is on a disk.
	Boot string
}

func (h Host) path(name string) string { return filepath.Join(h.Dir, name) }

func bootID() (string, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return string(bytes.TrimSpace(id)), err
}

// Now implements Machine.
func (Host) Now() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}

// Leases implements Machine. With an error, it returns those that it could read.
func (h Host) Leases() (map[string]Lease, error) {
	files, err := os.ReadDir(h.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	leases, errs := map[string]Lease{}, []error{err}
	for _, f := range files {
		id, ok := strings.CutSuffix(f.Name(), leaseSuffix)
		if !ok {
			continue
		}
		switch l, err := h.read(f.Name()); {
		case err == nil:
			leases[id] = l
		case !errors.Is(err, fs.ErrNotExist): // released meanwhile
			errs = append(errs, fmt.Errorf("read %s: %w", h.path(f.Name()), err))
		}
	}
	return leases, errors.Join(errs...)
}

func (h Host) read(name string) (Lease, error) {
	text, err := os.ReadFile(h.path(name))
	if err != nil {
		return Lease{}, err
	}
	var r record
	if err := json.Unmarshal(text, &r); err != nil {
		return Lease{}, err
	}
	boot, err := bootID()
	if r.Boot != boot {
		r.Stop, r.Kill = 0, 0
	}
	return r.Lease, err
}

// Put implements Machine.
func (h Host) Put(taskID string, l Lease) error {
	boot, err := bootID()
	if err != nil {
		return err
	}
	text, err := json.Marshal(record{l, boot})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(h.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(h.path(taskID+leaseSuffix), text, 0o600)
}

// Remove implements Machine.
func (h Host) Remove(taskID string) {
	_ = os.Remove(h.path(taskID + leaseSuffix)) // one that remains runs out
}

// Open implements Machine.
func (h Host) Open(taskID string) error {
	if err := os.MkdirAll(h.Dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(h.path(taskID+gateSuffix), nil, 0o444)
}

// IsOpen implements Machine.
func (h Host) IsOpen(taskID string) bool {
	_, err := os.Stat(h.path(taskID + gateSuffix))
	return err == nil
}

// Close implements Machine.
func (h Host) Close(taskID string) bool { return os.Remove(h.path(taskID+gateSuffix)) == nil }

// Gate returns the file that a task's container has to mount. It exists until done is called,
// because engines also look for it when they create the container.
func (h Host) Gate(taskID string) (path string, done func(), err error) {
	return h.path(taskID + gateSuffix), func() { h.Close(taskID) }, h.Open(taskID)
}

// Clear kills the containers that have a lease, and removes all files. It is for a node that has
// left its cluster.
func (h Host) Clear() error {
	leases, err := h.Leases()
	for id, l := range leases {
		end(h, id, l)
	}
	return errors.Join(err, os.RemoveAll(h.Dir))
}
