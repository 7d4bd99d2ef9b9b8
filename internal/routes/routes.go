// Package routes is the table of endpoints that both HTTP servers of a node use, the
// API's and the one for other nodes. Each endpoint has its access rules in the table;
// one without them is not served.
package routes

import (
	"fmt"
	"reflect"
	"strings"
)

// Route is one endpoint. Each server defines its own values for who may call it, and on
// which nodes it works; the zero values mean that there is no rule.
type Route[Who, Where comparable, Handler any] struct {
	Method  string // any if empty
	Pattern string // {name} matches one segment of the path, {name...} the rest
	Who     Who
	Where   Where
	Handler Handler
}

// On returns a Route. Its parameters make sure that no rule is forgotten.
func On[Who, Where comparable, Handler any](method, pattern string, who Who, where Where, h Handler) Route[Who, Where, Handler] {
	return Route[Who, Where, Handler]{method, pattern, who, where, h}
}

// Table is a list of routes, of which the first match is used.
type Table[Who, Where comparable, Handler any] []Route[Who, Where, Handler]

// Check returns an error if a route lacks a rule or a handler.
func (t Table[Who, Where, Handler]) Check() error {
	var noWho Who
	var noWhere Where
	for i := range t {
		if r := &t[i]; r.Who == noWho || r.Where == noWhere || reflect.ValueOf(&r.Handler).Elem().IsZero() {
			return fmt.Errorf("route %s %s: no rule says who may call it, and where", r.Method, r.Pattern)
		}
	}
	return nil
}

// Find returns the route for a decoded path, and the values of its variables; nil if
// there is none.
func (t Table[Who, Where, Handler]) Find(method, path string) (*Route[Who, Where, Handler], map[string]string) {
	segments := strings.Split(strings.TrimPrefix(path, "/"), "/")
	for i, segment := range segments {
		if segment == "." || segment == ".." || segment == "" && i < len(segments)-1 {
			return nil, nil // a server that the request is forwarded to would interpret the path differently
		}
	}
	for i := range t {
		if r := &t[i]; r.Method == "" || r.Method == method {
			if vars, ok := match(r.Pattern, segments); ok {
				return r, vars
			}
		}
	}
	return nil, nil
}

// match compares the path with a pattern, segment by segment. Most patterns differ, so that costs no memory.
func match(pattern string, segments []string) (vars map[string]string, ok bool) {
	i := 0
	for w := range strings.SplitSeq(pattern[1:], "/") {
		name, variable := strings.CutPrefix(w, "{")
		switch {
		case strings.HasSuffix(w, "...}"):
			return vars, true
		case i >= len(segments):
			return nil, false
		case variable && segments[i] != "":
			if vars == nil {
				vars = map[string]string{}
			}
			vars[strings.TrimSuffix(name, "}")] = segments[i]
		case variable, w != segments[i]:
			return nil, false
		}
		i++
	}
	return vars, i == len(segments)
}
