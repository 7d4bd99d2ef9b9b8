package flags

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These errors replace the errors of Go's parsers, which mention Go function names that mean nothing to users.
var (
	errUint     = errors.New("must be a whole number, 0 or more")
	errInt      = errors.New("must be a whole number")
	errFloat    = errors.New("must be a number, such as 0.25")
	errTooLarge = errors.New("number is too large")
	errUnit     = errors.New("duration has no unit: write 5s for five seconds, or use ms, m, h, d or w")
	errDuration = errors.New("must be a duration with a unit, such as 500ms, 30s or 1h30m")
	errNegative = errors.New("cannot be negative")
	errCPUs     = errors.New("must be a number of CPUs, such as 0.5")
)

// number replaces an error from a number parser with a user-friendly error.
func number[T any](v T, err, otherwise error) (T, error) {
	if errors.Is(err, strconv.ErrRange) {
		return v, errTooLarge
	}
	if err != nil {
		return v, otherwise
	}
	return v, nil
}

// Uint returns a flag for a non-negative integer.
func Uint(long, usage string) *Flag {
	return Var(long, "", "uint", usage, func(s string) (uint64, error) {
		v, err := strconv.ParseUint(s, 0, 64)
		return number(v, err, errUint)
	})
}

// Int returns a flag for an integer.
func Int(long, usage string) *Flag {
	return Var(long, "", "int", usage, func(s string) (int64, error) {
		v, err := strconv.ParseInt(s, 0, 64)
		return number(v, err, errInt)
	})
}

// Float returns a flag for a ratio.
func Float(long, usage string) *Flag {
	return Var(long, "", "float", usage, func(s string) (float32, error) {
		v, err := strconv.ParseFloat(s, 32)
		return number(float32(v), err, errFloat)
	})
}

// Duration returns a flag for a non-negative duration.
func Duration(long, usage string) *Flag {
	return Var(long, "", "duration", usage, ParseDuration)
}

// ParseDuration parses the value of a Duration flag.
func ParseDuration(s string) (time.Duration, error) {
	d, err := parse.Duration(s)
	_, bare := strconv.ParseFloat(s, 64)
	switch {
	case err == nil && d < 0:
		return 0, fmt.Errorf("duration %w", errNegative)
	case err == nil:
		return d, nil
	case bare == nil:
		return 0, errUnit
	}
	return 0, errDuration
}

// Bytes returns a flag for a size such as 64m.
func Bytes(long, usage string) *Flag {
	return Var(long, "", "bytes", usage, func(s string) (int64, error) {
		v, err := parse.Size(s)
		if err != nil && strings.HasPrefix(strings.TrimSpace(s), "-") {
			return 0, fmt.Errorf("size %w", errNegative)
		}
		return v, err
	})
}

// CPUs returns a flag for a number of CPUs. The value is stored in billionths of a CPU.
func CPUs(long, usage string) *Flag {
	return Var(long, "", "decimal", usage, func(s string) (int64, error) {
		cpus, ok := new(big.Rat).SetString(s)
		if !ok {
			return 0, errCPUs
		}
		if cpus.Sign() < 0 {
			return 0, fmt.Errorf("number of CPUs %w", errNegative)
		}
		nano := cpus.Mul(cpus, big.NewRat(1e9, 1))
		if !nano.IsInt() {
			return 0, errors.New("value is too precise: at most nine digits after the point")
		}
		if !nano.Num().IsInt64() {
			return 0, errTooLarge
		}
		return nano.Num().Int64(), nil
	})
}

// Filter is one condition of --filter.
type Filter struct{ Key, Value string }

// Filters returns the --filter flag.
func Filters(usage string) *Flag {
	return Many("filter", "f", "filter", usage, func(s string) (Filter, error) {
		key, value, ok := strings.Cut(s, "=")
		if !ok {
			return Filter{}, errors.New("bad format of filter (expected name=value)")
		}
		return Filter{strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)}, nil
	})
}

// Filters returns the conditions of --filter.
func (s Set) Filters() filters.Args {
	args := filters.NewArgs()
	for _, f := range Get[[]Filter](s, "filter") {
		args.Add(f.Key, f.Value)
	}
	return args
}

// OneOf returns a parser that accepts only the given words.
func OneOf(words []string) func(string) (string, error) {
	return func(s string) (string, error) {
		if !slices.Contains(words, s) {
			return "", errors.New("must be " + api.OrList(words...))
		}
		return s, nil
	}
}

var errSpan = errors.New("must be a duration with a unit, such as 90d, 12h or 30m")

// Span returns a flag for a duration that is usually long, such as days. The error message for an invalid
// value shows examples such as 90d.
func Span(long, usage string) *Flag { return Var(long, "", "duration", usage, ParseSpan) }

// ParseSpan parses the value of a flag for a long duration, such as 90d.
func ParseSpan(s string) (time.Duration, error) {
	d, err := ParseDuration(s)
	if errors.Is(err, errDuration) || errors.Is(err, errUnit) {
		err = errSpan
	}
	return d, err
}
