package console

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// level is the severity of a log line. It is 0 if the severity is not recognized.
type level int

const (
	debugLevel level = iota + 1
	infoLevel
	warnLevel
	errorLevel
)

var levelNames = []string{"", "debug", "info", "warn", "error"}

func (l level) String() string { return levelNames[l] }

// levelWords maps the level names used by common logging libraries to log levels.
var levelWords = map[string]level{
	"trace": debugLevel, "trce": debugLevel, "verbose": debugLevel, "debug": debugLevel, "dbug": debugLevel, "dbg": debugLevel,
	"info": infoLevel, "inf": infoLevel, "information": infoLevel, "notice": infoLevel, "log": infoLevel,
	"warn": warnLevel, "wrn": warnLevel, "warning": warnLevel,
	"error": errorLevel, "err": errorLevel, "eror": errorLevel, "fail": errorLevel, "severe": errorLevel, "critical": errorLevel, "crit": errorLevel,
	"fatal": errorLevel, "panic": errorLevel, "alert": errorLevel, "emergency": errorLevel, "emerg": errorLevel,
}

// levelOf detects the log level of a line in JSON, in logfmt, or in plain text that has the level near its start.
func levelOf(text string) level {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "{") {
		var fields struct{ Level, Lvl, Severity any }
		if json.Unmarshal([]byte(text), &fields) == nil {
			for _, value := range []any{fields.Level, fields.Lvl, fields.Severity} {
				switch value := value.(type) {
				case string:
					return levelWords[strings.ToLower(value)]
				case float64: // The bunyan and pino loggers use numeric levels.
					return level(min(max(int(value)/10-1, int(debugLevel)), int(errorLevel)))
				}
			}
		}
		return 0
	}
	if first, _, _ := strings.Cut(text, " "); strings.Contains(first, "=") {
		return logfmtLevel(text)
	}
	return plainLevel(text)
}

func logfmtLevel(text string) level {
	for text != "" {
		text = strings.TrimLeft(text, " ")
		key, rest, ok := strings.Cut(text, "=")
		if !ok || strings.Contains(key, " ") {
			return 0
		}
		value, after, _ := strings.Cut(rest, " ")
		if quoted, err := strconv.QuotedPrefix(rest); err == nil {
			value, after = strings.Trim(quoted, `"`), rest[len(quoted):]
		}
		if key == "level" || key == "lvl" || key == "severity" {
			return levelWords[strings.ToLower(value)]
		}
		text = after
	}
	return 0
}

var (
	// levelWord matches a possible log level name: a word in uppercase, in brackets, or followed by a colon.
	levelWord = lazyregexp.New(`\b[A-Z]{3,11}\b|[\[<(][A-Za-z]{3,11}[\])>]|\b[A-Za-z]{3,11}:`)
	trouble   = lazyregexp.New(`(?i)error|fail|fatal|panic|exception|refused|denied`)
)

// levelWithin is how many bytes at the start of a line are searched for the log level. The level may follow a
// timestamp, a process name and similar fields.
const levelWithin = 64

// plainLevel detects the log level of a plain text line. If a line has a lower level but mentions an error,
// it is treated as an error, because hiding it from a user who filters for errors is worse than showing an
// extra line.
func plainLevel(text string) level {
	for _, word := range levelWord().FindAllString(text[:min(len(text), levelWithin)], -1) {
		if l := levelWords[strings.ToLower(strings.Trim(word, "[]<>():"))]; l != 0 {
			if l < errorLevel && trouble().MatchString(text) {
				return errorLevel
			}
			return l
		}
	}
	return 0
}

// piece is a segment of a log line that has a uniform style.
type piece struct {
	Text, Style string // Style is a list of CSS classes.
	Found       bool
}

// longestLine is the maximum number of bytes of a log line that a page shows.
const longestLine = 16 << 10

// The colors are in ANSI code order. Black and white are left empty because they depend on the page's theme.
var colors = []string{"", "red", "green", "yellow", "blue", "magenta", "cyan", ""}

// plainText returns the text that a terminal would show for a log line, and the line's ANSI colors as a list
// of styles. Each style applies from its offset onward. Other escape sequences and control characters are
// removed.
func plainText(line string) (text string, styles []styled) {
	if !strings.ContainsFunc(line, func(r rune) bool { return r != '\t' && unicode.IsControl(r) || r == utf8.RuneError }) {
		return line, nil
	}
	var out strings.Builder
	color, bold := "", false
	for i := 0; i < len(line); {
		if line[i] == '\x1b' {
			n := escapeLength(line[i:])
			if code := line[i : i+n]; strings.HasPrefix(code, "\x1b[") && strings.HasSuffix(code, "m") {
				color, bold = sgr(code[2:n-1], color, bold)
				style := color
				if bold {
					style = strings.TrimSpace(color + " bold")
				}
				styles = append(styles, styled{out.Len(), style})
			}
			i += n
			continue
		}
		r, n := utf8.DecodeRuneInString(line[i:])
		if r == '\t' || !unicode.IsControl(r) {
			out.WriteRune(r)
		}
		i += n
	}
	return out.String(), styles
}

// styled is a text style that applies from a byte offset onward.
type styled struct {
	from  int
	style string
}

// escapeLength returns the length of the escape sequence at the beginning of a text.
func escapeLength(s string) int {
	if len(s) < 2 {
		return len(s)
	}
	switch s[1] {
	case '[':
		for i := 2; i < len(s); i++ {
			if s[i] >= 0x40 && s[i] <= 0x7e {
				return i + 1
			}
		}
		return len(s)
	case ']', 'P', '_', '^', 'X': // These escape sequences contain a string, such as a window title or a link's URL.
		for i := 2; i < len(s); i++ {
			if s[i] == '\a' {
				return i + 1
			}
			if s[i] == '\x1b' && i+1 < len(s) && s[i+1] == '\\' {
				return i + 2
			}
		}
		return len(s)
	}
	return 2
}

// sgr applies an ANSI SGR (color and bold) code to the current style and returns the new style.
func sgr(code, color string, bold bool) (string, bool) {
	numbers := strings.Split(code, ";")
	for i := 0; i < len(numbers); i++ {
		n, _ := strconv.Atoi(numbers[i]) // An empty parameter means 0.
		switch {
		case n == 0:
			color, bold = "", false
		case n == 1:
			bold = true
		case n == 22:
			bold = false
		case n >= 30 && n <= 37, n >= 90 && n <= 97:
			color = colors[n%10]
		case n == 39:
			color = ""
		case n == 38 || n == 48: // Skip the 256-color or RGB value that follows. Arbitrary colors could make the page unreadable.
			if i+1 < len(numbers) && numbers[i+1] == "2" {
				i += 2
			}
			i += 2
		}
	}
	return color, bold
}

// pieces splits a log line wherever its style changes and wherever a search match starts or ends.
func pieces(text string, styles []styled, found [][]int) []piece {
	cuts := []int{0, len(text)}
	for _, s := range styles {
		cuts = append(cuts, min(s.from, len(text))) // The text may have been truncated after the styles were computed.
	}
	for _, f := range found {
		cuts = append(cuts, f[0], f[1])
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	var out []piece
	style := ""
	for i, from := range cuts[:len(cuts)-1] {
		for len(styles) > 0 && styles[0].from <= from {
			style, styles = styles[0].style, styles[1:]
		}
		for len(found) > 0 && found[0][1] <= from {
			found = found[1:]
		}
		out = append(out, piece{text[from:cuts[i+1]], style, len(found) > 0 && found[0][0] <= from})
	}
	return out
}
