package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/task/logstream"
)

// maxMergedTail limits the tail of a merged log, which the manager holds in memory.
const maxMergedTail = 100_000

// searchLogs serves "shoal logs".
func (s *server) searchLogs(w http.ResponseWriter, r *request) error {
	params, err := endpoint.DecodeParams[endpoint.LogsParams](r.Request)
	if err != nil {
		return err
	}
	q := logRequest{opts: api.LogOptions{Stdout: true, Stderr: true, Follow: params.Follow}}
	if err := cmp.Or(logRange(r, &q.opts), logGrep(r, &q.opts), checkMergedTail(params.Tail)); err != nil {
		return invalid("%v", err)
	}
	switch until := optionTime(q.opts.Until); {
	case until.IsZero():
	case params.Follow:
		return invalid("--follow cannot be combined with --until")
	case until.Before(optionTime(q.opts.Since)):
		return invalid("--until (%s) is before --since (%s)", until.Format(time.RFC3339), optionTime(q.opts.Since).Format(time.RFC3339))
	}
	if q.requestFilter, err = requestFilter(r.control.View(), params, q.opts); err != nil {
		return err
	}
	q.onlyRequests = params.Access
	if q.nodes, err = selectNodes(r.control.View(), params.Nodes); err != nil {
		return err
	}
	groups := [][]string{params.Names}
	if params.Separate && params.Follow {
		return invalid("follow cannot be combined with separate")
	} else if params.Separate && len(params.Names) > 0 {
		groups = slices.Collect(slices.Chunk(params.Names, 1))
	}
	requests := make([]logRequest, len(groups))
	for i, names := range groups {
		if requests[i], err = s.withLogNames(r, q, names, len(params.Nodes) > 0); err != nil {
			return err
		}
	}
	w, err = r.stream(w, func(now *control.Control) (err error) {
		for _, q := range requests {
			err = cmp.Or(err, q.check(now))
		}
		return err
	})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", endpoint.Logs.ResponseMedia)
	w.WriteHeader(http.StatusOK)
	for _, q := range requests {
		s.writeJSONLines(w, r, q)
		if r.lost() != nil || r.Context().Err() != nil {
			break
		}
	}
	return nil
}

// withLogNames completes a request with the sources that some names select. onlyItsNodes leaves out the tasks of other nodes.
func (s *server) withLogNames(r *request, q logRequest, names []string, onlyItsNodes bool) (_ logRequest, err error) {
	for i, name := range names {
		if _, isStack := r.control.Visible().Services.One(store.ByStack, name); isStack {
			continue
		}
		if names[i], err = serviceapi.ResolveContainerName(r.control.Visible(), name); err != nil {
			return q, err
		}
	}
	if q.LogSelection, err = s.selectLogs(r, names, q.nodes); err != nil {
		return q, err
	}
	q.check = q.Check(r.control)
	if q.requestFilter != nil {
		if q, err = withRequests(r.control, q, len(names) > 0, onlyItsNodes); err != nil {
			return q, err
		}
	}
	if q.onlyRequests {
		q.nodes = nil // No log store is read.
	}
	checked := maps.Clone(q.Names)
	q.sources = func() ([]serviceapi.LogSource, bool) {
		c := r.control.Refreshed()
		now, _ := serviceapi.SelectLogs(c, names, api.LogIndex{}) // A name may no longer exist.
		for id, name := range now.Names {
			if checked[id] == "" && r.checks != nil {
				checked[id] = name
				r.checks.add(c.ServiceCheck(id, access.Read))
			}
		}
		sources, more := now.Sources(c)
		if q.requests != nil {
			q.requests.add(now)
		}
		if q.onlyRequests {
			return nil, more
		}
		return slices.DeleteFunc(sources, func(src serviceapi.LogSource) bool {
			return onlyItsNodes && !slices.ContainsFunc(q.nodes, func(n serviceapi.LogSource) bool { return n.NodeID == src.NodeID })
		}), more
	}
	return q, nil
}

