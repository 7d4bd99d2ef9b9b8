package console

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/docker/docker/pkg/stdcopy"
	"github.com/docker/go-units"
)

// logEntry is a line of a log.
type logEntry struct {
	at    time.Time
	task  string // task is the ID of the task that wrote the line. It is empty if the line does not come from a task.
	err   bool   // err is true if the line was written to stderr.
	text  string
	level level
}

// logFormat is one of the formats in which the API sends logs.
type logFormat int

const (
	framed   logFormat = iota // This is Docker's multiplexed stdcopy format.
	terminal                  // This is raw text, used for tasks that have a TTY.
	requests                  // This is a service's HTTP access log, in JSON.
)

// readLog reads a log to its end and calls emit for each line.
func readLog(from io.Reader, f logFormat, emit func(logEntry)) error {
	r := logReader{emit: emit, parts: map[taskStream]logEntry{}}
	defer r.rest()
	if f == terminal {
		lines := bufio.NewReaderSize(from, 64<<10)
		for {
			line, err := lines.ReadSlice('\n')
			if len(line) > 0 {
				r.line(string(line), false)
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
				return err
			}
		}
	}
	take := r.line
	if f == requests {
		take = r.request
	}
	_, err := stdcopy.StdCopy(messages{take, false}, messages{take, true}, from)
	if err != nil {
		if text, ok := strings.CutPrefix(err.Error(), "error from daemon in stream: "); ok {
			return errors.New(text)
		}
	}
	return err
}

// messages is an io.Writer that treats each Write call as one log message.
type messages struct {
	take   func(string, bool)
	stderr bool
}

func (m messages) Write(p []byte) (int, error) {
	m.take(string(p), m.stderr)
	return len(p), nil
}

type logReader struct {
	emit func(logEntry)
	// parts holds incomplete lines, because Docker Engine splits long lines into several messages.
	parts map[taskStream]logEntry
}

// taskStream identifies the stdout or the stderr of a task.
type taskStream struct {
	task   string
	stderr bool
}

// line parses a log message that starts with a timestamp and with details about its source.
func (r *logReader) line(message string, stderr bool) {
	stamp, rest, _ := strings.Cut(message, " ")
	from, text, _ := strings.Cut(rest, " ")
	at, err := time.Parse(time.RFC3339Nano, stamp)
	if err != nil {
		at, text = time.Now(), message // The message has no valid timestamp, so the log is malformed. Show the whole message.
	}
	e := logEntry{at: at, err: stderr, text: text}
	for pair := range strings.SplitSeq(from, ",") {
		if id, ok := strings.CutPrefix(pair, "com.docker.swarm.task.id="); ok {
			e.task, _ = url.QueryUnescape(id) // The error is ignored because task IDs contain no characters that need escaping.
		}
	}
	stream := taskStream{e.task, stderr}
	if begun, ok := r.parts[stream]; ok {
		begun.text += e.text
		e = begun
	}
	if !strings.HasSuffix(e.text, "\n") && len(e.text) < longestLine {
		r.parts[stream] = e
		return
	}
	delete(r.parts, stream)
	r.done(e)
}

func (r *logReader) done(e logEntry) {
	e.text = strings.TrimRight(e.text, "\r\n")
	r.emit(e)
}

// rest emits the remaining lines that have no final newline.
func (r *logReader) rest() {
	for _, e := range r.parts {
		r.done(e)
	}
}

// request parses an entry of a service's access log, or a warning about a node.
func (r *logReader) request(message string, stderr bool) {
	var q struct {
		Time                       time.Time
		Client, Method, Host, Path string
		Status                     int
		Bytes                      int64
		Seconds                    float64
		ID, Task, Problem          string
	}
	if stderr || json.Unmarshal([]byte(message), &q) != nil {
		r.done(logEntry{at: time.Now(), err: stderr, text: message, level: warnLevel})
		return
	}
	took := time.Duration(q.Seconds * float64(time.Second)).Round(100 * time.Microsecond)
	if took > 10*time.Millisecond {
		took = took.Round(time.Millisecond)
	}
	text := fmt.Sprintf("%s %s%s  %d  %s  %s  from %s", q.Method, q.Host, q.Path, q.Status, took, units.HumanSize(float64(q.Bytes)), q.Client)
	if q.ID != "" {
		text += "  id=" + q.ID
	}
	if q.Problem != "" {
		text += "  " + q.Problem
	}
	r.done(logEntry{at: q.Time, task: q.Task, text: text, level: levelOfStatus(q.Status)})
}

func levelOfStatus(status int) level {
	switch {
	case status >= 500:
		return errorLevel
	case status >= 400, status == 0:
		return warnLevel
	}
	return infoLevel
}

// lastLines keeps the newest lines of a log.
type lastLines struct {
	most    int
	list    []logEntry
	dropped int
}

func (l *lastLines) add(e logEntry) {
	l.list = append(l.list, e)
	if len(l.list) >= 2*l.most {
		l.cut()
	}
}

func (l *lastLines) cut() {
	more := max(0, len(l.list)-l.most)
	l.dropped += more
	l.list = append(l.list[:0], l.list[more:]...)
}

func byTime(a, b logEntry) int { return cmp.Or(a.at.Compare(b.at), strings.Compare(a.task, b.task)) }
