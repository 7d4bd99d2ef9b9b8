package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	timetypes "github.com/docker/docker/api/types/time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// logRequest is a request for logs, with all names resolved.
type logRequest struct {
	serviceapi.LogSelection
	opts    api.LogOptions
	sources sourceList // the selected tasks that are in the cluster state
	// check repeats the access check while a search streams its response.
	check control.AccessCheck
	// nodes are the nodes whose stores are read, in addition to the nodes of the sources.
	nodes []serviceapi.LogSource
	// isDocker is true for Docker's endpoints, where every message must belong to a task.
	isDocker bool
	// perTask applies the tail to each task, as Docker does, and not to the merged log.
	perTask bool
	// requestFilter and requests are set if access logs are read. With onlyRequests, the output of tasks is not.
	requestFilter *api.RequestQuery
	requests      *requestSources
	onlyRequests  bool
}

// requestSources returns the access logs to read.
func (q logRequest) requestSources() []serviceapi.LogSource {
	if q.requests == nil {
		return nil
	}
	return q.requests.list()
}

func (s *server) newLogMerger(c *control.Control, q logRequest, out *logWriter) *logMerger {
	m := &logMerger{logs: s.logs, opts: q.opts, out: out, places: map[string]*place{}}
	m.source = func(taskID string) (serviceapi.LogSource, bool) {
		for _, src := range q.requestSources() {
			if src.TaskID == taskID {
				return src, true
			}
		}
		src, _, err := serviceapi.FindLogSource(c.Refreshed(), taskID)
		return src, err == nil
	}
	return m
}

// writeLogs writes the existing lines, and then follows the engines' logs from there if that was requested.
func (s *server) writeLogs(r *request, q logRequest, out *logWriter) {
	m := s.newLogMerger(r.control, q, out)
	err := out.flush()
	if err == nil {
		err = s.writeHistory(r.Context(), m, q)
	}
	if err == nil && q.opts.Follow {
		kinds := []api.Kind{api.KindTask, api.KindService}
		if q.requests != nil {
			kinds = append(kinds, api.KindNode)
		}
		feed := r.control.Watch(kinds...)
		defer feed.Close()
		m.opts.Follow, m.opts.Tail = true, "all" // A new task is shown from its first line.
		err = m.follow(r.Context(), feed, func() ([]serviceapi.LogSource, bool) {
			tasks, more := q.sources()
			return append(tasks, q.requestSources()...), more
		})
	}
	if err != nil {
		s.log.Debug("log stream ended: " + err.Error())
	}
	if lost := r.lost(); lost != nil {
		out.fail(lost)
	}
}

// writeHistory merges the existing lines, and records in m.places where each task's log continues. A task's lines come
// from its node's store. The engine supplies what the store does not have, and the cluster state has the last lines of
// a failed task whose node does not answer.
func (s *server) writeHistory(ctx context.Context, m *logMerger, q logRequest) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m.opts.Follow = false
	sources, _ := q.sources()
	query := q.nodeQuery()
	var readers []logReader
	stored, answers := map[string]api.LoggedTask{}, map[string]*nodeLog{}
	if len(sources) > 0 {
		m.out.anyTask = sources[0].TaskID
	}
	for _, a := range s.queryNodes(ctx, withNodesOf(q.nodes, sources), query) {
		answers[a.node.NodeID] = a
		if query.Inspectable {
			s.loggedTasks.addAll(a)
		}
		for _, t := range a.index.Tasks {
			stored[t.ID] = t
			m.out.anyTask = cmp.Or(m.out.anyTask, t.ID)
		}
		if a.err == nil {
			readers = append(readers, logReader{a.node, func(ctx context.Context, ch chan<- message) error { return a.read(ctx, q.Names, ch) }})
		} else if !q.isDocker {
			if err := m.out.warn(a.node, a.err); err != nil {
				return err
			}
		}
	}
	for _, src := range sources {
		t, isStored := stored[src.TaskID]
		p := q.placeAfter(t, query)
		m.places[src.TaskID] = p
		switch failure := answers[src.NodeID].err; {
		case failure != nil:
			p.done = src.Ended
			readers = append(readers, savedLines(src, query))
			if err := m.out.warn(src, failure); err != nil {
				return err
			}
		case isStored && !t.Behind:
			p.tail, p.done = "all", src.Ended
		case !q.opts.Follow || !q.isDocker: // Docker's followed log need not be sorted, so one request for each task is enough.
			readers = append(readers, m.engineReader(src, p))
		}
	}
	for _, src := range q.requestSources() {
		m.places[src.TaskID] = &place{tail: q.opts.Tail}
		readers = append(readers, m.engineReader(src, m.places[src.TaskID]))
	}
	if !q.perTask {
		m.out.holdLast(q.opts.Tail)
	}
	return errors.Join(m.merge(ctx, readers), m.out.release())
}

