// Package parse reads the durations, sizes and booleans that users write in flags, labels and query parameters, so
// that a value which works in one place works in all of them.
//
// Errors say only what is wrong with the value. The caller adds the name of the field and the value.
package parse

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	timetypes "github.com/docker/docker/api/types/time"
	"github.com/docker/go-units"
)

var (
	errBool     = errors.New("must be true or false")
	errDuration = errors.New("must be a duration with a unit, such as 30s, 1h30m or 7d")
	errSize     = errors.New("must be a size, such as 512m or 2g (units b, k, m, g, t)")
)

// Bool reads true, yes, on, t and 1 as true, and false, no, off, f and 0 as false. Case does not matter.
func Bool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "t", "1":
		return true, nil
	case "false", "no", "off", "f", "0":
		return false, nil
	}
	return false, errBool
}

// IsTrue reports whether Bool reads text as true. It is for labels in which an invalid value counts as false.
func IsTrue(text string) bool {
	on, _ := Bool(text)
	return on
}

// QueryFlag parses a boolean query parameter of shoal's own API endpoints. As in Docker's API, parsing never
// fails: an unknown word counts as true, and "" and "none" count as false.
func QueryFlag(text string) bool {
	text = strings.TrimSpace(text)
	if on, err := Bool(text); err == nil {
		return on
	}
	return text != "" && !strings.EqualFold(text, "none")
}

// Duration reads a duration such as 500ms, 1h30m, 7d or 1d12h. It has Go's syntax and two more units, as Compose
// files do: d is 24 hours, and w is 7 days. The result may be negative.
func Duration(text string) (time.Duration, error) {
	if d, err := BasicDuration(text); err == nil {
		return d, nil
	}
	rest, negative := strings.CutPrefix(text, "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if rest == "" {
		return 0, errDuration
	}
	var total time.Duration
	for rest != "" {
		const digits = "0123456789."
		afterNumber := strings.TrimLeft(rest, digits)
		number := strings.TrimSuffix(rest, afterNumber)
		unit := afterNumber
		if i := strings.IndexAny(unit, digits); i >= 0 {
			unit = unit[:i]
		}
		rest = afterNumber[len(unit):]

		part, ok := durationPart(number, unit)
		if !ok || part > math.MaxInt64-total {
			return 0, errDuration
		}
		total += part
	}
	if negative {
		return -total, nil
	}
	return total, nil
}

// durationPart converts one number without a sign and its unit. It fails if the result is too large.
func durationPart(number, unit string) (time.Duration, bool) {
	if number == "" || unit == "" {
		return 0, false
	}
	factor := time.Duration(1)
	switch unit {
	case "d":
		unit, factor = "h", 24
	case "w":
		unit, factor = "h", 7*24
	}
	d, err := BasicDuration(number + unit)
	return d * factor, err == nil && d <= math.MaxInt64/factor
}

// Size reads a number of bytes such as 512m, 1.5GB or 2GiB. As in Docker, all units are powers of 1024.
func Size(text string) (int64, error) {
	n, err := units.RAMInBytes(text)
	// RAMInBytes does not reject "NaN b" or a size that overflows. Their result depends on the processor.
	if err != nil || n < 0 || n == math.MaxInt64 || !strings.ContainsAny(text, "0123456789") {
		return 0, errSize
	}
	return n, nil
}

// BasicBool accepts only Go's syntax, without yes, no, on and off. It is for values whose syntax another program
// defines, such as Traefik's labels.
func BasicBool(text string) (bool, error) {
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, errBool
	}
	return on, nil
}

// BasicDuration parses a duration in Go's syntax only, without days and weeks. It is for values whose syntax
// another program defines.
func BasicDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, errDuration
	}
	return d, nil
}

// WithoutDays rewrites a duration that has days or weeks so that BasicDuration accepts it: 7d becomes 168h.
// It returns any other text unchanged.
func WithoutDays(text string) string {
	d, err := Duration(text)
	if err != nil || !strings.ContainsAny(text, "dw") {
		return text
	}
	if d%time.Hour == 0 {
		return strconv.FormatInt(int64(d/time.Hour), 10) + "h"
	}
	return d.String()
}

// Timestamp converts a value of --since or --until to the Unix timestamp that Docker's API uses. The value is a
// date, a timestamp, or a duration before now.
func Timestamp(text string, now time.Time) (string, error) {
	return timetypes.GetTimestamp(WithoutDays(text), now)
}
