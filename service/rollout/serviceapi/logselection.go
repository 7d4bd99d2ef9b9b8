package serviceapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// minIDPrefix is the length from which a name may be an abbreviated ID. A short mistyped name would otherwise often
// match one of thousands of tasks.
const minIDPrefix = 6

// LogSelection is what the names in a request for logs refer to.
type LogSelection struct {
	Services []string          // the IDs of the services whose tasks are all selected
	Tasks    map[string]string // the service ID of each single task, by task ID
	Names    map[string]string // the names of all these services, by ID
	// IsOpen is true if a stack or the whole cluster is selected, so that services can join the selection.
	IsOpen bool
}

// TaskIDPrefix returns the part of a name such as web.1.ID that may be the start of a task's ID, or "".
func TaskIDPrefix(name string) string {
	if id := name[strings.LastIndexByte(name, '.')+1:]; len(id) >= minIDPrefix {
		return id
	}
	return ""
}

// MayReadRemovedLogs reports whether the caller may read the logs of removed services. That requires access to all
// stacks: the cluster no longer knows who owned such a service, and its stack's name may have a new owner.
func MayReadRemovedLogs(c *control.Control) bool {
	return c.Grant().Everywhere(access.Read, access.Services) || c.Grant().LogOnly
}

// SelectLogs resolves names of stacks, services and tasks, both in the cluster state and in the list of what the nodes
// have stored. No names select all services that exist. With an error, it returns what the other names select.
func SelectLogs(c *control.Control, names []string, stored api.LogIndex) (LogSelection, error) {
	v := c.Visible()
	out := LogSelection{Tasks: map[string]string{}, Names: map[string]string{}, IsOpen: len(names) == 0}
	readable := map[string]api.LoggedService{}
	if MayReadRemovedLogs(c) && len(names) > 0 {
		for _, s := range stored.Services {
			readable[s.ID] = s
		}
	}
	for s := range v.Services.All() {
		readable[s.ID] = api.LoggedService{ID: s.ID, Name: s.Spec.Name, Stack: orchestrator.StackOf(v, s.Spec.Labels)}
	}
	found := map[string]bool{}
	for id, s := range readable {
		isSelected := len(names) == 0
		for _, name := range names {
			if name != "" && (name == s.Name || name == s.Stack) || len(name) >= minIDPrefix && strings.HasPrefix(id, name) {
				isSelected, found[name] = true, true
				out.IsOpen = out.IsOpen || name == s.Stack
			}
		}
		if isSelected {
			out.Services, out.Names[id] = append(out.Services, id), s.Name
		}
	}
	slices.Sort(out.Services)
	var err error
	for _, name := range names {
		if found[name] {
			continue
		}
		for _, t := range tasksNamed(v, name, stored) {
			if s, ok := readable[t.ServiceID]; ok {
				out.Tasks[t.ID], out.Names[s.ID], found[name] = s.ID, s.Name, true
			}
		}
		if !found[name] && err == nil {
			err = unknownLogName(name, readable)
		}
	}
	return out, err
}

// SlotNames returns the slots that a name may refer to. Users write agent.HOSTNAME for the slot agent.NODE-ID.
func SlotNames(v *store.View, name string) []string {
	slots := []string{name}
	for n := range v.Nodes.All() {
		if serviceName, ok := strings.CutSuffix(name, "."+n.Description.Hostname); ok {
			slots = append(slots, serviceName+"."+n.ID)
		}
	}
	return slots
}

// tasksNamed returns the tasks with an ID, or those of a slot such as web.1.
func tasksNamed(v *store.View, name string, stored api.LogIndex) (found []api.LoggedTask) {
	prefix, slots := TaskIDPrefix(name), SlotNames(v, name)
	for _, t := range stored.Tasks {
		if t.ID != "" && (slices.Contains(slots, t.Name) || prefix != "" && strings.HasPrefix(t.ID, prefix)) {
			found = append(found, t)
		}
	}
	if prefix != "" {
		for t := range v.Tasks.Prefix(prefix) {
			found = append(found, api.LoggedTask{ID: t.ID, ServiceID: t.ServiceID})
		}
	}
	for _, slot := range slots {
		s, ok := v.Services.One(store.ByName, slot[:max(0, strings.LastIndexByte(slot, '.'))])
		if !ok {
			continue
		}
		for t := range v.Tasks.By(store.ByService, s.ID) {
			if api.SlotName(s.Spec.Name, t) == slot {
				found = append(found, api.LoggedTask{ID: t.ID, ServiceID: s.ID})
			}
		}
	}
	return found
}

func unknownLogName(name string, services map[string]api.LoggedService) error {
	var known []string
	for _, s := range services {
		known = append(known, s.Name, s.Stack)
	}
	known = slices.DeleteFunc(known, func(n string) bool { return n == "" })
	slices.Sort(known)
	best := nearest.Word(name, known)
	if i := slices.IndexFunc(known, func(n string) bool { return strings.HasSuffix(n, "_"+name) }); i >= 0 {
		best = known[i] // The user has typed the name from the stack file.
	}
	text := fmt.Sprintf("no such stack, service or task: %q", name)
	if best != "" {
		text += "; did you mean " + best + "?"
	}
	return errdefs.ErrNotFound.WithMessage(text)
}

// Sources returns the selected tasks that are in the cluster state, and whether more may appear.
func (s LogSelection) Sources(c *control.Control) (sources []LogSource, more bool) {
	more = s.IsOpen
	for _, id := range s.Services {
		of, exists := LogSources(c, id)
		sources, more = append(sources, of...), more || exists
	}
	for _, id := range slices.Sorted(maps.Keys(s.Tasks)) {
		src, ready, err := FindLogSource(c, id)
		if ready && !slices.Contains(s.Services, src.ServiceID) {
			sources = append(sources, src)
		}
		more = more || err == nil && !src.Ended
	}
	return sources, more
}

// Check returns the access check for reading the selected logs.
func (s LogSelection) Check(c *control.Control) control.AccessCheck {
	var checks []control.AccessCheck
	for id := range s.Names {
		if _, exists := c.View().Services.Get(id); exists {
			checks = append(checks, c.ServiceCheck(id, access.Read))
		} else {
			checks = append(checks, func(now *control.Control) error { return now.MayEverywhere(access.Read, access.Services) })
		}
	}
	return func(now *control.Control) error {
		for _, check := range checks {
			if err := check(now); err != nil {
				return err
			}
		}
		return nil
	}
}
