package httpapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// Journal receives audit log entries for actions that do not change the cluster state: refused requests,
// changes to the local Docker Engine, and secrets that were shown.
type Journal interface {
	Add(e api.AuditEntry)
}

// note adds an entry to the audit log.
func (s *server) note(ctx context.Context, action, kind, name string) {
	if s.journal != nil {
		s.journal.Add(callerOf(ctx).Entry(action, kind, name))
	}
}

// noteRefusal adds a failed request to the audit log if the request was deliberately rejected, as opposed to
// failing with a server error. Read-only requests are only logged if authentication or authorization failed.
func (s *server) noteRefusal(r *request, err error) {
	if s.journal == nil || err == nil || r.Context().Value(partKey{}) != nil {
		return
	}
	why := refusalText(err, reads(r.Method))
	if why == "" {
		return
	}
	if answered := (*clusterRefusal)(nil); errors.As(err, &answered) {
		return // The leader has already added the request to the audit log.
	}
	_, path, _ := splitVersion(r.URL.Path)
	action, kind, name := auditActionOf(r.Method, path, r.URL.Query())
	if path == "/_ping" { // Clients send pings before each command.
		action, kind, name = audit.Connect, "", ""
	}
	e := callerOf(r.Context()).Entry(action, kind, name)
	e.Refused = why
	if name == "" && r.subject != nil {
		e.Name = r.subject.Name
		e.Stack = r.subject.Labels[api.StackLabel]
	}
	s.journal.Add(e)
}

// refusalText returns what the audit log says about an error, or "" if the error is not logged.
func refusalText(err error, isRead bool) string {
	switch status := statusOf(err); {
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
	case isRead || status == http.StatusNotFound || status >= http.StatusInternalServerError:
		return ""
	case errdefs.IsInvalidArgument(err):
		return badinput.Reason(err) // The original message quotes the invalid value, which may be a secret.
	}
	return feature.PlainMessage(err.Error())
}

func reads(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// unauditedActions lists the Docker Engine actions that are left out of the audit log, because they are part of another
// request or change nothing.
var unauditedActions = []string{"attach", "wait", "resize", "auth", "session", "grpc"}

// notePassed adds a client request that Docker Engine handled to the audit log, as soon as the engine's
// response begins.
func (s *server) notePassed(answer *http.Response) {
	r := answer.Request
	if reads(r.Method) || answer.StatusCode >= http.StatusBadRequest {
		return
	}
	_, path, _ := splitVersion(r.URL.Path)
	action, kind, name := auditActionOf(r.Method, path, r.URL.Query())
	if !slices.Contains(unauditedActions, action) && kind != "exec" {
		s.note(r.Context(), action, kind, name)
	}
}

// auditActionOf translates a request to the action, object kind and object name for the audit log. For example, POST
// /containers/web/stop becomes "stop", "container" and "web".
func auditActionOf(method, path string, q url.Values) (action, kind, name string) {
	parts := strings.Split(strings.Trim(strings.TrimPrefix(path, "/shoal/"), "/"), "/")
	kind = singular(parts[0])
	last := parts[len(parts)-1]
	switch {
	case reads(method) && path == "/shoal/ui/assets/icon.svg" && q.Has("login"):
		// The console checks a user's token with this request.
		return "login", kind, ""
	case reads(method):
		return "read", kind, strings.Join(parts[1:], "/")
	case method == http.MethodDelete:
		return "remove", kind, strings.Join(parts[1:], "/")
	case path == "/build" || path == "/commit":
		return last, "image", q.Get("t") + q.Get("repo")
	case len(parts) == 1 && kind != last:
		return "create", kind, ""
	case len(parts) == 1:
		return last, "", ""
	case path == "/images/create":
		name = q.Get("fromImage")
		if tag := q.Get("tag"); tag != "" {
			name += ":" + tag
		}
		return "pull", kind, name
	case len(parts) == 2:
		return last, kind, q.Get("name")
	}
	return last, kind, strings.Join(parts[1:len(parts)-1], "/")
}

func singular(word string) string {
	if stem, ok := strings.CutSuffix(word, "ies"); ok {
		return stem + "y"
	}
	return strings.TrimSuffix(word, "s")
}

// auditQuery parses the query parameters that select audit log entries.
func auditQuery(p endpoint.AuditParams) (q audit.Query, err error) {
	q = audit.Query{User: p.User, Stack: p.Stack, Refused: p.Refused}
	if q.Since, err = auditTime("since", p.Since); err != nil {
		return q, err
	}
	if q.Until, err = auditTime("until", p.Until); err != nil {
		return q, err
	}
	if q.After, err = entryNumber("after", p.After); err != nil {
		return q, err
	}
	if q.Before, err = entryNumber("before", p.Before); err != nil {
		return q, err
	}
	if p.Tail != "" && p.Tail != "all" {
		if q.Last, err = strconv.Atoi(p.Tail); err != nil || q.Last <= 0 {
			return q, invalid(`invalid tail=%s: must be a positive number, or "all"`, p.Tail)
		}
	}
	return q, nil
}

func auditTime(name, text string) (time.Time, error) {
	at, err := pointInTime(text)
	if err != nil {
		return at, invalid("invalid %s=%s: must be a time or a duration: %v", name, text, err)
	}
	return at, nil
}

func entryNumber(name, text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	number, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, invalid("invalid %s=%s: must be the number of an entry", name, text)
	}
	return number, nil
}

// pointInTime parses a time in the format that Docker clients send. An empty string yields the zero time.
func pointInTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	at, err := parse.Timestamp(text, time.Now())
	if err != nil {
		return time.Time{}, err
	}
	seconds, nanos, err := timetypes.ParseTimestamps(at, 0)
	return time.Unix(seconds, nanos), err
}

// auditLog returns audit log entries as one line of JSON each. With the follow parameter, it streams new
// entries until the leader changes. Clients can then use the after parameter to continue where the stream
// ended.
func (s *server) auditLog(w http.ResponseWriter, r *request) error {
	params, err := endpoint.DecodeParams[endpoint.AuditParams](r.Request)
	if err != nil {
		return err
	}
	q, err := auditQuery(params)
	if err != nil {
		return err
	}
	if w, err = r.stream(w, routeOnly); err != nil {
		return err
	}
	feed := r.control.Watch(api.KindAudit)
	defer feed.Close()
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for first := true; ; first = false {
		lines, newest, err := r.control.AuditLog(q)
		if err != nil {
			return err
		}
		if first {
			w.Header().Set("Content-Type", endpoint.AuditEntries.ResponseMedia)
			w.WriteHeader(http.StatusOK)
		}
		for _, l := range lines {
			if _, err := w.Write(append(slices.Clip(l.JSON), '\n')); err != nil {
				return nil // the client disconnected
			}
		}
		if !params.Follow || http.NewResponseController(w).Flush() != nil {
			return nil
		}
		q.After, q.Last = newest, 0
		for changed := false; !changed; {
			select {
			case <-r.Context().Done():
				return nil
			case <-feed.Ready():
				feed.Take()
				changed = true
			case <-look.C:
				if s.node.Control() == nil {
					return nil // This manager is no longer the leader, so its copy of the audit log may not receive further entries.
				}
			}
		}
	}
}
