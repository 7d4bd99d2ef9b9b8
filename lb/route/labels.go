package route

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	hostLabel     = "shoal.http"
	traefikPrefix = "traefik."
)

// Concerns reports whether a label configures routes of the built-in reverse proxy.
func Concerns(label string) bool { return api.ConcernsHTTP(label) }

func ours(label string) bool { return label == hostLabel || strings.HasPrefix(label, hostLabel+".") }

// Routed reports whether a service's labels, as selected by api.HTTPLabels, define any HTTP routes.
func Routed(labels map[string]string) bool {
	return labels[hostLabel] != "" || api.TraefikRoutes(labels)
}

// label is a label as the user wrote it.
type label struct{ name, value string }

// section holds the labels that share a prefix. The key is the rest of the label name in lower case, because
// Traefik's label names are case-insensitive.
type section map[string]label

// traefikLabels returns all of a service's Traefik labels.
func traefikLabels(labels map[string]string) section {
	s := section{}
	// Sort the names so that the same label always wins if two differ only in case.
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if !ours(name) && Concerns(name) {
			s[lower(name[len(traefikPrefix):])] = label{name, labels[name]}
		}
	}
	return s
}

// below groups the labels under a prefix by the next name component, such as NAME in http.routers.NAME.
func (s section) below(prefix string) map[string]section {
	found := map[string]section{}
	for key, l := range s.under(prefix) {
		name, rest, _ := strings.Cut(key, ".")
		if found[name] == nil {
			found[name] = section{}
		}
		found[name][rest] = l
	}
	return found
}

// under returns the labels under a prefix. A label whose name equals the prefix has the key "".
func (s section) under(prefix string) section {
	found := section{}
	for key, l := range s {
		rest, ok := strings.CutPrefix(key, prefix)
		if ok && (rest == "" || rest[0] == '.') {
			found[strings.TrimPrefix(rest, ".")] = l
		}
	}
	return found
}

// lower converts the ASCII letters of a label name to lower case, which preserves the name's length.
func lower(s string) string {
	return strings.Map(func(c rune) rune {
		if 'A' <= c && c <= 'Z' {
			return c + 'a' - 'A'
		}
		return c
	}, s)
}

// label returns the full label name for a setting in this section, for use in messages about a setting that
// is missing.
func (s section) label(key string) string {
	for _, k := range slices.Sorted(maps.Keys(s)) {
		name := s[k].name
		return strings.TrimSuffix(name[:len(name)-len(k)], ".") + "." + key
	}
	return key
}
