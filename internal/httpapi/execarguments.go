package httpapi

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"shoal/cluster/access"
)

// The arguments of an exec command may contain passwords. The engine shows them in events, in exec instances, and in the
// processes of a container. A caller who may only read gets the name of the program.

// seesExecArguments reports whether the caller could also read the arguments with a command in the container.
func (r reader) seesExecArguments() bool {
	return r.Grant == nil || r.LogOnly || r.Somewhere(access.Exec, access.Engine)
}

// engineEvent returns an event of the engine as the caller may see it, or nil if it is unreadable.
func (r reader) engineEvent(line []byte) []byte {
	if r.seesExecArguments() {
		return line
	}
	var event map[string]json.RawMessage
	if json.Unmarshal(line, &event) != nil {
		return nil
	}
	for _, field := range []string{"Action", "status"} {
		var action string
		if json.Unmarshal(event[field], &action) == nil && action != withoutExecArguments(action) {
			event[field] = raw(withoutExecArguments(action))
			line = raw(event)
		}
	}
	return line
}

// hideExecFilters removes arguments from a filter for events. The engine matches prefixes, so a caller could otherwise guess
// the arguments one character at a time.
func (r reader) hideExecFilters(f filters.Args) {
	if r.seesExecArguments() {
		return
	}
	for _, action := range f.Get("event") {
		f.Del("event", action)
		f.Add("event", withoutExecArguments(action))
	}
}

// withoutExecArguments shortens an action such as "exec_start: psql -c ...".
func withoutExecArguments(action string) string {
	name, command, hasCommand := strings.Cut(action, ": ")
	if !hasCommand || !strings.HasPrefix(name, "exec_") {
		return action
	}
	program, _, _ := strings.Cut(command, " ")
	return name + ": " + program
}

// hideExecArguments edits the engine's responses that have arguments of commands.
func (t *translation) hideExecArguments(path string) {
	part := strings.Split(strings.Trim(path, "/"), "/")
	isInstance := part[0] == "exec" && part[len(part)-1] == "json"
	isTop := part[0] == "containers" && part[len(part)-1] == "top"
	if !isInstance && !isTop || t.reader().seesExecArguments() {
		return
	}
	if isInstance {
		t.edit = withoutInstanceArguments
		return
	}
	t.edit = withoutProcessArguments
	// With "=" or a format such as "%a", ps can print the command under another title.
	if query := t.URL.Query(); strings.ContainsAny(strings.NewReplacer("%cpu", "", "%mem", "").Replace(query.Get("ps_args")), "=%") {
		query.Del("ps_args")
		t.setQuery(query)
	}
}

func withoutInstanceArguments(_ context.Context, answer []byte) []byte {
	var instance, process map[string]json.RawMessage
	if json.Unmarshal(answer, &instance) != nil || json.Unmarshal(instance["ProcessConfig"], &process) != nil || process == nil {
		return []byte("{}")
	}
	process["arguments"] = raw([]string{})
	instance["ProcessConfig"] = raw(process)
	return raw(instance)
}

func withoutProcessArguments(_ context.Context, answer []byte) []byte {
	var top container.TopResponse
	if json.Unmarshal(answer, &top) != nil {
		return []byte("{}")
	}
	column := slices.IndexFunc(top.Titles, func(title string) bool { return title == "CMD" || title == "COMMAND" })
	for _, process := range top.Processes {
		if column >= 0 && column < len(process) {
			process[column], _, _ = strings.Cut(process[column], " ")
			clear(process[column+1:]) // The engine splits rows at spaces, so later columns may have arguments.
		}
	}
	return raw(top)
}
