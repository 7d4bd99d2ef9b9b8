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

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
)

// Host implements Machine for the host that this process runs on. Each exclusive task has two files: its
// lease, and its gate. The gate is an empty file that the container mounts, so the engine cannot start the
// container if the gate file is missing.
type Host struct {
	// Dir is the directory for the lease and gate files. It is below /run, so that renewing a lease needs no
	// disk I/O.
	Dir string
	// Command is the command line, starting with the program name, that makes this program run Watch. Dir is
	// appended as the last argument.
	Command []string
}

const (
	leaseSuffix = ".lease"
	gateSuffix  = ".gate"
)

// record is the content of a lease's file.
type record struct {
	Lease
	// Boot is the kernel's boot ID when the lease was written. The lease's times are valid only for that
	// boot, which matters on hosts where /run is on a disk and survives a reboot.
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

// Leases implements Machine. If some lease files cannot be read, it returns the readable leases together with
// the error.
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
		case !errors.Is(err, fs.ErrNotExist): // a missing file means that the lease was released in the meantime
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
	_ = os.Remove(h.path(taskID + leaseSuffix)) // if the file cannot be removed, the lease still expires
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

// Gate creates the gate file that an exclusive task's container must mount, and returns its path. The file
// exists until done is called, because engines already check for the mount source when they create the
// container.
func (h Host) Gate(taskID string) (path string, done func(), err error) {
	return h.path(taskID + gateSuffix), func() { h.Close(taskID) }, h.Open(taskID)
}

// Clear kills all containers that have a lease, and removes all lease and gate files. It is used when a node
// has left its cluster.
func (h Host) Clear() error {
	leases, err := h.Leases()
	for id, l := range leases {
		end(h, id, l)
	}
	return errors.Join(err, os.RemoveAll(h.Dir))
}
