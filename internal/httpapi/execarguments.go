package httpapi

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/access"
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
	if r.hidesValues {
		line = withoutLabelValues(line)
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
	if t.hidesValues() {
		// The container's own command is hidden, too, and some options of ps print its environment.
		t.edit = func(_ context.Context, answer []byte) []byte { return withoutProcessArguments(answer, "") }
		t.URL.RawQuery = ""
		return
	}
	t.edit = func(ctx context.Context, answer []byte) []byte {
		return withoutProcessArguments(answer, t.mainPID(ctx, strings.TrimSuffix(path, "/top")))
	}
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

// mainPID returns the PID of a container's main process, or "" if it is unknown.
func (t *translation) mainPID(ctx context.Context, containerPath string) string {
	var found struct{ State struct{ Pid int } }
	inspect := url.URL{Path: containerPath + "/json"}
	if err := t.engine.getJSON(ctx, inspect.EscapedPath(), &found); err != nil || found.State.Pid == 0 {
		return ""
	}
	return strconv.Itoa(found.State.Pid)
}

// ownProcesses returns the rows of the main process and, if the list has the column PPID, of its descendants. The parent of an
// exec command is outside the container.
func ownProcesses(top container.TopResponse, mainPID string) map[int]bool {
	rows := map[int]bool{}
	pid, parent := slices.Index(top.Titles, "PID"), slices.Index(top.Titles, "PPID")
	if pid < 0 || mainPID == "" {
		return rows
	}
	for queue := []string{mainPID}; len(queue) > 0; queue = queue[1:] {
		for i, process := range top.Processes {
			if rows[i] || len(process) <= max(pid, parent) {
				continue
			}
			if process[pid] == mainPID || parent >= 0 && process[parent] == queue[0] {
				rows[i] = true
				queue = append(queue, process[pid])
			}
		}
	}
	return rows
}

// withoutProcessArguments hides the arguments of the processes that may belong to an exec command.
func withoutProcessArguments(answer []byte, mainPID string) []byte {
	var top container.TopResponse
	if json.Unmarshal(answer, &top) != nil {
		return []byte("{}")
	}
	column := slices.IndexFunc(top.Titles, func(title string) bool { return title == "CMD" || title == "COMMAND" })
	isOwn := ownProcesses(top, mainPID)
	for i, process := range top.Processes {
		if !isOwn[i] && column >= 0 && column < len(process) {
			process[column], _, _ = strings.Cut(process[column], " ")
			clear(process[column+1:]) // The engine splits rows at spaces, so later columns may have arguments.
		}
	}
	return raw(top)
}
