package cron

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// field describes one field of a cron schedule.
type field struct {
	name     string
	min, max int // the range that * stands for
	names    []string
	example  string
	robfig   bool // parse the field with the syntax of robfig/cron
}

// sunday is the alternative number for Sunday, which is also 0.
const sunday = 7

func (s *Schedule) read(texts []string, robfig bool) error {
	var restricts []bool
	for i, f := range []struct {
		field
		into *uint64
	}{
		{field{"second", 0, 59, nil, "0,30", robfig}, &s.second},
		{field{"minute", 0, 59, nil, "*/15", robfig}, &s.minute},
		{field{"hour", 0, 23, nil, "8-18", robfig}, &s.hour},
		{field{"day of month", 1, 31, nil, "1,15", robfig}, &s.day},
		{field{"month", 1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec"), "jan-mar", robfig}, &s.month},
		{field{"day of week", 0, 6, strings.Fields("sun mon tue wed thu fri sat"), "mon-fri", robfig}, &s.weekday},
	} {
		bits, some, err := f.read(texts[i])
		if err != nil {
			return fmt.Errorf("%s %q: %w, as in %q", f.name, texts[i], err, f.example)
		}
		*f.into, restricts = bits, append(restricts, some)
	}
	if s.weekday&(1<<sunday) != 0 {
		s.weekday |= 1
	}
	s.eitherDay = restricts[3] && restricts[5]
	return nil
}

// read parses a list such as 1,5-9,20-30/5 into a bit set, and reports whether the field counts as
// restricting the days. In standard cron, a list that starts with * is not restricting, not even */2. In
// robfig/cron, every list without a plain * is restricting.
func (f field) read(text string) (bits uint64, restricts bool, err error) {
	restricts = f.robfig || !strings.ContainsAny(text[:1], "*?")
	for part := range strings.SplitSeq(text, ",") {
		if part == "" && f.robfig && strings.Trim(text, ",") != "" {
			continue
		}
		span, by, stepped := strings.Cut(part, "/")
		step := uint64(1)
		if stepped {
			if step, err = f.number(by, 31); err != nil || step == 0 {
				return 0, false, fmt.Errorf("the step %q must be a number of at least 1", by)
			}
			if values := f.max - f.min + 1; step > uint64(values) && !f.robfig {
				return 0, false, f.tooFar(int(step), values)
			}
			step = min(step, 60) // Any step of 60 or more matches only the first value.
		}
		first, last, err := f.span(span, stepped)
		if err != nil {
			return 0, false, err
		}
		if f.robfig && f.isAll(span) && step == 1 {
			restricts = false
		}
		for n := first; n <= last; n += int(step) {
			bits |= 1 << n
		}
	}
	return bits, restricts, nil
}

// isAll reports whether a part of a field is a wildcard for all values.
func (f field) isAll(span string) bool {
	if f.robfig {
		span, _, _ = strings.Cut(span, "-") // robfig/cron ignores a range end after *.
	}
	return span == "*" || span == "?" && (f.robfig || strings.HasPrefix(f.name, "day"))
}

// number parses an unsigned number. In robfig/cron mode, it also accepts a leading plus sign.
func (f field) number(text string, bits int) (uint64, error) {
	if f.robfig {
		text = strings.TrimPrefix(text, "+")
	}
	return strconv.ParseUint(text, 10, bits)
}

// tooFar returns the error for a step that is so large that it would only ever match the first value, because
// counting restarts with each minute, hour, day or month.
func (f field) tooFar(step, values int) error {
	every := map[string]string{"second": "s", "minute": "m", "hour": "h"}[f.name]
	if every == "" {
		return fmt.Errorf("the step %d is longer than the %d values", step, values)
	}
	return fmt.Errorf(
		"the step %d is larger than the field's %d values: write @every %d%s instead of the schedule, or use a smaller step",
		step,
		values,
		step,
		every,
	)
}

func (f field) span(text string, stepped bool) (first, last int, err error) {
	if f.isAll(text) {
		return f.min, f.max, nil
	}
	from, to, isRange := strings.Cut(text, "-")
	if first, err = f.value(from); err != nil {
		return 0, 0, err
	}
	switch {
	case isRange:
		if last, err = f.value(to); err != nil {
			return 0, 0, err
		}
		if last == 0 && first > 0 && f.max < sunday {
			last = sunday // Sunday at the end of a range, as in fri-sun, means day 7.
		}
		if last < first {
			return 0, 0, fmt.Errorf("%s ends before it begins: write two ranges, with a comma between them", text)
		}
	case stepped: // 5/10 means 5-59/10.
		last = max(first, f.max)
	default:
		last = first
	}
	return first, last, nil
}

func (f field) value(text string) (int, error) {
	if i := slices.Index(f.names, strings.ToLower(text)); i >= 0 {
		return f.min + i, nil
	}
	n, err := f.number(text, 8)
	if v := int(n); err == nil && v >= f.min && (v <= f.max || f.max < sunday && v == sunday) {
		return v, nil
	}
	if len(f.names) == 0 {
		return 0, fmt.Errorf("%q must be %d to %d", text, f.min, f.max)
	}
	highest := f.max
	if f.max < sunday {
		highest = sunday
	}
	numbers, names := fmt.Sprintf("%d to %d", f.min, highest), f.names[0]+" to "+f.names[len(f.names)-1]
	if strings.ContainsAny(text, "0123456789") {
		return 0, fmt.Errorf("%q must be %s, or %s", text, numbers, names)
	}
	return 0, fmt.Errorf("%q must be %s, or %s", text, names, numbers)
}
