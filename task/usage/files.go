package usage

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// readFile returns the content of a file in /proc or /sys. These files never block, so readFile skips the
// poller setup of os.ReadFile, which takes as long as the read itself.
func readFile(name string) (string, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	defer func() { _ = unix.Close(fd) }()
	var text []byte
	var part [8 << 10]byte // Most files fit into one buffer of this size.
	for {
		n, err := unix.Read(fd, part[:])
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return "", err
		case n == 0:
			return string(text), nil
		default:
			text = append(text, part[:n]...)
		}
	}
}

// parse parses text as an unsigned number. It returns 0 if the text is not a number, for example "max".
func parse(text string) uint64 {
	n, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	return n
}

// number returns the number stored in a file, or 0 if the file is unreadable or contains no number.
func number(dir, name string) uint64 {
	text, _ := readFile(filepath.Join(dir, name))
	return parse(text)
}

// field returns a number from a file with lines such as "name 123".
func field(file, name string) (n uint64, ok bool) {
	text, err := readFile(file)
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(text) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return parse(value), true
		}
	}
	return 0, false
}

// kilobytes reads a line of /proc/meminfo, such as "MemTotal: 123 kB", and returns its value in bytes.
func kilobytes(file, name string) uint64 {
	text, _ := readFile(file)
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == name {
			return parse(fields[1]) << 10
		}
	}
	return 0
}

// interfaceBytes sums the received and sent bytes of the selected network interfaces in a file with the
// format of /proc/net/dev.
func interfaceBytes(file string, count func(name string) bool) (received, sent uint64) {
	text, _ := readFile(file)
	for line := range strings.Lines(text) {
		name, rest, ok := strings.Cut(line, ":")
		if fields := strings.Fields(rest); ok && len(fields) > 8 && count(strings.TrimSpace(name)) {
			received, sent = received+parse(fields[0]), sent+parse(fields[8])
		}
	}
	return received, sent
}

// tcpCounts returns the numbers of accepted and established TCP connections from a file with the format of
// /proc/net/snmp, which has one line with the field names and one line with the values.
func tcpCounts(file string) (accepted, established uint64) {
	text, _ := readFile(file)
	var names []string
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] != "Tcp:" {
			continue
		}
		if names == nil {
			names = fields
			continue
		}
		for i, name := range names[:min(len(names), len(fields))] {
			switch name {
			case "PassiveOpens":
				accepted = parse(fields[i])
			case "CurrEstab":
				established = parse(fields[i])
			}
		}
	}
	return accepted, established
}
