// Package fsevents learns from fanotify which files and directory entries of a file system may have changed. Whenever it
// could have missed an event, it says so. See ../DESIGN.md.
package fsevents

import (
	"bytes"
	"encoding/binary"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"
)

// ID identifies a file under all its names. It is a hash of the kernel's file handle, so a collision only causes an event
// for a file that has not changed.
type ID uint64

// Identify returns the ID of an open file. An O_PATH descriptor is enough.
func Identify(fd int) (ID, error) {
	handle, _, err := unix.NameToHandleAt(fd, "", unix.AT_EMPTY_PATH)
	if err != nil {
		return 0, err
	}
	return ID(xxh3.Hash(handle.Bytes())), nil
}

const (
	entryEvents  = unix.FAN_CREATE | unix.FAN_DELETE | unix.FAN_MOVED_FROM | unix.FAN_MOVED_TO
	changeEvents = unix.FAN_MODIFY | unix.FAN_ATTRIB | unix.FAN_CLOSE_WRITE
	allEvents    = entryEvents | changeEvents | unix.FAN_OPEN | unix.FAN_ONDIR
)

// event is a notification of the kernel; see fanotify(7).
type event struct {
	mask      uint64
	pid       int
	file, dir ID
	name      []byte // the name of an entry of dir
}

// nextEvent decodes the first event in b.
func nextEvent(b []byte) (e event, rest []byte) {
	const handleSizeAt, handleAt = 12, 20
	order := binary.NativeEndian
	length := order.Uint32(b)
	e.mask = order.Uint64(b[8:])
	e.pid = int(order.Uint32(b[20:]))
	for records := b[order.Uint16(b[6:]):length]; len(records) > 0; {
		record := records[:order.Uint16(records[2:])]
		records = records[len(record):]
		end := handleAt + order.Uint32(record[handleSizeAt:])
		id := ID(xxh3.Hash(record[handleAt:end]))
		name, _, _ := bytes.Cut(record[end:], []byte{0})
		// A directory's own event comes with the name ".".
		if record[0] == unix.FAN_EVENT_INFO_TYPE_DFID_NAME && string(name) != "." {
			e.dir = id
			e.name = name
		} else {
			e.file = id
		}
	}
	return e, b[length:]
}
