package buildkit

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/encoding/protowire"
)

// These are the field numbers of StatusResponse and its nested messages. See
// api/services/control/control.proto in BuildKit.
const (
	fieldVertexes, fieldStatuses, fieldLogs, fieldWarnings = 1, 2, 3, 4

	vertexDigest, vertexName, vertexCached, vertexStarted, vertexCompleted, vertexError = 1, 3, 4, 5, 6, 7
	statusID, statusVertex, statusCurrent, statusTotal, statusTime, statusCompleted     = 1, 2, 4, 5, 6, 8
	logVertex, logTime, logText                                                         = 1, 2, 4
	warningText                                                                         = 3
)

const (
	// statusEvery is how often a progress line is printed for a transfer that is still running.
	statusEvery = 5 * time.Second
	// maxLine limits how much output is buffered while waiting for a line break.
	maxLine = 16 << 10
)

// Progress prints the steps of a build in the form of "docker build --progress plain".
type Progress struct {
	out   io.Writer
	steps map[string]*step // by digest
	last  *step            // the step that printed most recently
	count int
}

type step struct {
	number   int // 0 until the step has printed a line
	name     string
	started  time.Time
	ended    string               // the step's final status line, once it has been printed
	partial  string               // output after the last line break
	reported map[string]time.Time // when each transfer was last reported, by ID; zero when the transfer is done
}

// NewProgress returns a Progress that writes to out and ignores write errors.
func NewProgress(out io.Writer) *Progress { return &Progress{out: out, steps: map[string]*step{}} }

// Show prints the new information in a BuildKit StatusResponse.
func (p *Progress) Show(response []byte) {
	r := decode(response)
	var vertexes []message
	for _, raw := range r.bytes[fieldVertexes] {
		v := decode(raw)
		vertexes = append(vertexes, v)
		s := p.step(v.text(vertexDigest))
		s.name = v.text(vertexName)
		if at := v.time(vertexStarted); !at.IsZero() && s.started.IsZero() {
			s.started = at
			p.turnTo(s)
		}
	}
	for _, raw := range r.bytes[fieldStatuses] {
		p.transfer(decode(raw))
	}
	for _, raw := range r.bytes[fieldLogs] {
		l := decode(raw)
		p.output(p.step(l.text(logVertex)), l.time(logTime), l.text(logText))
	}
	for _, raw := range r.bytes[fieldWarnings] {
		fmt.Fprintf(p.out, "WARN: %s\n", decode(raw).text(warningText))
	}
	for _, v := range vertexes {
		p.end(v)
	}
}

func (p *Progress) step(digest string) *step {
	if p.steps[digest] == nil {
		p.steps[digest] = &step{reported: map[string]time.Time{}}
	}
	return p.steps[digest]
}

// turnTo prints the name of a build step, unless the previous line belongs to the same step.
func (p *Progress) turnTo(s *step) {
	if p.last == s {
		return
	}
	if s.number == 0 {
		p.count++
		s.number = p.count
	}
	if p.last != nil {
		fmt.Fprintln(p.out)
	}
	p.last = s
	fmt.Fprintf(p.out, "#%d %s\n", s.number, s.name)
}

func (p *Progress) line(s *step, text string) {
	p.turnTo(s)
	fmt.Fprintf(p.out, "#%d %s\n", s.number, text)
}

func (p *Progress) transfer(m message) {
	s, id, at := p.step(m.text(statusVertex)), m.text(statusID), m.time(statusTime)
	last, known := s.reported[id]
	text := id
	if n := m.numbers[statusCurrent]; n > 0 {
		text += " " + units.HumanSize(float64(n))
	}
	if n := m.numbers[statusTotal]; n > 0 {
		text += " / " + units.HumanSize(float64(n))
	}
	switch {
	case known && last.IsZero():
	case !m.time(statusCompleted).IsZero():
		s.reported[id] = time.Time{}
		p.line(s, text+" done")
	case at.IsZero():
	case !known:
		s.reported[id] = at
	case at.Sub(last) >= statusEvery:
		s.reported[id] = at
		p.line(s, text)
	}
}

func (p *Progress) output(s *step, at time.Time, text string) {
	for s.partial += text; ; {
		line, rest, whole := strings.Cut(s.partial, "\n")
		if !whole && len(line) < maxLine {
			return
		}
		s.partial = rest
		// Programs draw progress bars with carriage returns, so keep only the text after the last carriage return.
		line = strings.TrimRight(line, "\r")
		line = line[strings.LastIndexByte(line, '\r')+1:]
		p.line(s, fmt.Sprintf("%.3f %s", max(0, at.Sub(s.started).Seconds()), line))
	}
}

func (p *Progress) end(v message) {
	s, at := p.step(v.text(vertexDigest)), v.time(vertexCompleted)
	if at.IsZero() {
		return
	}
	if s.partial != "" {
		p.output(s, at, "\n")
	}
	text := fmt.Sprintf("DONE %.1fs", at.Sub(s.started).Seconds())
	switch why := v.text(vertexError); {
	case strings.HasSuffix(why, "context canceled"):
		text = "CANCELED"
	case why != "":
		text = "ERROR: " + why
	case v.numbers[vertexCached] != 0:
		text = "CACHED"
	}
	// BuildKit completes some steps several times, each time with another duration. Only a failure is news then.
	hasFailed := v.text(vertexError) != ""
	if s.ended == "" || hasFailed && s.ended != text {
		s.ended = text
		p.line(s, text)
	}
}

// time returns a field of type google.protobuf.Timestamp, or the zero time if the field is missing.
func (m message) time(field protowire.Number) time.Time {
	if len(m.bytes[field]) == 0 {
		return time.Time{}
	}
	t := decode(m.bytes[field][0])
	return time.Unix(int64(t.numbers[1]), int64(t.numbers[2]))
}
