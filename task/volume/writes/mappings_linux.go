package writes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// A write through a shared memory mapping causes no event. So a file is not tracked once it has had such a mapping.

// mappedFile decodes a PERF_RECORD_MMAP2, which mmap and mprotect cause. ok is true if the mapping can change a file of
// the device.
func mappedFile(record []byte, device uint64) (id FileID, ok bool) {
	order := binary.NativeEndian
	isOnDevice := unix.Mkdev(order.Uint32(record[32:]), order.Uint32(record[36:])) == device
	id = FileID{Inode: order.Uint64(record[40:]), generation: int64(order.Uint64(record[48:]))}
	isWritable := order.Uint32(record[56:])&unix.PROT_WRITE != 0
	isShared := order.Uint32(record[60:])&unix.MAP_SHARED != 0
	return id, isOnDevice && isWritable && isShared
}

// mappedInodes returns the files of a device that running processes can change through a mapping.
func mappedInodes(device uint64) (inodes []uint64, _ error) {
	const attempts = 100
	seen := map[string]bool{}
	// A process can pass its mappings to a child and exit, so the list is read until it has no new process.
	for range attempts {
		processes, err := os.ReadDir("/proc")
		if err != nil {
			return nil, err
		}
		before := len(seen)
		for _, p := range processes {
			if _, err := strconv.Atoi(p.Name()); err != nil || seen[p.Name()] {
				continue
			}
			seen[p.Name()] = true
			maps, err := readMaps(p.Name())
			if errors.Is(err, fs.ErrPermission) && mayInspectContainers() {
				continue // A process that is protected even from root belongs to the host.
			}
			if err != nil {
				return nil, fmt.Errorf("read the memory mappings of a process: %w", errors.Unwrap(err))
			}
			inodes = append(inodes, writableInodes(maps, device)...)
		}
		if len(seen) == before {
			return inodes, nil
		}
	}
	return nil, errors.New("processes start faster than their memory mappings can be read")
}

// mayInspectContainers reports whether the daemon may read the mappings of other users' processes.
func mayInspectContainers() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_SYS_PTRACE) != 0
}

// readMaps returns the mappings of a process. A thread that has exited shows none, even if it is the main thread.
func readMaps(pid string) (string, error) {
	dir := filepath.Join("/proc", pid, "task")
	threads, err := os.ReadDir(dir)
	if err != nil && !hasExited(err) {
		return "", err
	}
	for _, thread := range threads {
		maps, err := os.ReadFile(filepath.Join(dir, thread.Name(), "maps"))
		if !hasExited(err) && (err != nil || len(maps) > 0) {
			return string(maps), err
		}
	}
	return "", nil
}

func hasExited(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) }

func writableInodes(maps string, device uint64) (inodes []uint64) {
	name := fmt.Sprintf("%02x:%02x", unix.Major(device), unix.Minor(device))
	for line := range strings.Lines(maps) {
		fields := strings.Fields(line) // addresses, permissions, offset, device, inode, path
		if len(fields) < 5 || fields[3] != name || !strings.Contains(fields[1], "w") || !strings.HasSuffix(fields[1], "s") {
			continue
		}
		if inode, err := strconv.ParseUint(fields[4], 10, 64); err == nil {
			inodes = append(inodes, inode)
		}
	}
	return inodes
}
