// Package isolation keeps a copy of a stack, which has real data, from acting in the place of the original.
package isolation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rangejson"
)

// All returns everything that a user can allow an isolated copy.
func All() []api.Allowance {
	return []api.Allowance{api.AllowRoutes, api.AllowPorts, api.AllowSchedules, api.AllowOutbound}
}

// Parse reads the values of a flag or of arguments.
func Parse(words []string) (allowed []api.Allowance, _ error) {
	for _, word := range words {
		if !slices.Contains(All(), api.Allowance(word)) {
			return nil, fmt.Errorf("cannot allow %q: must be routes, ports, schedules or outbound", word)
		}
		allowed = append(allowed, api.Allowance(word))
	}
	return allowed, nil
}

// record is the value of api.IsolationLabel. It has all that Isolate has changed in a spec.
type record struct {
	Allowed  []api.Allowance                 `json:",omitempty"`
	Labels   map[string]string               `json:",omitempty"` // the labels that were removed or replaced
	Added    []string                        `json:",omitempty"` // the labels that were set
	Ports    []swarm.PortConfig              `json:",omitempty"`
	Networks []swarm.NetworkAttachmentConfig `json:",omitempty"`
}

// label returns the record as the value of api.IsolationLabel.
func (r record) label() string {
	marshal := json.Marshal
	if len(r.Ports) > api.ManyPorts {
		marshal = rangejson.Marshal
	}
	raw, _ := marshal(r) // A record has only strings, numbers and lists.
	return string(raw)
}

func recordOf(labels map[string]string) (r record, isIsolated bool) {
	value, isIsolated := labels[api.IsolationLabel]
	_ = rangejson.Unmarshal([]byte(value), &r) // A label that cannot be read allows nothing, and gives nothing back.
	return r, isIsolated
}

// Allowed returns what a user has allowed a service of an isolated copy.
func Allowed(labels map[string]string) (allowed []api.Allowance, isIsolated bool) {
	r, isIsolated := recordOf(labels)
	return r.Allowed, isIsolated
}

// WithWithheldLabels returns a value of api.IsolationLabel in which edit has replaced the labels that Isolate has withheld.
func WithWithheldLabels(value string, edit func(map[string]string) map[string]string) string {
	r, _ := recordOf(map[string]string{api.IsolationLabel: value})
	r.Labels = edit(r.Labels)
	return r.label()
}

// Isolate takes from a spec the HTTP routes, published ports, schedule and outbound connections, except for those that are
// allowed. Networks of other stacks count as outbound. It returns notes for the user about what the service has lost.
func Isolate(spec *swarm.ServiceSpec, allowed []api.Allowance, isOwnNetwork func(target string) bool) (notes []string, err error) {
	Undo(spec)
	s := isolator{spec: spec, record: record{Allowed: slices.Compact(slices.Sorted(slices.Values(allowed))), Labels: map[string]string{}}}
	isOnHost := slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), func(n *api.Network) bool { return n.ID == api.HostNetwork })
	if isOnHost && (!slices.Contains(allowed, api.AllowOutbound) || !slices.Contains(allowed, api.AllowPorts)) {
		return nil, fmt.Errorf("service %s cannot be isolated, because it uses the host network", spec.Name)
	}
	// A copy stays with the images that belong to its data, until a user has lifted all restrictions.
	if len(s.Allowed) < len(All()) {
		delete(spec.Labels, api.FollowLabel)
		delete(spec.Labels, api.FollowEveryLabel)
	}
	if !slices.Contains(allowed, api.AllowRoutes) {
		s.withholdRoutes()
	}
	if !slices.Contains(allowed, api.AllowPorts) {
		s.withholdPorts()
	}
	if !slices.Contains(allowed, api.AllowSchedules) {
		s.withholdSchedule()
	}
	if !slices.Contains(allowed, api.AllowOutbound) {
		s.withholdOutbound(isOwnNetwork)
	}
	// Only traffic through the ingress network wakes a service that has scaled to zero.
	if !s.isOnIngress() {
		s.withholdScaleToZero()
	}
	// A change of the label would run a job again, so a job records only what can concern it.
	if api.Job(spec.Mode) && !s.hasPorts() && !api.OnIngress(spec.Labels) {
		s.Allowed = slices.DeleteFunc(s.Allowed, func(a api.Allowance) bool { return a == api.AllowRoutes || a == api.AllowPorts })
	}
	spec.Labels[api.IsolationLabel] = s.label()
	return s.notes, nil
}

