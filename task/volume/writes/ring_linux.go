package writes

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	recordHeader = 8
	maxRecord    = 8 << 10 // The largest record is that of a memory mapping, which includes a path.
)

var (
	errLost       = errors.New("the kernel has dropped events")
	errProcessors = errors.New("a processor was added, removed or suspended")
)

// ring is the buffer into which the kernel writes the events of one processor; see perf_event_open(2). If the buffer is
// full, the kernel drops events, so an application never waits for the reader.
type ring struct {
	fds     []int // one for each tracepoint; the first one owns the buffer
	memory  []byte
	enabled uint64 // for how many nanoseconds the events had been enabled at the last check
}

// ringSize returns the size of each processor's buffer: 4 MiB, or less on a large machine.
func ringSize(processors int) int {
	size := 4 << 20
	for size*processors > 32<<20 && size > 512<<10 {
		size /= 2
	}
	return size
}

// open starts to record the events of a device, and all new memory mappings. The ring must be closed even after an error.
func (r *ring) open(cpu, size int, device uint64, tracepoints []tracepoint) error {
	for i, t := range tracepoints {
		attr := unix.PerfEventAttr{
			Type:        unix.PERF_TYPE_TRACEPOINT,
			Size:        unix.PERF_ATTR_SIZE_VER5,
			Config:      uint64(t.id),
			Sample:      1,
			Sample_type: unix.PERF_SAMPLE_RAW,
			Read_format: unix.PERF_FORMAT_TOTAL_TIME_ENABLED,
			Bits:        unix.PerfBitDisabled | unix.PerfBitWatermark,
			Wakeup:      uint32(size / 8),
		}
		if i == 0 {
			attr.Bits |= unix.PerfBitMmap | unix.PerfBitMmapData | unix.PerfBitMmap2
		}
		fd, err := unix.PerfEventOpen(&attr, -1, cpu, -1, unix.PERF_FLAG_FD_CLOEXEC)
		if err != nil {
			return fmt.Errorf("open tracepoint %s: %w", t.name, err)
		}
		r.fds = append(r.fds, fd)
		if i == 0 {
			r.memory, err = unix.Mmap(fd, 0, os.Getpagesize()+size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		} else {
			err = unix.IoctlSetInt(fd, unix.PERF_EVENT_IOC_SET_OUTPUT, r.fds[0])
		}
		if err == nil {
			// Inside the kernel, the minor number of a device has 20 bits.
			filter := fmt.Appendf(nil, "dev == %d%s\x00", unix.Major(device)<<20|unix.Minor(device), t.filter)
			err = ioctl(fd, unix.PERF_EVENT_IOC_SET_FILTER, unsafe.Pointer(&filter[0]))
		}
		if err == nil {
			err = unix.IoctlSetInt(fd, unix.PERF_EVENT_IOC_ENABLE, 0)
		}
		if err != nil {
			return fmt.Errorf("enable tracepoint %s: %w", t.name, err)
		}
	}
	return nil
}

func (r *ring) close() {
	_ = unix.Munmap(r.memory) // This fails only if open has failed.
	for _, fd := range r.fds {
		closeFD(fd)
	}
}

// drain passes all new records to handle.
func (r *ring) drain(handle func(kind uint32, body []byte)) error {
	control := (*unix.PerfEventMmapPage)(unsafe.Pointer(&r.memory[0]))
	data := r.memory[os.Getpagesize():]
	size := uint64(len(data))
	head := atomic.LoadUint64(&control.Data_head)
	tail := control.Data_tail
	if head < tail { // The position of a 32-bit kernel has wrapped around.
		return errLost
	}
	for at := tail; at < head; {
		record := data[at%size:]
		length := int(binary.NativeEndian.Uint16(record[6:]))
		if length > len(record) {
			record = append(append(make([]byte, 0, length), record...), data[:length-len(record)]...)
		}
		handle(binary.NativeEndian.Uint32(record), record[recordHeader:length])
		at += uint64(length)
	}
	atomic.StoreUint64(&control.Data_tail, head)
	// The kernel reports a loss only together with the next event, which may come too late.
	if atomic.LoadUint64(&control.Data_head)-tail > size-maxRecord {
		return errLost
	}
	return nil
}

// checkEnabled returns an error if the processor has been offline, which disables its events permanently.
func (r *ring) checkEnabled() error {
	for range 2 { // The first value may have grown before the events were disabled.
		var values [16]byte
		if _, err := unix.Read(r.fds[0], values[:]); err != nil {
			return fmt.Errorf("read the state of a tracepoint: %w", err)
		}
		before := r.enabled
		r.enabled = binary.NativeEndian.Uint64(values[8:])
		if r.enabled <= before {
			return errProcessors
		}
	}
	return nil
}

// checkUnfiltered returns an error if a BPF program is attached to one of the tracepoints. Such a program decides for all
// readers whether they get an event.
func (r *ring) checkUnfiltered() error {
	for _, fd := range r.fds {
		var query struct{ _, programs uint32 }
		_ = ioctl(fd, unix.PERF_EVENT_IOC_QUERY_BPF, unsafe.Pointer(&query)) // A kernel without BPF has no programs.
		if query.programs > 0 {
			return errors.New("a BPF program is attached to the tracepoints of ext4")
		}
	}
	return nil
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}

func onlineProcessors() (all []int, _ error) {
	list, err := os.ReadFile("/sys/devices/system/cpu/online")
	if err != nil {
		return nil, err
	}
	for part := range strings.SplitSeq(string(list), ",") {
		var first, last int
		if n, err := fmt.Sscanf(part, "%d-%d", &first, &last); n == 0 {
			return nil, fmt.Errorf("read the list of processors %q: %w", list, err)
		}
		for cpu := first; cpu <= max(first, last); cpu++ {
			all = append(all, cpu)
		}
	}
	return all, nil
}