// placeAfter returns the position in an engine's log behind a task's stored lines.
func (q logRequest) placeAfter(t api.LoggedTask, query api.LogQuery) *place {
	p := &place{tail: q.opts.Tail}
	if !q.perTask && p.tail != "0" && (q.opts.Grep != "" || q.opts.Until != "") {
		p.tail = "all" // The engine would count lines that are not selected.
	}
	if !t.Last.Before(query.Since) {
		p.stored = logTime(t.Last)
	}
	return p
}

func (q logRequest) nodeQuery() api.LogQuery {
	o := q.opts
	query := api.LogQuery{
		Services: q.Services, Tasks: slices.Sorted(maps.Keys(q.Tasks)), TaskServices: slices.Compact(slices.Sorted(maps.Values(q.Tasks))),
		Stdout: o.Stdout, Stderr: o.Stderr, Since: optionTime(o.Since), Until: optionTime(o.Until), Grep: o.Grep,
		Inspectable: q.isDocker && o.Details && len(q.Services) > 0,
	}
	if n, err := strconv.Atoi(o.Tail); err == nil {
		query.Tail, query.PerTask = &n, q.perTask
	}
	return query
}

// optionTime converts a timestamp that logRange has validated. As in Docker, 0 means no limit.
func optionTime(value string) time.Time {
	const lastSecond = 1 << 37 // JSON has no years above 9999.
	seconds, nanoseconds, _ := timetypes.ParseTimestamps(value, 0)
	if seconds == 0 && nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(min(max(seconds, 0), lastSecond), nanoseconds).UTC()
}

// withNodesOf returns the nodes of all entries of two lists, each once.
func withNodesOf(nodes, tasks []serviceapi.LogSource) (all []serviceapi.LogSource) {
	seen := map[string]bool{}
	for _, src := range slices.Concat(nodes, tasks) {
		if !seen[src.NodeID] {
			seen[src.NodeID] = true
			all = append(all, serviceapi.LogSource{NodeID: src.NodeID, Hostname: src.Hostname})
		}
	}
	return all
}

// savedLines reads the last lines of a failed task from the cluster state.
func savedLines(src serviceapi.LogSource, q api.LogQuery) logReader {
	return logReader{src, func(ctx context.Context, ch chan<- message) error {
		grep, err := logstream.NewGrep(q.Grep)
		if err != nil {
			return err
		}
		var selected []message
		for _, line := range src.LastLines {
			m := message{src: src, stream: logstream.Stdout, at: logTime(line.Time), text: fmt.Appendln(nil, line.Text)}
			isWanted := q.Stdout
			if line.Stream == api.LogStderr {
				m.stream, isWanted = logstream.Stderr, q.Stderr
			}
			isInRange := !line.Time.Before(q.Since) && (q.Until.IsZero() || !line.Time.After(q.Until))
			if isWanted && isInRange && (grep == nil || len(grep.Lines(m.text)) > 0) {
				selected = append(selected, m)
			}
		}
		if q.Tail != nil {
			selected = selected[max(0, len(selected)-*q.Tail):]
		}
		for _, m := range selected {
			sendMessage(ctx, ch, m)
		}
		return nil
	}}
}
