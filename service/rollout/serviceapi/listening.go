package serviceapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/sets"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// runningTasks returns the tasks of a service that clients can be sent to.
func runningTasks(v *store.View, s *api.Service) (tasks []*api.Task) {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.Status.State == swarm.TaskStateRunning && scheduler.Wanted(t) && t.OneOff == nil {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// withProbedPorts brings the notes about a service's closed ports up to date by asking the nodes. The stored results
// say nothing about a task with a health check, or about a port that was published after the task had started.
func withProbedPorts(ctx context.Context, c *control.Control, ref string, notes []api.Note) []api.Note {
	s, err := control.FindService(c.Visible(), ref)
	if err != nil || c.PortProber == nil || s.Settings().SkipPortCheck {
		return notes
	}
	v := c.View()
	tasks := runningTasks(v, s)
	ports := api.PublishedTCPTargets(&swarm.ServiceSpec{EndpointSpec: &swarm.EndpointSpec{Ports: s.Endpoint.Ports}})
	for _, t := range tasks {
		if t.Listening != nil {
			ports = sets.Without(ports, t.Listening.Open)
		}
	}
	if len(ports) == 0 || len(tasks) == 0 {
		return notes
	}
	probed := c.PortProber.ProbePorts(ctx, tasks, ports)
	if len(probed) >= len(tasks) { // Otherwise the task without a result may be the one that listens.
		notes = slices.DeleteFunc(notes, func(note api.Note) bool { return note.Code == api.ReasonNotListening })
		notes = append(notes, notListeningWarnings(v, s, probed)...)
	}
	return withUncheckedPorts(notes, ports, probed)
}

// withUncheckedPorts adds a note for each port that no probe has found open and that no note calls closed. Without the
// note, a deployment would take the port for open.
func withUncheckedPorts(notes []api.Note, ports []uint16, probed map[string]api.RouteProbe) []api.Note {
	var open []uint16
	for _, found := range probed {
		open = append(open, found.Open...)
	}
	unchecked := slices.DeleteFunc(sets.Without(ports, open), func(port uint16) bool {
		saysClosed := func(note api.Note) bool {
			return note.Code == api.ReasonNotListening && note.Ports().Contains(uint32(port))
		}
		return slices.ContainsFunc(notes, saysClosed)
	})
	for _, r := range api.JoinPorts(unchecked) {
		notes = append(notes, portNote(api.ReasonPortUnchecked, r, fmt.Sprintf("%s%s (no result from a node)", health.PortUnchecked, r)))
	}
	return notes
}

// notListeningWarnings returns a warning for each port or range of ports of a service on which none of the service's running tasks
// listens. The program may use a different port, or listen only on 127.0.0.1. probed has fresh results by task ID, if any.
func notListeningWarnings(v *store.View, s *api.Service, probed map[string]api.RouteProbe) (notes []api.Note) {
	var open, others, loopback []uint16
	closed := map[uint16]bool{}
	used := sets.Of(api.ClientPorts(&s.Spec))
	for _, t := range runningTasks(v, s) {
		found := probed[t.ID]
		if t.Listening != nil {
			found.Open = slices.Concat(found.Open, t.Listening.Open)
			found.Closed = slices.Concat(found.Closed, t.Listening.Closed)
		}
		open = append(open, found.Open...)
		others = append(others, found.Others...)
		loopback = append(loopback, found.Loopback...)
		for _, port := range found.Closed {
			// A task keeps its result for a port that the service no longer publishes.
			if used[port] || port == t.Exposed {
				closed[port] = true
			}
		}
	}
	slices.Sort(others)
	others = slices.Compact(others)
	for _, port := range open {
		delete(closed, port) // One listening task is enough: for example, only the leader of a database may listen.
	}
	for _, ports := range api.JoinPorts(slices.Collect(maps.Keys(closed))) {
		var published []uint16
		for _, p := range s.Endpoint.Ports {
			if ports.Contains(p.TargetPort) && p.Protocol == swarm.PortConfigProtocolTCP && p.PublishedPort != 0 {
				published = append(published, uint16(p.PublishedPort))
			}
		}
		note := api.NotListening + ports.String()
		if len(published) > 0 {
			note += " (published as " + joinPorts(published) + ")"
		}
		note += " yet"
		switch {
		case slices.ContainsFunc(loopback, func(port uint16) bool { return ports.Contains(uint32(port)) }):
			note += ", except on 127.0.0.1 or ::1"
		case len(others) == 1:
			note += ", only on port " + joinPorts(others)
		case len(others) > 1:
			note += ", only on ports " + joinPorts(others)
		}
		note += "; if this lasts, name the port that the program uses, or have it listen on all addresses (0.0.0.0)"
		notes = append(notes, portNote(api.ReasonNotListening, ports, note))
	}
	return notes
}

func portNote(code api.ReasonCode, ports api.PortRange, text string) api.Note {
	note := api.Note{Text: text, Code: code, Port: uint32(ports.First)}
	if ports.Last != ports.First {
		note.LastPort = uint32(ports.Last)
	}
	return note
}

func joinPorts(ports []uint16) string {
	return strings.ReplaceAll(api.PortRanges(api.JoinPorts(ports)), ",", ", ")
}
