package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/containerd/errdefs"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/task/logstream"
)

const mediaRaw = "application/vnd.docker.raw-stream"

// serviceLogs serves Docker's endpoint. With the parameter merged, which the console uses, the tail counts the lines of
// all tasks together, including removed tasks.
func (s *server) serviceLogs(w http.ResponseWriter, r *request) error {
	opts, err := logOptions(r)
	if err != nil {
		return err
	}
	svc, err := serviceapi.Get(r.control, r.vars["id"], false)
	if err != nil {
		return err
	}
	tty := svc.Spec.TaskTemplate.ContainerSpec != nil && svc.Spec.TaskTemplate.ContainerSpec.TTY
	q := logRequest{opts: opts, perTask: opts.Tail != "all" && !parse.QueryFlag(r.URL.Query().Get("merged"))}
	q.sources = func() ([]serviceapi.LogSource, bool) { return serviceapi.LogSources(r.control.Refreshed(), svc.ID) }
	if q.perTask {
		q.sources, q.Tasks = withoutPast(q.sources), map[string]string{}
		current, _ := q.sources()
		for _, src := range current {
			q.Tasks[src.TaskID] = svc.ID
		}
	} else {
		if err := checkMergedTail(opts.Tail); err != nil {
			return err
		}
		q.Services, q.nodes = []string{svc.ID}, routers(r.control.View())
	}
	if w, err = r.stream(w, r.control.ServiceCheck(svc.ID, access.Read)); err != nil {
		return err
	}
	return s.streamLogs(w, r, q, tty)
}

// withoutPast removes from a list of log sources the tasks that were already old when the list was first
// read, because the last lines of a service's log should come from its current tasks.
func withoutPast(list sourceList) sourceList {
	var past map[string]bool
	return func() ([]serviceapi.LogSource, bool) {
		sources, more := list()
		if past == nil {
			past = map[string]bool{}
			for _, s := range sources {
				past[s.TaskID] = s.Past
			}
		}
		return slices.DeleteFunc(sources, func(s serviceapi.LogSource) bool { return past[s.TaskID] }), more
	}
}

func (s *server) taskLogs(w http.ResponseWriter, r *request) error {
	opts, err := logOptions(r)
	if err != nil {
		return err
	}
	first, _, err := serviceapi.FindLogSource(r.control, r.vars["id"])
	check := r.control.TaskCheck(first.TaskID, access.Read)
	q := logRequest{opts: opts, perTask: true}
	if t, ok := s.loggedTasks.find(r.control, r.vars["id"]); ok && errdefs.IsNotFound(err) {
		first, check = serviceapi.LogSource{TaskID: t.ID, ServiceID: t.ServiceID}, r.control.ServiceCheck(t.ServiceID, access.Read)
		q.nodes, err = selectNodes(r.control.View(), []string{t.NodeID})
	}
	if err != nil {
		return err
	}
	if w, err = r.stream(w, check); err != nil {
		return err
	}
	seen := false
	q.Tasks = map[string]string{first.TaskID: first.ServiceID}
	q.sources = func() ([]serviceapi.LogSource, bool) {
		src, ready, err := serviceapi.FindLogSource(r.control.Refreshed(), first.TaskID)
		if seen = seen || ready; err != nil || !ready {
			return nil, err == nil && !seen
		}
		return []serviceapi.LogSource{src}, false // a task has one container, so no other source can appear
	}
	return s.streamLogs(w, r, q, first.TTY)
}

// serveLocally handles a request to follow logs on the manager that received it, using that manager's own
// copy of the cluster state, so that the stream survives a leader change. Requests without follow, and
// requests about objects that this manager does not know yet, are forwarded to the leader.
func (s *server) serveLocally(w http.ResponseWriter, r *request, route *route) error {
	follow, err := r.flag("follow")
	if err != nil {
		return err
	}
	if !follow || r.control != nil || callerOf(r.Context()).way == fromManager {
		return s.forwardToLeader(w, r, route)
	}
	if replica := s.node.Replica(); replica != nil {
		if r.control, err = replica.As(callerOf(r.Context()).Caller); err != nil {
			return err
		}
		if err := route.Handler(w, r); !errdefs.IsNotFound(err) {
			return err
		}
		r.control = nil
	}
	return s.forwardToLeader(w, r, route)
}

