package logstore

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/task/logstream"
)

// lineParser parses the lines of the json-file log driver:
//
//	{"log":"hello\n","stream":"stdout","attrs":{"tag":"web"},"time":"2026-01-02T15:04:05.123456789Z"}
//
// Package encoding/json would cost more than all the rest of collecting. So it parses only the first line of each
// stream, and any line with an unexpected layout. Later lines have the same bytes between text and time.
type lineParser struct {
	middles [logstream.Stderr + 1][]byte // by stream
	details string
	text    []byte
}

const (
	lineStart = `{"log":"`
	lineEnd   = "\"}\n"
)

// parse returns false for a damaged line. The text of the record is valid until the next call.
func (p *lineParser) parse(line []byte) (logstream.Record, bool) {
	rest, hasStart := bytes.CutPrefix(line, []byte(lineStart))
	rest, hasEnd := bytes.CutSuffix(rest, []byte(lineEnd))
	timeAt := bytes.LastIndexByte(rest, '"') + 1
	var at time.Time
	isUsual := hasStart && hasEnd && at.UnmarshalText(rest[timeAt:]) == nil
	for stream, middle := range p.middles {
		if text, ok := bytes.CutSuffix(rest[:timeAt], middle); ok && isUsual && middle != nil && p.unescape(text) {
			return logstream.Record{Stream: byte(stream), Time: at.UnixNano(), Text: p.text}, true
		}
	}
	r, ok := p.parseAny(line)
	if i := bytes.Index(rest[:timeAt], []byte(`","stream":"`)); ok && isUsual && i >= 0 && bytes.HasSuffix(rest[:timeAt], []byte(`"time":"`)) {
		p.middles[r.Stream] = bytes.Clone(rest[i:timeAt])
	}
	return r, ok
}

func (p *lineParser) parseAny(line []byte) (logstream.Record, bool) {
	var entry struct {
		Log, Stream string
		Attrs       map[string]string
		Time        time.Time
	}
	// After a power cut, a file can have zeros before the next line.
	if json.Unmarshal(bytes.TrimLeft(line, "\x00"), &entry) != nil || entry.Time.IsZero() {
		return logstream.Record{}, false
	}
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(entry.Attrs)) {
		pairs = append(pairs, url.QueryEscape(key)+"="+url.QueryEscape(entry.Attrs[key]))
	}
	p.details = strings.Join(pairs, ",")
	r := logstream.Record{Stream: logstream.Stdout, Time: entry.Time.UnixNano(), Text: []byte(entry.Log)}
	if entry.Stream == "stderr" {
		r.Stream = logstream.Stderr
	}
	return r, true
}

// unescape decodes the content of a JSON string into p.text. It knows only the escapes that the engine writes.
func (p *lineParser) unescape(s []byte) bool {
	p.text = p.text[:0]
	for {
		i := bytes.IndexByte(s, '\\')
		if i < 0 {
			p.text = append(p.text, s...)
			return true
		}
		p.text, s = append(p.text, s[:i]...), s[i+1:]
		switch {
		case len(s) == 0:
			return false
		case s[0] == '"' || s[0] == '\\':
			p.text = append(p.text, s[0])
		case s[0] == 'n':
			p.text = append(p.text, '\n')
		case s[0] == 'r':
			p.text = append(p.text, '\r')
		case s[0] == 'u' && len(s) > 4:
			code, err := strconv.ParseUint(string(s[1:5]), 16, 16)
			if err != nil || !utf8.ValidRune(rune(code)) {
				return false
			}
			p.text, s = utf8.AppendRune(p.text, rune(code)), s[4:]
		default:
			return false
		}
		s = s[1:]
	}
}
