package writes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// effect is what an event means for a file.
type effect int

const (
	written     effect = iota // a range has new data
	directDone                // a direct read or write has completed; its offset is the end of the range
	zeroing                   // a range is about to become zeros
	truncated                 // any part of the file may have changed
	untrackable               // the file is about to change, and no event will say when that is done
)

// source describes a tracepoint. offset and length are the names of its fields, if it has a range.
type source struct {
	name           string
	effect         effect
	offset, length string
	filter         string
}

func ext4Sources() []source {
	return []source{
		{name: "ext4/ext4_da_write_end", effect: written, offset: "pos", length: "len"},
		{name: "ext4/ext4_write_end", effect: written, offset: "pos", length: "len"},
		{name: "ext4/ext4_journalled_write_end", effect: written, offset: "pos", length: "len"},
		{name: "ext4/ext4_punch_hole", effect: zeroing, offset: "offset", length: "len"},
		{name: "ext4/ext4_zero_range", effect: zeroing, offset: "offset", length: "len"},
		{name: "ext4/ext4_truncate_exit", effect: truncated},
		{name: "ext4/ext4_collapse_range", effect: untrackable},
		{name: "ext4/ext4_insert_range", effect: untrackable},
	}
}

// directSources returns the tracepoints for direct I/O, for the newest kernels first. One of them is enough.
func directSources() []source {
	const onlyWrites = " && flags & 1" // IOMAP_WRITE
	return []source{
		{name: "iomap/iomap_dio_complete", effect: directDone, offset: "pos", length: "ret"},
		{name: "iomap/iomap_iter", effect: untrackable, filter: onlyWrites},
		{name: "iomap/iomap_apply", effect: untrackable, filter: onlyWrites},
	}
}

// tracepoint is a source with the layout that its events have in the running kernel.
type tracepoint struct {
	source
	id                          uint16
	inodeAt, offsetAt, lengthAt field
}

// field is the position of a number in an event. The zero value reads as 0.
type field struct {
	offset, size int
	isSigned     bool
}

func (f field) read(event []byte) int64 {
	switch {
	case f.size == 0:
		return 0
	case f.size == 8:
		return int64(binary.NativeEndian.Uint64(event[f.offset:]))
	case f.isSigned:
		return int64(int32(binary.NativeEndian.Uint32(event[f.offset:])))
	}
	return int64(binary.NativeEndian.Uint32(event[f.offset:]))
}

// findTracepoints returns the tracepoints of ext4, followed by the first of direct that the kernel has.
func findTracepoints(direct []source) ([]tracepoint, error) {
	events := "/sys/kernel/tracing/events"
	if _, err := os.Stat(events); err != nil {
		mount, err := mountTracefs()
		if err != nil {
			return nil, fmt.Errorf("mount tracefs: %w", err)
		}
		defer closeFD(mount)
		events = fmt.Sprintf("/proc/self/fd/%d/events", mount)
	}
	var all []tracepoint
	for _, s := range ext4Sources() {
		t, err := readFormat(events, s)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	for _, s := range direct {
		if t, err := readFormat(events, s); !errors.Is(err, fs.ErrNotExist) {
			return append(all, t), err
		}
	}
	return nil, errors.New("the kernel has no tracepoint for direct I/O")
}

// mountTracefs returns a mount that is not attached to any directory, and ends when it is closed.
func mountTracefs() (int, error) {
	config, err := unix.Fsopen("tracefs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, err
	}
	defer closeFD(config)
	if err := unix.FsconfigCreate(config); err != nil {
		return 0, err
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
}

func readFormat(events string, s source) (tracepoint, error) {
	t := tracepoint{source: s}
	format, err := os.ReadFile(filepath.Join(events, s.name, "format"))
	if err != nil {
		return t, fmt.Errorf("tracepoint %s: %w", s.name, errors.Unwrap(err))
	}
	fields := map[string]field{}
	for line := range strings.Lines(string(format)) {
		if _, err := fmt.Sscanf(line, "ID: %d", &t.id); err == nil {
			continue
		}
		// An example of a line is "field:loff_t pos; offset:24; size:8; signed:1;".
		declaration, layout, _ := strings.Cut(line, ";")
		var f field
		if _, err := fmt.Sscanf(layout, " offset:%d; size:%d; signed:%t;", &f.offset, &f.size, &f.isSigned); err == nil {
			fields[declaration[strings.LastIndex(declaration, " ")+1:]] = f
		}
	}
	for _, name := range []string{"ino", s.offset, s.length} {
		if size := fields[name].size; name != "" && size != 4 && size != 8 {
			return t, fmt.Errorf("tracepoint %s has no number named %q", s.name, name)
		}
	}
	t.inodeAt = fields["ino"]
	t.offsetAt = fields[s.offset]
	t.lengthAt = fields[s.length]
	return t, nil
}

// closeFD closes a descriptor that has no data to lose.
func closeFD(fd int) { _ = unix.Close(fd) }
