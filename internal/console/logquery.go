package console

import (
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// logQuery describes which logs and which lines the user wants to see. It is parsed from the page's URL.
type logQuery struct {
	Stack, Service, Task string // These fields narrow down which logs are shown. If all are empty, all logs are shown.
	Removed              string // Removed is a name that only the log stores may know. It overrides the fields above.
	Requests             bool   // Requests selects the service's HTTP access log instead of the output of its tasks.
	Text                 string
	Pattern              bool // Pattern is true if Text is a regular expression.
	Level                string
	Stream               string // Stream is "stdout", "stderr", or empty for both.
	Last                 string // Last is a duration, or the value "between" to select the time range given by From and Until.
	From, Until          time.Time

	search *regexp.Regexp
	least  level
}

// between is the value of logQuery.Last that selects an explicit start and end time.
const between = "between"

func parseLogQuery(form url.Values) (q logQuery, err error) {
	q = logQuery{
		Stack: form.Get("stack"), Service: form.Get("service"), Task: form.Get("task"), Requests: form.Get("what") == "requests",
		Text: form.Get("q"), Pattern: form.Has("pattern"), Level: form.Get("level"), Stream: form.Get("stream"), Last: form.Get("last"),
	}
	q.Removed = strings.TrimSpace(form.Get("removed"))
	if before := form.Get("before"); before != "" { // The link to older lines replaces the end of the time range.
		at, err := parseFormTime(before)
		if err != nil {
			return q, errdefs.ErrInvalidArgument.WithMessage("Invalid date or time: " + before)
		}
		q.Until = at.Add(-time.Nanosecond)
	}
	if q.Text != "" {
		pattern := q.Text
		if !q.Pattern {
			pattern = regexp.QuoteMeta(pattern)
		}
		if strings.ToLower(q.Text) == q.Text { // The search is case-sensitive only if the search text contains uppercase letters.
			pattern = "(?i)" + pattern
		}
		if q.search, err = regexp.Compile(pattern); err != nil {
			return q, errdefs.ErrInvalidArgument.WithMessage("The search text is not a valid regular expression: " +
				strings.TrimPrefix(err.Error(), "error parsing regexp: "))
		}
	}
	for l, name := range levelNames {
		if name == q.Level {
			q.least = level(l)
		}
	}
	if q.Last != between {
		if ago, err := parse.Duration(q.Last); err == nil && ago > 0 {
			q.From = time.Now().Add(-ago)
		}
		return q, nil
	}
	for name, into := range map[string]*time.Time{"from": &q.From, "until": &q.Until} {
		value := form.Get(name)
		if value == "" || !into.IsZero() {
			continue
		}
		if *into, err = parseFormTime(value); err != nil {
			return q, errdefs.ErrInvalidArgument.WithMessage("Invalid date or time: " + value)
		}
	}
	if q.From.IsZero() && !q.Until.IsZero() {
		q.From = q.Until.Add(-time.Hour) // Default to one hour, because the log may go back a very long time.
	}
	return q, nil
}

// parseFormTime parses the value of a date and time form field. A browser with JavaScript sends the value with
// a time zone. Otherwise, the value arrives as typed and is interpreted as UTC.
func parseFormTime(value string) (at time.Time, err error) {
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if at, err = time.Parse(layout, value); err == nil {
			return at, nil
		}
	}
	return at, err
}

// Field formats a time as the value of a form field.
func (q logQuery) Field(at time.Time) string {
	if at.IsZero() || q.Last != between {
		return ""
	}
	return at.UTC().Format("2006-01-02T15:04:05")
}

// Live reports whether future log lines can match the query, which is the case if the query has no end time.
func (q logQuery) Live() bool { return q.Until.IsZero() && q.Removed == "" }

// Filtered reports whether the query filters log lines by text, level or stream.
func (q logQuery) Filtered() bool { return q.search != nil || q.least > debugLevel || q.Stream != "" }

// nodeFilter returns a pattern with which the nodes leave out most lines that do not match. It is only the longest
// word of the search text, because the nodes see color codes between words, which the page ignores.
func (q logQuery) nodeFilter() string {
	if api.IsRequestID(q.Text) {
		return "(?i)" + q.Text // Only the whole ID finds the request in the access log.
	}
	longest := ""
	for word := range strings.FieldsFuncSeq(q.Text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if len(word) > len(longest) {
			longest = word
		}
	}
	if q.Pattern || longest == "" {
		return ""
	}
	return "(?i)" + longest
}

// logLine is a log line prepared for display on a page.
type logLine struct {
	logEntry
	Task, Name string // Task and Name are the ID and the name of the task that wrote the line.
	Pieces     []piece
	More       int // More is the number of bytes truncated from the line.
}

// Key returns a string that identifies the log line within its page.
func (l logLine) Key() string { return short(l.Task) + "-" + l.at.UTC().Format("0102150405.000000000") }

// At returns the line's timestamp for use by JavaScript. Clock returns the time that is displayed without JavaScript.
func (l logLine) At() string    { return l.at.UTC().Format("2006-01-02T15:04:05.000000000Z") }
func (l logLine) Clock() string { return l.at.UTC().Format("15:04:05.000") }

// Level returns the name of the line's log level.
func (l logLine) Level() string { return l.level.String() }

// match reports whether a log line matches the query. The level filter never hides a line whose level is unknown.
func (q logQuery) match(e *logEntry) bool {
	if q.Requests && q.Task != "" && e.task != q.Task {
		return false
	}
	if q.Stream != "" && !q.Requests && (q.Stream == "stderr") != e.err {
		return false
	}
	if e.at.Before(q.From) || !q.Until.IsZero() && e.at.After(q.Until) {
		return false
	}
	if q.search != nil {
		text, _ := plainText(e.text)
		if !q.search.MatchString(text) {
			return false
		}
	}
	if e.level == 0 {
		text, _ := plainText(e.text)
		e.level = levelOf(text)
	}
	return e.level == 0 || e.level >= q.least
}

// show prepares a log entry for display on a page.
func (q logQuery) show(e logEntry, name string) logLine {
	text, styles := plainText(e.text)
	line := logLine{logEntry: e, Task: e.task, Name: name}
	if len(text) > longestLine {
		end := longestLine
		for !utf8.RuneStart(text[end]) {
			end--
		}
		line.More, text = len(text)-end, text[:end]
	}
	var found [][]int
	if q.search != nil {
		found = q.search.FindAllStringIndex(text, 100)
	}
	line.Pieces = pieces(text, styles, found)
	return line
}
