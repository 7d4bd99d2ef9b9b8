package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// This file adds the access logs of the reverse proxy to "shoal logs". They are selected by the same names as the output of
// tasks, and so need the same rights.

const (
	maxSlowest    = 1000
	maxPathFilter = 4096
	maxStatuses   = 100
)

// requestFilter returns the filters for the access logs, or nil if the request reads no access log.
func requestFilter(v *store.View, p endpoint.LogsParams, o api.LogOptions) (*api.RequestQuery, error) {
	q := &api.RequestQuery{Until: optionTime(o.Until)}
	if !p.Access {
		if len(p.Statuses) > 0 || p.Path != "" || p.MinDuration != "" || p.Slowest != "" {
			return nil, invalid("status, path, minDuration and slowest need the parameter access")
		}
		if q.ID = strings.TrimPrefix(o.Grep, "(?i)"); !api.IsRequestID(q.ID) || v.ClusterVersion() < api.Version07 {
			return nil, nil
		}
		return q, nil
	}
	if err := v.RequireVersion(api.Version07, `"shoal logs --access"`); err != nil {
		return nil, err
	}
	var err error
	if q.Statuses, err = api.ParseStatusRanges(p.Statuses); err != nil {
		return nil, invalid("--status %v", err)
	}
	if q.MinDuration, err = parse.Duration(cmp.Or(p.MinDuration, "0s")); err != nil || q.MinDuration < 0 {
		return nil, invalid("--min-duration %q: must be a duration such as 500ms or 2s", p.MinDuration)
	}
	if q.Slowest, err = strconv.Atoi(cmp.Or(p.Slowest, "0")); err != nil || q.Slowest < 0 || q.Slowest > maxSlowest {
		return nil, invalid("slowest %q: must be a number up to %d", p.Slowest, maxSlowest)
	}
	switch {
	case len(q.Statuses) > maxStatuses:
		return nil, invalid("--status has %d values: the limit is %d", len(q.Statuses), maxStatuses)
	case len(p.Path) > maxPathFilter:
		return nil, invalid("--path has %d bytes: the limit is %d", len(p.Path), maxPathFilter)
	case p.Path != "" && p.Path[0] != '/':
		return nil, invalid("--path %q: must start with a slash, as in /api", p.Path)
	case q.Slowest > 0 && (p.Follow || o.Tail != "all"):
		return nil, invalid("slowest cannot be combined with follow or tail")
	}
	q.Path, q.Grep = p.Path, o.Grep
	return q, nil
}

// requestSources turns the selected services and tasks into log sources. One source reads all of them on one node. What joins
// the selection while the log is followed gets another source on each node.
type requestSources struct {
	control *control.Control
	filter  api.RequestQuery
	nodes   []string // the IDs of the nodes to read, or nil for all

	mu      sync.Mutex
	covered map[string]bool // the IDs of the services and tasks in queries
	queries []*api.RequestQuery
}

// add takes up the services with routes, and their tasks, that are not covered yet. It reports whether there were any.
func (r *requestSources) add(selection serviceapi.LogSelection) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.control.View()
	isNew := func(id, serviceID string) bool {
		s, exists := v.Services.Get(serviceID) // A removed service may have had routes.
		if r.covered[id] || r.covered[serviceID] || exists && !api.RoutesHTTP(s.Spec.Labels) {
			return false
		}
		r.covered[id] = true
		return true
	}
	q := r.filter
	q.Tasks = map[string]string{}
	for _, id := range selection.Services {
		if isNew(id, id) {
			q.Services = append(q.Services, id)
		}
	}
	for id, serviceID := range selection.Tasks {
		if isNew(id, serviceID) {
			q.Tasks[id] = serviceID
		}
	}
	if len(q.Services)+len(q.Tasks) == 0 {
		return false
	}
	r.queries = append(r.queries, &q)
	return true
}