func (s *server) writeJSONLines(w http.ResponseWriter, r *request, q logRequest) {
	out := newLogWriter(w, q.opts, false)
	lines := &jsonLines{out: json.NewEncoder(out.buf), parts: map[taskStream]message{}}
	lines.requests = &requestDescriber{control: r.control, names: q.Names, known: map[requestTarget]api.LogLine{}}
	out.encode = lines.write
	s.writeLogs(r, q, out)
	for _, m := range lines.parts {
		_ = lines.writeLine(m)
	}
	_ = out.flush() // fails if the client has disconnected
}

func checkMergedTail(tail string) error {
	if n, _ := strconv.Atoi(tail); n > maxMergedTail {
		return invalid(`--tail %d: must be at most %d, or "all"`, n, maxMergedTail)
	}
	return nil
}

// selectNodes returns the named nodes, or all nodes if there are no names.
func selectNodes(v *store.View, names []string) (nodes []serviceapi.LogSource, err error) {
	if len(names) == 0 {
		return routers(v), nil
	}
	for _, name := range names {
		n, err := control.FindNode(v, name)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, routerOf(n))
	}
	return nodes, nil
}

// selectLogs resolves names. It asks the nodes, because only they know removed services and tasks.
func (s *server) selectLogs(r *request, names []string, nodes []serviceapi.LogSource) (serviceapi.LogSelection, error) {
	q := api.LogQuery{List: true}
	for _, name := range names {
		// Looking for a task makes the nodes read the index of every service.
		if known, _ := serviceapi.SelectLogs(r.control, []string{name}, api.LogIndex{}); len(known.Services) == 0 {
			q.Slots = append(q.Slots, serviceapi.SlotNames(r.control.Visible(), name)...)
			if prefix := serviceapi.TaskIDPrefix(name); prefix != "" {
				q.Tasks = append(q.Tasks, prefix)
			}
		}
	}
	if len(names) == 0 || len(q.Slots) == 0 && !serviceapi.MayReadRemovedLogs(r.control) {
		nodes = nil
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var stored api.LogIndex
	var silent []string
	for _, a := range s.queryNodes(ctx, nodes, q) {
		stored.Services, stored.Tasks = append(stored.Services, a.index.Services...), append(stored.Tasks, a.index.Tasks...)
		if a.err != nil {
			silent = append(silent, a.node.Hostname)
		}
	}
	selection, err := serviceapi.SelectLogs(r.control, names, stored)
	if err != nil && len(silent) > 0 {
		err = fmt.Errorf("%w (nodes that did not answer may have its logs: %s)", err, strings.Join(silent, ", "))
	}
	return selection, err
}

// jsonLines writes messages as api.LogLine values, and joins the parts of long lines.
type jsonLines struct {
	out      *json.Encoder
	parts    map[taskStream]message
	requests *requestDescriber
}

type taskStream struct {
	task   string
	stream byte
}

var streamNames = map[byte]string{logstream.Stdout: api.LogStdout, logstream.Stderr: api.LogStderr, logstream.Gap: api.LogGap, logstream.Error: api.LogError}

func (j *jsonLines) write(m message) error {
	key, continues := taskStream{m.src.TaskID, m.stream}, logstream.Continues(m.text)
	if begun, ok := j.parts[key]; ok {
		m.at, m.text = begun.at, append(begun.text, m.text...)
		delete(j.parts, key)
	}
	if continues && len(m.text) < logstream.MaxText {
		j.parts[key] = m
		return nil
	}
	return j.writeLine(m)
}

func (j *jsonLines) writeLine(m message) error {
	at, _ := time.Parse(time.RFC3339Nano, m.at) // An error message has no time.
	line := api.LogLine{
		Time: at, Service: m.src.Service, Task: m.src.Name, TaskID: m.src.TaskID, Node: m.src.Hostname,
		Stream: streamNames[m.stream], Text: strings.TrimSuffix(strings.TrimSuffix(string(m.text), "\n"), "\r"),
	}
	if m.src.Requests != nil {
		line.TaskID = ""
		if m.stream == logstream.Stdout {
			return j.out.Encode(j.requests.describe(line))
		}
	}
	return j.out.Encode(line)
}
