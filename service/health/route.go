package health

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Routes holds the facts that determine whether the routes of a service serve. The zero value is a service
// without routes.
type Routes struct {
	probes []taskProbe
	// stale is set if the node of a task has only checked the labels that the service had before.
	stale   bool
	running bool
	errors  *api.RouteErrors
}

type taskProbe struct {
	*api.RouteProbe
	task string
}

// StoredRoutes describes the routes of a service as the managers store it. down reports whether a node is down.
// It reads no task of a service without routes.
func StoredRoutes(s *api.Service, tasks iter.Seq[*api.Task], down func(nodeID string) bool) (r Routes) {
	if !api.OnIngress(s.Spec.Labels) || s.Settings().Stopped {
		return r
	}
	r.errors = s.RouteErrors
	// A canary has no labels to compare with, because it answers the routes of another service.
	digest, canary := api.RouteDigest(api.HTTPLabels(s.Spec.Labels)), s.Spec.Labels[api.CanaryOfLabel] != ""
	for t := range tasks {
		if t.OneOff != nil || t.DesiredState != swarm.TaskStateRunning || t.Status.State != swarm.TaskStateRunning || down(t.NodeID) {
			continue
		}
		r.running = true
		switch {
		case t.Listening == nil || t.Listening.Route == nil:
		case s.RouteChange != nil && t.Revision != s.Revision: // An old task does not have to listen on the port of the new tasks.
		case !canary && t.Listening.Route.Digest != digest:
			r.stale = true
		default:
			r.probes = append(r.probes, taskProbe{t.Listening.Route, t.ID})
		}
	}
	slices.SortFunc(r.probes, func(a, b taskProbe) int { return strings.Compare(a.task, b.task) })
	return r
}

// Unchecked reports whether tasks are running, but no node has checked their ports.
func (r Routes) Unchecked() bool { return r.running && len(r.probes) == 0 }

// Status returns why the routes do not serve, or nil if they do.
func (r Routes) Status() *api.RouteStatus {
	if status := r.PortStatus(); status != nil {
		return status
	}
	return r.errorStatus()
}

// StatusOf is like Status for one route, given its name and the port of its tasks.
func (r Routes) StatusOf(name string, port uint16) *api.RouteStatus {
	if status := r.ofPort(port); status != nil {
		return status
	}
	if r.errors != nil && slices.Contains(r.errors.Routes, name) {
		return r.errorStatus()
	}
	return nil
}

// PortStatus is like Status, but only considers whether the tasks accept connections.
func (r Routes) PortStatus() (worst *api.RouteStatus) {
	var closed []uint16
	for _, p := range r.probes {
		closed = append(closed, p.Closed...)
	}
	slices.Sort(closed)
	for _, port := range slices.Compact(closed) {
		status := r.ofPort(port)
		if status != nil && status.Reason.Code == api.ReasonRouteRefused {
			return status
		}
		if worst == nil {
			worst = status
		}
	}
	if r.stale && len(r.probes) == 0 {
		return &api.RouteStatus{Reason: api.Reason{Code: api.ReasonRouteStarting}, Message: "checking the ports of the routes"}
	}
	return worst
}

// ofPort evaluates one port. One task that accepts connections is enough, because the reverse proxy tries
// the others if a task refuses, and in some services only the leader listens.
func (r Routes) ofPort(port uint16) *api.RouteStatus {
	var refusing *taskProbe
	overdue := !r.stale
	for i, p := range r.probes {
		if slices.Contains(p.Open, port) {
			return nil
		}
		if slices.Contains(p.Closed, port) {
			refusing, overdue = &r.probes[i], overdue && p.Overdue
		}
	}
	switch {
	case refusing == nil:
		return nil
	case overdue:
		return &api.RouteStatus{Reason: api.Reason{Code: api.ReasonRouteRefused, Task: refusing.task}, Message: Refusal(refusing.RouteProbe, port)}
	}
	message := fmt.Sprintf("waiting for a task to accept connections on port %d of the route (%s)", port, listensOn(refusing.RouteProbe, port))
	return &api.RouteStatus{Reason: api.Reason{Code: api.ReasonRouteStarting, Task: refusing.task}, Message: message}
}

func (r Routes) errorStatus() *api.RouteStatus {
	if r.errors == nil {
		return nil
	}
	return &api.RouteStatus{Reason: api.Reason{Code: api.ReasonRouteErrors}, Message: DescribeErrors(r.errors)}
}

// OfRoutes returns the condition that follows from the status of a service's routes, which may be nil.
func OfRoutes(status *api.RouteStatus) Verdict {
	switch {
	case status == nil:
		return Verdict{Condition: api.Healthy}
	case status.Reason.Code == api.ReasonRouteStarting:
		return Verdict{api.Updating, status.Message}
	}
	return Verdict{api.Failing, status.Message}
}

// Refusal says that a task does not accept connections on a port of its routes, and what to do about it.
func Refusal(p *api.RouteProbe, port uint16) string {
	if port == api.ExposedPort {
		const text = "the route has no port, and the image does not expose exactly one: %s; set the port in the route's labels, as in shoal.http.port"
		return fmt.Sprintf(text, listensOn(p, port))
	}
	advice := "set the route's port to the port that the program uses"
	if slices.Contains(p.Loopback, port) || slices.Contains(p.Others, port) {
		advice = "make the program listen on all addresses (0.0.0.0)"
	}
	return fmt.Sprintf("no connection accepted on port %d of the route: %s; %s", port, listensOn(p, port), advice)
}

func listensOn(p *api.RouteProbe, port uint16) string {
	var numbers []string
	for _, other := range p.Others {
		numbers = append(numbers, strconv.Itoa(int(other)))
	}
	switch {
	case slices.Contains(p.Loopback, port):
		return fmt.Sprintf("the task listens on port %d only on 127.0.0.1 or ::1", port)
	case slices.Contains(p.Others, port):
		return fmt.Sprintf("the task listens on port %d only on the IP address of another network", port)
	case len(numbers) == 0:
		return "the task listens on no port that the reverse proxy can reach"
	case len(numbers) == 1:
		return "the task listens on port " + numbers[0]
	}
	return "the task listens on ports " + strings.Join(numbers, ", ")
}
