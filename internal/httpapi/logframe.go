package httpapi

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sort"
	"strconv"
	"strings"
	"time"

	"shoal/cluster/api"
	"shoal/service/serviceapi"
)

// Stream numbers and header size of a multiplexed log.
const (
	streamStdout = 1
	streamStderr = 2
	streamError  = 3 // Clients stop reading at the first message on this stream.
	frameHeader  = 8
	// maxFrame is the maximum size of one log message. Docker Engine splits messages at 16 KiB.
	maxFrame = 1 << 20
)

// message is a piece of a task's log output: one line, or a part of a long line.
type message struct {
	src     serviceapi.LogSource
	stream  byte
	at      string // RFC 3339 with nanoseconds
	details string // details holds the encoded attributes that Docker Engine's log driver added to the log message.
	text    []byte
	// for a warning, a key that identifies the problem, so that it is reported only once however many tasks
	// it affects
	problemKey string
}

// readMessages splits an engine's log into messages, until the log ends or emit returns
// false.
func readMessages(r io.Reader, src serviceapi.LogSource, details bool, emit func(message) bool) error {
	next := framed(r)
	if src.TTY {
		next = lines(r)
	}
	for {
		stream, text, err := next()
		if len(text) > 0 {
			m := message{src: src, stream: stream}
			m.at, m.text = splitTime(text)
			if details {
				before, after, _ := bytes.Cut(m.text, []byte(" "))
				m.details, m.text = string(before), after
			}
			if !emit(m) {
				return nil
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// framed reads messages in stdcopy's format, one for each frame.
func framed(r io.Reader) func() (byte, []byte, error) {
	br := bufio.NewReader(r)
	return func() (byte, []byte, error) {
		var head [frameHeader]byte
		if _, err := io.ReadFull(br, head[:]); err != nil {
			return 0, nil, err
		}
		size := binary.BigEndian.Uint32(head[4:])
		if size > maxFrame {
			return 0, nil, fmt.Errorf("log message of %d bytes is too large: the limit is %d", size, maxFrame)
		}
		text := make([]byte, size)
		if _, err := io.ReadFull(br, text); err != nil {
			return 0, nil, fmt.Errorf("log message is truncated: %w", io.ErrUnexpectedEOF)
		}
		if head[0] != streamStdout && head[0] != streamStderr {
			return 0, nil, errors.New(strings.TrimSpace(string(text))) // the engine's error message
		}
		return head[0], text, nil
	}
}

// lines reads the raw output of a terminal, all of which is on stdout.
func lines(r io.Reader) func() (byte, []byte, error) {
	br := bufio.NewReaderSize(r, 64<<10)
	return func() (byte, []byte, error) {
		text, err := br.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			err = nil
		}
		return streamStdout, bytes.Clone(text), err
	}
}

// splitTime separates the timestamp from a log line. Timestamps are always requested from Docker Engine,
// because they are needed to sort the messages.
func splitTime(text []byte) (at string, rest []byte) {
	first, rest, ok := bytes.Cut(text, []byte(" "))
	if _, err := time.Parse(time.RFC3339Nano, string(first)); !ok || err != nil {
		return "", text
	}
	return string(first), rest
}

// logWriter writes messages in the same format as Docker's daemon.
type logWriter struct {
	buf  *bufio.Writer
	ctl  *http.ResponseController
	opts api.LogOptions
	tty  bool
	told map[string]bool // told holds the problems that were already reported in a warning, keyed by message.problemKey.
	hold int             // number of most recent messages to hold back for the tail option; 0 if messages are written immediately
	held []message
}

func newLogWriter(w http.ResponseWriter, o api.LogOptions, tty bool) *logWriter {
	return &logWriter{buf: bufio.NewWriter(w), ctl: http.NewResponseController(w), opts: o, tty: tty, told: map[string]bool{}}
}

func (l *logWriter) flush() error {
	if err := l.buf.Flush(); err != nil {
		return err
	}
	return l.ctl.Flush()
}

func (l *logWriter) write(m message) error {
	if m.problemKey != "" {
		if l.told[m.problemKey] {
			return nil
		}
		l.told[m.problemKey] = true
	}
	if l.hold > 0 && m.problemKey == "" {
		if len(l.held) >= 2*l.hold {
			l.held = append(l.held[:0], l.held[len(l.held)-l.hold:]...)
		}
		l.held = append(l.held, m)
		return nil
	}
	var line []byte
	if l.opts.Timestamps && m.at != "" {
		line = append(line, m.at+" "...)
	}
	if l.opts.Details {
		line = append(line, logDetails(m)+" "...)
	}
	line = append(line, m.text...)
	if !l.tty {
		var head [frameHeader]byte
		head[0] = m.stream
		binary.BigEndian.PutUint32(head[4:], uint32(len(line)))
		if _, err := l.buf.Write(head[:]); err != nil {
			return err
		}
	}
	_, err := l.buf.Write(line)
	return err
}

// fail ends the log with an error message, at which clients stop reading. Raw terminal output has no error
// stream, so there the error is written as the last line and the connection is aborted.
func (l *logWriter) fail(why error) {
	if l.tty {
		_, _ = fmt.Fprintf(l.buf, "\r\n%v\r\n", why)
		_ = l.flush() // fails if the client has disconnected
		panic(http.ErrAbortHandler)
	}
	l.opts.Details, l.opts.Timestamps = false, false
	_ = errors.Join(l.write(message{stream: streamError, text: []byte(why.Error())}), l.flush())
}

// holdLast buffers messages until release is called, which then writes only the last tail messages.
// The value "all" is not a number, so it yields 0, and no messages are held back.
func (l *logWriter) holdLast(tail string) { l.hold, _ = strconv.Atoi(tail) }

func (l *logWriter) release() error {
	last := l.held[max(0, len(l.held)-l.hold):]
	l.hold, l.held = 0, nil
	for _, m := range last {
		if err := l.write(m); err != nil {
			return err
		}
	}
	return l.flush()
}

// warn writes a warning about an incomplete log.
func (l *logWriter) warn(src serviceapi.LogSource, err error) error {
	return l.write(warning(src, err))
}

// warning returns a warning about an incomplete log, as a line on stderr with the task's details. It does not
// use the format's error stream, because clients stop reading at the first message on that stream.
func warning(src serviceapi.LogSource, err error) message {
	what := "log of task " + src.TaskID
	if src.TaskID == src.NodeID {
		what = "access log"
	}
	return message{
		src:        src,
		stream:     streamStderr,
		at:         time.Now().UTC().Format(time.RFC3339Nano),
		problemKey: fmt.Sprintf("%s: %v", src.NodeID, err),
		text:       fmt.Appendf(nil, "warning: %s on node %s is incomplete: %v\n", what, src.Hostname, err),
	}
}

// logDetails returns the details of a log message, sorted by key: the attributes that identify the task, and
// the attributes from the log driver.
func logDetails(m message) string {
	const prefix = "com.docker.swarm."
	ours := map[string]string{
		prefix + "node.id":    m.src.NodeID,
		prefix + "service.id": m.src.ServiceID,
		prefix + "task.id":    m.src.TaskID,
	}
	var pairs []string
	for k, v := range ours {
		pairs = append(pairs, url.QueryEscape(k)+"="+url.QueryEscape(v))
	}
	for pair := range strings.SplitSeq(m.details, ",") {
		k, _, _ := strings.Cut(pair, "=")
		if _, taken := ours[k]; pair != "" && !taken {
			pairs = append(pairs, pair)
		}
	}
	sort.Strings(pairs)
	return strings.Join(pairs, ",")
}
