package format

import (
	"strings"
	"time"
)

// Raw holds the numbers and times behind a row's display strings, for programs. It is the row's field "Raw".
//
// A name ends with its unit: Bytes, Seconds, Cores, Percent, PerSecond, or At for a Timestamp. Other names are
// counts or plain numbers. All rows of a list have the same names, and a value that is unknown or does not apply
// is nil. Raw holds no text of users, because its values are not escaped.
type Raw map[string]any

// Timestamp returns the raw value of a time: RFC 3339 in UTC, in whole seconds, or nil for the zero time.
func Timestamp(t time.Time) any { return If(!t.IsZero(), t.UTC().Format(time.RFC3339)) }

// If returns the raw value if it is known, and nil otherwise.
func If(known bool, value any) any {
	if !known {
		return nil
	}
	return value
}

// rawHeaders maps the names of raw values to the titles of their columns.
type rawHeaders map[string]string

func (rawHeaders) String() string { return "RAW" }

// rawTitles returns a title for every field that a template names. A list without rows has titles, too, so the
// names cannot come from the rows.
func rawTitles(template string) rawHeaders {
	titles := rawHeaders{}
	for _, match := range templateField().FindAllStringSubmatch(template, -1) {
		titles[match[1]] = strings.ToUpper(match[1])
	}
	return titles
}
