package httpapi

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/task/logstream"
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

// logTime formats the timestamp of a message.
func logTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(logstream.TimeLayout)
}

// logWriter writes messages, by default in the same format as Docker's daemon.
type logWriter struct {
	buf  *bufio.Writer
	ctl  *http.ResponseController
	opts api.LogOptions
	tty  bool
	told map[string]bool // told holds the problems that were already reported in a warning, keyed by message.problemKey.
	hold int             // number of most recent messages to hold back for the tail option; 0 if messages are written immediately
	held []message
	// encode writes one message to buf.
	encode func(message) error
	// anyTask is the task that is named in a message about a whole service or node, because Docker's client needs one.
	anyTask string
}

func newLogWriter(w http.ResponseWriter, o api.LogOptions, tty bool) *logWriter {
	l := &logWriter{buf: bufio.NewWriter(w), ctl: http.NewResponseController(w), opts: o, tty: tty, told: map[string]bool{}}
	l.encode = l.writeFrame
	return l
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
		if len(l.held)/2 >= l.hold {
			l.held = append(l.held[:0], l.lastHeld()...)
		}
		l.held = append(l.held, m)
		return nil
	}
	return l.encode(m)
}

func (l *logWriter) writeFrame(m message) error {
	if m.stream == logstream.Gap {
		// The format's error stream is not used, because clients stop reading at the first message on that stream.
		m.stream, m.text = logstream.Stderr, fmt.Appendf(nil, "warning: %s\n", m.text)
		m.src.TaskID = cmp.Or(m.src.TaskID, l.anyTask)
		if m.src.TaskID == "" && l.opts.Details {
			return nil
		}
	}
	var line []byte
	if l.opts.Timestamps && m.at != "" {
		line = append(line, m.at+" "...)
	}
	if l.opts.Details {
		line = append(line, logDetails(m)+" "...)
	}
	return logstream.WriteEngine(l.buf, l.tty, m.stream, append(line, m.text...))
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
	_ = errors.Join(l.write(message{stream: logstream.Error, text: []byte(why.Error())}), l.flush())
}

// holdLast buffers messages until release is called, which then writes only the last tail messages.
// The value "all" is not a number, so it yields 0, and no messages are held back.
func (l *logWriter) holdLast(tail string) { l.hold, _ = strconv.Atoi(tail) }

// lastHeld returns the held messages that belong to the tail. Gap marks do not count as lines.
func (l *logWriter) lastHeld() []message {
	first := len(l.held)
	for lines := 0; first > 0 && lines < l.hold; {
		first--
		if l.held[first].stream != logstream.Gap {
			lines++
		}
	}
	return l.held[first:]
}

func (l *logWriter) release() error {
	last := l.lastHeld()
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

// warning returns the gap mark for a log that could not be read to its end.
func warning(src serviceapi.LogSource, err error) message {
	what := "log of task " + src.TaskID
	reason := api.ReasonOf(err)
	isDisconnected := reason.Code == api.ReasonNodeNotConnected && reason.Name == src.NodeID
	switch {
	case src.TaskID == src.NodeID || src.Requests != nil:
		what = "access log"
	case src.TaskID == "" || src.Down || isDisconnected: // One warning covers all tasks of the node.
		what = "log"
	}
	why := strings.ReplaceAll(err.Error(), "node "+src.NodeID, "node "+src.Hostname)
	if isRemoved := src.Hostname == src.NodeID; isRemoved && isDisconnected {
		why = "the node was removed from the cluster"
	}
	return message{
		src:        src,
		stream:     logstream.Gap,
		at:         time.Now().UTC().Format(time.RFC3339Nano),
		problemKey: fmt.Sprintf("%s: %v", src.NodeID, err),
		text:       fmt.Appendf(nil, "%s on node %s is incomplete: %s", what, src.Hostname, why),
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