// Undo gives a spec back what Isolate has taken. The spec gets its own copies of what Isolate or Undo changes.
func Undo(spec *swarm.ServiceSpec) {
	r, _ := recordOf(spec.Labels)
	labels := map[string]string{}
	maps.Copy(labels, spec.Labels)
	for _, label := range append(r.Added, api.IsolationLabel) {
		delete(labels, label)
	}
	maps.Copy(labels, r.Labels)
	spec.Labels = labels
	spec.TaskTemplate.Networks = slices.Concat(spec.TaskTemplate.Networks, r.Networks)
	if spec.EndpointSpec != nil {
		spec.EndpointSpec = &swarm.EndpointSpec{Mode: spec.EndpointSpec.Mode, Ports: slices.Concat(spec.EndpointSpec.Ports, r.Ports)}
	} else if len(r.Ports) > 0 {
		spec.EndpointSpec = &swarm.EndpointSpec{Ports: r.Ports}
	}
}

type isolator struct {
	record
	spec  *swarm.ServiceSpec
	notes []string
}

func (s *isolator) note(what string) { s.notes = append(s.notes, "service "+s.spec.Name+" "+what) }

// withhold removes the selected labels, and reports whether there were any.
func (s *isolator) withhold(isSelected func(label string) bool) (hadAny bool) {
	for label, value := range s.spec.Labels {
		if isSelected(label) {
			s.Labels[label] = value
			delete(s.spec.Labels, label)
			hadAny = true
		}
	}
	return hadAny
}

func (s *isolator) set(label, value string) {
	s.withhold(func(had string) bool { return had == label })
	s.spec.Labels[label] = value
	s.Added = append(s.Added, label)
}

func (s *isolator) hasPorts() bool {
	return s.spec.EndpointSpec != nil && len(s.spec.EndpointSpec.Ports) > 0
}

func (s *isolator) isOnIngress() bool {
	isMeshed := func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost }
	return api.OnIngress(s.spec.Labels) || s.hasPorts() && slices.ContainsFunc(s.spec.EndpointSpec.Ports, isMeshed)
}

func (s *isolator) withholdRoutes() {
	if s.withhold(api.ConcernsHTTP) {
		s.note("has no HTTP routes")
	}
}

func (s *isolator) withholdPorts() {
	if !s.hasPorts() {
		return
	}
	s.Ports, s.spec.EndpointSpec.Ports = s.spec.EndpointSpec.Ports, nil
	s.withhold(func(label string) bool { return label == api.HostIPLabel || label == api.ProxyProtocolLabel })
	s.note("publishes no ports")
}

func (s *isolator) hasSchedule() bool {
	return s.spec.Labels[api.ScheduleLabel] != "" || s.spec.Labels["swarm.cronjob.schedule"] != ""
}

func (s *isolator) withholdSchedule() {
	if s.hasSchedule() {
		s.set(api.StoppedLabel, "true")
		s.note("is stopped, because it has a schedule")
	}
}

func (s *isolator) withholdOutbound(isOwnNetwork func(target string) bool) {
	task := &s.spec.TaskTemplate
	var own []swarm.NetworkAttachmentConfig
	for _, a := range task.Networks {
		if isOwnNetwork(a.Target) {
			own = append(own, a)
		} else {
			s.Networks = append(s.Networks, a)
			s.note("is not attached to the network " + a.Target)
		}
	}
	task.Networks = own
	s.set(api.OutboundLabel, "false")
	// Without any network, the engine would attach the containers to its own bridge.
	if len(own) == 0 && !api.OnIngress(s.spec.Labels) && !s.hasPorts() && !api.SharesOf(s.spec.Labels).Network {
		s.set(api.NetworkModeLabel, "none")
	}
}

func (s *isolator) withholdScaleToZero() {
	if (&api.Service{Spec: *s.spec}).Wake() == nil {
		return
	}
	s.withhold(func(label string) bool {
		return strings.HasPrefix(label+".", api.AutoscaleLabel+".") || label == api.IdleLabel || label == api.WakeExceptLabel
	})
	if mode := s.spec.Mode.Replicated; mode != nil && api.Replicas(s.spec.Mode) == 0 {
		s.spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	}
}