func (r *requestSources) list() (all []serviceapi.LogSource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n := range r.control.View().Nodes.All() {
		// An older node that joins later would ignore the query.
		if r.nodes != nil && !slices.Contains(r.nodes, n.ID) || !n.Supports(api.Version07) {
			continue
		}
		for i, q := range r.queries {
			src := routerOf(n)
			src.TaskID, src.Requests = n.ID+"/"+strconv.Itoa(i), q
			all = append(all, src)
		}
	}
	return all
}

// withRequests makes a request read the access logs of its selection.
func withRequests(c *control.Control, q logRequest, hasNames, onlyItsNodes bool) (logRequest, error) {
	q.requests = &requestSources{control: c, filter: *q.requestFilter, covered: map[string]bool{}}
	if onlyItsNodes {
		for _, n := range q.nodes {
			q.requests.nodes = append(q.requests.nodes, n.NodeID)
		}
	}
	if q.requests.add(q.LogSelection) || !q.onlyRequests || !hasNames {
		return q, nil
	}
	if len(q.Names) > 1 {
		return q, invalid("none of the selected services has HTTP routes, so there is no access log: see \"shoal http ls\"")
	}
	for id := range q.Names {
		if s, ok := c.View().Services.Get(id); ok {
			return q, requireHTTPRoutes(s.Spec)
		}
	}
	return q, nil
}

// openSource starts to read the log of a task, or the access logs of a node.
func (m *logMerger) openSource(ctx context.Context, src serviceapi.LogSource, o api.LogOptions) (io.ReadCloser, error) {
	if src.Requests == nil {
		return m.logs.TaskLogs(ctx, src.NodeID, src.TaskID, o)
	}
	return m.logs.AccessLog(ctx, src.NodeID, api.AccessOptions{Query: src.Requests, Format: api.AccessJSON, Follow: o.Follow, Since: o.Since, Tail: o.Tail})
}

// requestDescriber turns entries of access logs into lines about requests and their tasks.
type requestDescriber struct {
	control *control.Control
	names   map[string]string // the names of the services that were selected at the start, which may have been removed
	known   map[requestTarget]api.LogLine
}

// requestTarget has the IDs of the service and the task that got a request.
type requestTarget struct{ Service, Task string }

// describe takes a line whose text is an entry in JSON.
func (d *requestDescriber) describe(raw api.LogLine) api.LogEntry {
	var entry struct {
		api.LoggedRequest
		requestTarget
	}
	if err := json.Unmarshal([]byte(raw.Text), &entry); err != nil {
		raw.Stream, raw.Text = api.LogGap, "node "+raw.Node+" has sent an invalid line of its access log"
		return api.LogEntry{LogLine: raw}
	}
	line, ok := d.known[entry.requestTarget]
	if !ok {
		line = d.lookUp(entry.requestTarget)
		d.known[entry.requestTarget] = line
	}
	if entry.Task == "" {
		line.Node = raw.Node // The reverse proxy itself has answered.
	}
	entry.Proxy = raw.Node
	line.Time, line.Text = raw.Time, entry.String()
	return api.LogEntry{LogLine: line, Request: &entry.LoggedRequest}
}

func (d *requestDescriber) lookUp(target requestTarget) api.LogLine {
	c := d.control.Refreshed()
	v := c.Visible()
	line := api.LogLine{Stream: api.LogAccess, Service: d.names[target.Service], TaskID: target.Task}
	if s, ok := v.Services.Get(target.Service); ok {
		line.Service = s.Spec.Name
	}
	if target.Task != "" {
		line.Task = line.Service
	}
	if t, ok := v.Tasks.Get(target.Task); ok {
		if s, ok := v.Services.Get(t.ServiceID); ok { // The task may belong to a canary.
			line.Task, line.Node = api.SlotName(s.Spec.Name, t), control.NodeName(c.View(), t.NodeID)
		}
	}
	return line
}

// relayAccess sends the access log of a node to a manager that is not the leader.
func (s *server) relayAccess(w http.ResponseWriter, r *request, nodeID string, o api.AccessOptions) error {
	log, err := s.logs.AccessLog(r.Context(), nodeID, o)
	if err != nil {
		return err
	}
	return relayLog(w, r, log)
}