// taskOutput returns the unmodified log of one task to another manager, which merges it with other logs. If
// the log is interrupted, taskOutput aborts the connection, so that the other manager can distinguish the
// interruption from the end of the log.
func (s *server) taskOutput(w http.ResponseWriter, r *request) error {
	opts, err := logOptions(r)
	if err != nil {
		return err
	}
	src, _, err := serviceapi.FindLogSource(r.control, r.vars["id"])
	if err != nil {
		return err
	}
	if w, err = r.stream(w, r.control.TaskCheck(src.TaskID, access.Read)); err != nil {
		return err
	}
	out, err := s.logs.TaskLogs(r.Context(), src.NodeID, src.TaskID, opts)
	if err != nil {
		return err
	}
	return relayLog(w, r, out)
}

// relayLog copies a log to the response, and closes it.
func relayLog(w http.ResponseWriter, r *request, out io.ReadCloser) error {
	defer func() { _ = out.Close() }()
	defer context.AfterFunc(r.Context(), func() { _ = out.Close() })() // interrupts a blocked read
	rc := http.NewResponseController(w)
	w.WriteHeader(http.StatusOK)
	if rc.Flush() != nil {
		return nil // the client disconnected
	}
	if _, err := io.Copy(flushing{w, rc}, out); err != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// OutputPath is where the leader serves the output of a task to other managers.
func OutputPath(taskID string, o api.LogOptions) string {
	q := url.Values{}
	for name, on := range map[string]bool{
		"stdout": o.Stdout, "stderr": o.Stderr, "follow": o.Follow, "timestamps": o.Timestamps, "details": o.Details,
	} {
		if on {
			q.Set(name, "1")
		}
	}
	for name, value := range map[string]string{"tail": o.Tail, "since": o.Since, "until": o.Until, "grep": o.Grep} {
		if value != "" {
			q.Set(name, value)
		}
	}
	return endpoint.TaskOutput.PathTo(taskID) + "?" + q.Encode()
}

// logOptions parses the options of a request for logs. They must be validated before
// the answer begins, because its status cannot change afterwards.
func logOptions(r *request) (api.LogOptions, error) {
	var o api.LogOptions
	for name, into := range map[string]*bool{
		"stdout": &o.Stdout, "stderr": &o.Stderr, "follow": &o.Follow, "timestamps": &o.Timestamps, "details": &o.Details,
	} {
		var err error
		if *into, err = r.flag(name); err != nil {
			return o, err
		}
	}
	if !o.Stdout && !o.Stderr {
		//nolint:staticcheck // ST1005: Docker's words
		return o, errors.New("Bad parameters: you must choose at least one stream")
	}
	err := cmp.Or(logRange(r, &o), logGrep(r, &o))
	return o, err
}

// logGrep parses the regular expression that lines must match.
func logGrep(r *request, o *api.LogOptions) error {
	o.Grep = r.URL.Query().Get("grep")
	if _, err := logstream.NewGrep(o.Grep); err != nil {
		return invalid("grep: %v", err)
	}
	return nil
}

// logRange parses which lines of a log are requested.
func logRange(r *request, o *api.LogOptions) error {
	q := r.URL.Query()
	o.Tail = q.Get("tail")
	if o.Tail == "" {
		o.Tail = "all"
	}
	if o.Tail != "all" {
		switch n, err := strconv.Atoi(o.Tail); {
		case err != nil:
			return fmt.Errorf(`tail value must be a positive integer or "all": %q is neither`, o.Tail)
		case n < 0:
			return errors.New("negative tail values not supported")
		}
	}
	for name, into := range map[string]*string{"since": &o.Since, "until": &o.Until} {
		value := q.Get(name)
		if value == "" {
			continue
		}
		// Send the nodes an absolute time, because a relative time such as "10m" refers to this node's clock.
		at, err := parse.Timestamp(value, time.Now())
		if err == nil {
			_, _, err = timetypes.ParseTimestamps(at, 0)
		}
		if err != nil {
			return invalid("could not parse %s timestamp: %v", name, err)
		}
		*into = at
	}
	return nil
}

// streamLogs responds with the merged logs of all sources. With the follow option, it continues until no more
// output can appear.
func (s *server) streamLogs(w http.ResponseWriter, r *request, q logRequest, tty bool) error {
	media := mediaRaw
	if !tty && !r.version.less(version{1, 42}) {
		media = endpoint.MediaMultiplexed
	}
	w.Header().Set("Content-Type", media)
	w.WriteHeader(http.StatusOK)
	q.isDocker = true
	s.writeLogs(r, q, newLogWriter(w, q.opts, tty))
	return nil
}
