package router

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// Entry is a request in the access log.
type Entry struct {
	Time      time.Time `json:"time"`
	ID        string    `json:"id,omitempty"`
	Service   string    `json:"-"` // The ID of the service, which is the name of the log file.
	Client    string    `json:"client"`
	User      string    `json:"user,omitempty"`
	Method    string    `json:"method"`
	Host      string    `json:"host"`
	Path      string    `json:"path"` // Includes the query, exactly as the client sent it.
	Protocol  string    `json:"protocol"`
	Status    int       `json:"status"` // 0 if the client disconnected before the response.
	Bytes     int64     `json:"bytes"`  // The size of the response body.
	Seconds   float64   `json:"seconds"`
	Task      string    `json:"task,omitempty"`
	Route     string    `json:"route"`
	Referer   string    `json:"referer,omitempty"`
	UserAgent string    `json:"agent,omitempty"`
	Problem   string    `json:"problem,omitempty"` // The reason why no task handled the request.
}

// appendJSON appends the same JSON for the log entry as encoding/json would, but much faster.
func (e *Entry) appendJSON(b []byte) []byte {
	b = append(b, `{"time":"`...)
	b = e.Time.AppendFormat(b, time.RFC3339Nano)
	b = append(b, '"')
	text := func(name, value string, optional bool) {
		if value == "" && optional {
			return
		}
		b = append(b, `,"`...)
		b = append(b, name...)
		b = append(b, `":`...)
		b = appendString(b, value)
	}
	text("id", e.ID, true)
	text("client", e.Client, false)
	text("user", e.User, true)
	text("method", e.Method, false)
	text("host", e.Host, false)
	text("path", e.Path, false)
	text("protocol", e.Protocol, false)
	b = append(b, `,"status":`...)
	b = strconv.AppendInt(b, int64(e.Status), 10)
	b = append(b, `,"bytes":`...)
	b = strconv.AppendInt(b, e.Bytes, 10)
	b = append(b, `,"seconds":`...)
	b = strconv.AppendFloat(b, e.Seconds, 'f', 6, 64)
	text("task", e.Task, true)
	text("route", e.Route, false)
	text("referer", e.Referer, true)
	text("agent", e.UserAgent, true)
	text("problem", e.Problem, true)
	return append(b, '}')
}

// isPlain marks the bytes that a JSON string has unchanged.
var isPlain = func() (table [256]bool) {
	for c := ' '; c < 0x7f; c++ {
		table[c] = c != '"' && c != '\\'
	}
	return table
}()

// appendString appends client-supplied text as a JSON string. It escapes control characters and replaces
// invalid UTF-8.
func appendString(b []byte, s string) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	i := 0
	for i < len(s) && isPlain[s[i]] { // Most texts need no escaping, and are copied at once.
		i++
	}
	b = append(b, s[:i]...)
	for i < len(s) {
		c := s[i]
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case isPlain[c]:
			b = append(b, c)
		case c < utf8.RuneSelf:
			b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		default:
			r, n := utf8.DecodeRuneInString(s[i:])
			if visible.IsControl(r) {
				b = fmt.Appendf(b, `\u%04x`, r)
			} else {
				b = utf8.AppendRune(b, r)
			}
			i += n
			continue
		}
		i++
	}
	return append(b, '"')
}

// JSON returns all fields of the log entry as JSON.
func (e *Entry) JSON() string { return string(e.appendJSON(nil)) }

// request returns the entry as "shoal logs" shows it.
func (e *Entry) request() *api.LoggedRequest {
	return &api.LoggedRequest{
		ID: e.ID, Client: e.Client, User: e.User, Method: e.Method, Host: e.Host, Path: e.Path,
		Status: e.Status, Bytes: e.Bytes, Seconds: e.Seconds, Problem: e.Problem,
	}
}

// Ended returns the time at which the request finished. The entries of a log are in this order.
func (e *Entry) Ended() time.Time { return e.Time.Add(time.Duration(e.Seconds * float64(time.Second))) }

// Common returns the entry in the common log format of web servers.
func (e *Entry) Common() string {
	return fmt.Sprintf("%s - %s [%s] %s %d %s", field(e.Client), field(e.User), e.Time.Format("02/Jan/2006:15:04:05 -0700"),
		quoted(e.Method+" "+e.Path+" "+e.Protocol), e.Status, strconv.FormatInt(e.Bytes, 10))
}

// Combined returns the entry in the combined log format: as Common, with referer and user agent.
func (e *Entry) Combined() string {
	return e.Common() + " " + quoted(orDash(e.Referer)) + " " + quoted(orDash(e.UserAgent))
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func quoted(s string) string { return string(appendString(nil, s)) }

// field formats an unquoted field of a log line. It escapes spaces, which would otherwise start the next field.
func field(s string) string {
	q := quoted(orDash(s))
	return strings.ReplaceAll(q[1:len(q)-1], " ", `\u0020`)
}
