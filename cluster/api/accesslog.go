package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// These limit the length of a request ID. A shorter ID would also match unrelated log lines.
const (
	minRequestID = 16
	maxRequestID = 64
)

// IsRequestID reports whether a text has the form of a request ID. Such a text means the same in a header, a log line, a
// shell and a regular expression.
func IsRequestID(text string) bool {
	if len(text) < minRequestID || len(text) > maxRequestID {
		return false
	}
	for _, c := range []byte(text) {
		isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !isAlphanumeric && c != '-' && c != '_' {
			return false
		}
	}
	return true
}

// LoggedRequest is an HTTP request that the reverse proxy has finished.
type LoggedRequest struct {
	ID                 string `json:",omitempty"` // the value of X-Request-Id
	Client             string
	User               string `json:",omitempty"`
	Method, Host, Path string // Path includes the query.
	Status             int    // 0 if the client has disconnected before the response
	Bytes              int64
	Seconds            float64
	Problem            string `json:",omitempty"` // why the reverse proxy has answered instead of a task
	Proxy              string `json:",omitempty"` // the hostname of the node that has received the request
}

// Duration returns the time from the request's arrival to the end of its response, rounded for people.
func (r *LoggedRequest) Duration() time.Duration {
	took := time.Duration(r.Seconds * float64(time.Second))
	if took < 10*time.Millisecond {
		return took.Round(10 * time.Microsecond)
	}
	return took.Round(time.Millisecond)
}

// String returns the request as one line without control characters.
func (r *LoggedRequest) String() string {
	text := fmt.Sprintf("%03d %7s %s %s", r.Status, formatRequestDuration(r.Duration()), logWord(r.Method), logWord(r.Host+r.Path))
	for _, field := range [][2]string{{"id", r.ID}, {"client", r.Client}, {"user", r.User}, {"problem", r.Problem}} {
		if field[1] != "" {
			text += " " + field[0] + "=" + logWord(field[1])
		}
	}
	return text
}

func formatRequestDuration(d time.Duration) string {
	if d >= time.Second {
		return d.String()
	}
	return strconv.FormatFloat(float64(d)/float64(time.Millisecond), 'f', -1, 64) + "ms"
}

// logWord quotes a client's text if it could pass for other fields or lines.
func logWord(text string) string {
	if strings.ContainsFunc(text, func(c rune) bool { return c == ' ' || c == '"' || c == utf8.RuneError || !unicode.IsPrint(c) }) {
		return strconv.Quote(text)
	}
	return text
}

// RequestQuery selects entries from the access logs of one node. An entry must pass all filters that are set.
type RequestQuery struct {
	// Services holds the IDs of the services whose requests are all selected. Tasks selects the requests of single tasks,
	// and has the service ID by task ID.
	Services []string          `json:",omitempty"`
	Tasks    map[string]string `json:",omitempty"`

	ID          string        `json:",omitempty"`
	Statuses    []StatusRange `json:",omitempty"`
	Path        string        `json:",omitempty"` // the start of the path
	MinDuration time.Duration `json:",omitempty"`
	Grep        string        `json:",omitempty"` // a regular expression for LoggedRequest.String
	Until       time.Time     `json:",omitzero"`
	// Slowest returns only this many of the slowest requests, still in the order of time.
	Slowest int `json:",omitempty"`
}

// SelectsOutcome reports whether a request's status and duration pass the filters.
func (q *RequestQuery) SelectsOutcome(status int, took time.Duration) bool {
	if took < q.MinDuration {
		return false
	}
	if len(q.Statuses) > 0 {
		return slices.ContainsFunc(q.Statuses, func(r StatusRange) bool { return r.First <= status && status <= r.Last })
	}
	// A WebSocket lasts as long as its page is open, which does not make it slow.
	asksForSlow := q.MinDuration > 0 || q.Slowest > 0
	return !asksForSlow || status != http.StatusSwitchingProtocols
}

// SelectsPath reports whether the target of a request passes the filter. A client may send a whole URL as the target.
func (q *RequestQuery) SelectsPath(target string) bool {
	if !strings.HasPrefix(target, "/") {
		if whole, err := url.ParseRequestURI(target); err == nil {
			target = whole.RequestURI()
		}
	}
	return strings.HasPrefix(target, q.Path)
}

// StatusRange is a range of HTTP status codes, including both ends.
type StatusRange struct{ First, Last int }

// ParseStatusRanges parses status codes such as 404 and classes such as 5xx. Each text may be a list with commas.
func ParseStatusRanges(lists []string) (ranges []StatusRange, err error) {
	for _, list := range lists {
		for text := range strings.SplitSeq(list, ",") {
			digits, isClass := strings.CutSuffix(strings.ToLower(text), "xx")
			n, err := strconv.ParseUint(digits, 10, 16)
			switch status := int(n); {
			case err == nil && isClass && status >= 1 && status <= 5:
				ranges = append(ranges, StatusRange{First: 100 * status, Last: 100*status + 99})
			case err == nil && !isClass && (status == 0 || status >= 100 && status <= 999):
				ranges = append(ranges, StatusRange{First: status, Last: status})
			default:
				return nil, fmt.Errorf("%q: must be a status such as 404, a class such as 5xx, or 0 for clients that have disconnected", text)
			}
		}
	}
	return ranges, nil
}
