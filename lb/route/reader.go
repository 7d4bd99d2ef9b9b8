package route

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// reader parses the settings in a section of labels, and collects the problems that it finds.
type reader struct {
	section
	known    map[string]bool
	problems []Problem
}

func read(s section) *reader { return &reader{section: s, known: map[string]bool{}} }

// fail records a label problem that prevents the service from being deployed.
func (r *reader) fail(key, format string, args ...any) { r.add(key, false, format, args...) }

// note records a problem with a setting that can be ignored, because the service works without it.
func (r *reader) note(key, format string, args ...any) { r.add(key, true, format, args...) }

func (r *reader) add(key string, ignored bool, format string, args ...any) {
	name := r.section[key].name
	if name == "" {
		name = r.label(key)
	}
	r.problems = append(r.problems, Problem{Label: name, Text: fmt.Sprintf(format, args...), Ignored: ignored})
}

func (r *reader) has(key string) bool {
	_, ok := r.section[key]
	return ok
}

func (r *reader) text(key string) string {
	r.known[key] = true
	return strings.TrimSpace(r.section[key].value)
}

func (r *reader) flag(key string) bool {
	v := r.text(key)
	if v == "" {
		return false
	}
	b, err := parse.BasicBool(v)
	if err != nil {
		r.fail(key, "%q is neither true nor false", v)
	}
	return b
}

func (r *reader) number(key string, missing int64) int64 {
	v := r.text(key)
	if v == "" {
		return missing
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		r.fail(key, "%q is not a valid number: use a number such as 100", v)
	}
	return n
}

func (r *reader) port(key string) uint16 {
	v := r.text(key)
	if v == "" {
		return 0
	}
	p, err := readPort(v)
	if err != nil {
		r.fail(key, "%v", err)
	}
	return p
}

func readPort(s string) (uint16, error) {
	n, err := strconv.ParseUint(strings.TrimSpace(s), 10, 16)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%q is not a valid port: use the port on which the containers listen, such as 8080", s)
	}
	return uint16(n), nil
}

// duration parses a duration setting. A number without a unit is in seconds.
func (r *reader) duration(key string, missing time.Duration) time.Duration {
	v := r.text(key)
	if v == "" {
		return missing
	}
	if n, err := strconv.ParseInt(v, 10, 32); err == nil {
		return time.Duration(n) * time.Second
	}
	d, err := parse.BasicDuration(v)
	if err != nil {
		r.fail(key, "%q is not a valid duration: use a duration such as 30s or 5m", v)
	}
	return d
}

func (r *reader) list(key string) []string { return splitList(r.text(key)) }

// splitList splits a comma-separated list and returns its non-empty items.
func splitList(s string) []string {
	var parts []string
	for part := range strings.SplitSeq(s, ",") {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

// skip marks settings as known, so that they are silently ignored. Use it for harmless settings that have no
// meaning in shoal.
func (r *reader) skip(keys ...string) {
	for _, k := range keys {
		r.known[k] = true
	}
}

// finish adds a problem for each setting that was not read, and returns all problems. protects is true if the
// section restricts access. A misspelled setting is then an error, but an unknown setting from a later
// Traefik version is still only ignored.
func (r *reader) finish(protects bool) []Problem {
	for _, key := range slices.Sorted(maps.Keys(r.section)) {
		if r.known[key] || key == "" {
			continue
		}
		// Sort the candidates so that the same one is always suggested if two are equally similar.
		if near := nearest.Word(key, slices.Sorted(maps.Keys(r.known))); near != "" {
			r.add(key, !protects || r.has(near), "there is no such setting; did you mean %s?", r.label(near))
			continue
		}
		r.note(key, "this setting is not supported and is ignored")
	}
	return r.problems
}
