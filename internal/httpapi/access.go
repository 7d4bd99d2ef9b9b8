package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// removedServiceGrace is how long the access log of a removed service stays open, so that the nodes can send the
// service's last requests.
const removedServiceGrace = time.Second

var (
	errRemoved   = errors.New("the service was removed")
	errNotLeader = errors.New("the swarm has a new leader: run the command again, with --since to see the requests that arrived in the meantime")
)

// serviceAccess returns a service's access log: the HTTP requests that the built-in reverse proxies of all
// nodes routed to the service. The log merger treats each node as a log source, like a task.
func (s *server) serviceAccess(w http.ResponseWriter, r *request) error {
	o := api.LogOptions{Stdout: true, Stderr: true}
	if err := logRange(r, &o); err != nil {
		return err
	}
	follow, err := r.ownFlag("follow")
	if err != nil {
		return err
	}
	format := r.URL.Query().Get("format")
	switch format {
	case "":
		format = api.AccessCommon
	case api.AccessCommon, api.AccessCombined, api.AccessJSON:
	default:
		return invalid("format %q: must be common, combined or json", format)
	}
	svc, err := serviceapi.Get(r.control, r.vars["id"], false)
	if err != nil {
		return err
	}
	if s, ok := r.control.View().Services.Get(svc.ID); ok {
		// Check the stored spec, because the spec that API clients get does not contain all labels.
		if err := requireHTTPRoutes(s.Spec); err != nil {
			return err
		}
	}

	if w, err = r.stream(w, r.control.ServiceCheck(svc.ID, access.Read)); err != nil {
		return err
	}
	w.Header().Set("Content-Type", endpoint.MediaMultiplexed)
	w.WriteHeader(http.StatusOK)
	out := newLogWriter(w, api.LogOptions{}, false)
	if out.flush() != nil {
		return nil // the client disconnected
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	m := &logMerger{logs: requestLogs{s.logs, svc.ID, format}, opts: o, out: out, places: map[string]*place{}}
	m.source = func(nodeID string) (serviceapi.LogSource, bool) {
		if s.node.Control() == nil {
			cancel(errNotLeader) // The nodes' sessions have moved to the new leader.
			return serviceapi.LogSource{}, false
		}
		n, ok := r.control.View().Nodes.Get(nodeID)
		if !ok {
			return serviceapi.LogSource{}, false
		}
		return routerOf(n), true
	}
	list := func() ([]serviceapi.LogSource, bool) {
		v := r.control.View()
		if _, ok := v.Services.Get(svc.ID); !ok {
			time.AfterFunc(removedServiceGrace, func() { cancel(errRemoved) })
		}
		return routers(v), true
	}
	feed := r.control.Watch(api.KindNode, api.KindService)
	defer feed.Close()
	out.holdLast(o.Tail)
	if err = m.once(ctx, list); err == nil {
		err = out.release()
	}
	if err == nil && follow {
		m.opts.Follow = true
		err = m.follow(ctx, feed, list)
	}
	if lost := r.lost(); lost != nil {
		out.fail(lost)
	} else if errors.Is(context.Cause(ctx), errNotLeader) {
		out.fail(errNotLeader)
	}
	if err != nil {
		s.log.Debug("access log stream ended: " + err.Error())
	}
	return nil
}

// requireHTTPRoutes returns an error if a service has no HTTP routes of its own, and therefore no access log.
func requireHTTPRoutes(spec swarm.ServiceSpec) error {
	if api.RoutesHTTP(spec.Labels) {
		return nil
	}
	if c := api.CanaryOf(spec.Labels); c != nil {
		return errdefs.ErrFailedPrecondition.WithMessage("service " + spec.Name + " is a canary of " + c.Of + ": the requests to " +
			"both services are in the access log of " + c.Of)
	}
	return errdefs.ErrFailedPrecondition.WithMessage("service " + spec.Name + " has no HTTP routes: add the label " + api.HTTPLabel +
		"=ADDRESS to create one")
}

// routers returns the built-in reverse proxies of all nodes as log sources.
func routers(v *store.View) []serviceapi.LogSource {
	var out []serviceapi.LogSource
	for n := range v.Nodes.All() {
		out = append(out, routerOf(n))
	}
	return out
}

func routerOf(n *api.Node) serviceapi.LogSource {
	return serviceapi.LogSource{TaskID: n.ID, NodeID: n.ID, Hostname: n.Description.Hostname, Down: n.Status.State != swarm.NodeStateReady}
}

// requestLogs adapts a service's access log to the Logs interface, with one log for each node.
type requestLogs struct {
	Logs
	service, format string
}

// TaskLogs implements Logs.
func (l requestLogs) TaskLogs(ctx context.Context, nodeID, _ string, o api.LogOptions) (io.ReadCloser, error) {
	return l.AccessLog(ctx, nodeID, api.AccessOptions{Service: l.service, Format: l.format, Follow: o.Follow, Since: o.Since, Tail: o.Tail})
}
