package httpapi

import (
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The types in this file represent services and tasks in Docker API 1.52 and later. They differ in two ways
// from the older types that shoal stores. They have fields for swap settings, which shoal stores in service
// labels. Their DNS servers are typed as IP addresses, so a client cannot decode a list that contains
// anything else.

// newTypes is the first Docker API version that uses the service and task types in this file.
var newTypes = version{1, 52}

type newService struct {
	swarm.Service
	Spec         newServiceSpec
	PreviousSpec *newServiceSpec `json:",omitempty"`
}

type newServiceSpec struct {
	swarm.ServiceSpec
	TaskTemplate newTaskSpec
}

type newTask struct {
	swarm.Task
	Spec newTaskSpec
}

type newTaskSpec struct {
	swarm.TaskSpec
	Resources *newResources `json:",omitempty"`
}

type newResources struct {
	swarm.ResourceRequirements
	SwapBytes        *int64 `json:",omitempty"`
	MemorySwappiness *int64 `json:",omitempty"`
}

// shownService converts a service to the types of the client's API version. Most services need no conversion,
// because they are the same in the old and new types.
func shownService(v version, s swarm.Service) any {
	if v.less(newTypes) || sameInNew(s.Spec) && (s.PreviousSpec == nil || sameInNew(*s.PreviousSpec)) {
		return s
	}
	out := newService{Service: s, Spec: specToNew(s.Spec)}
	if s.PreviousSpec != nil {
		previous := specToNew(*s.PreviousSpec)
		out.PreviousSpec = &previous
	}
	return out
}

// shownTask converts a task to the types of the client's API version. s holds the settings that the task was
// created with.
func shownTask(v version, t swarm.Task, s api.Settings) any {
	if v.less(newTypes) || readable(&t.Spec) && s.Swap == nil && s.Swappiness == nil {
		return t
	}
	return newTask{t, taskSpecToNew(t.Spec, s)}
}

func sameInNew(s swarm.ServiceSpec) bool {
	return s.Labels[api.SwapLabel] == "" && s.Labels[api.SwappinessLabel] == "" && readable(&s.TaskTemplate)
}

// readable reports whether all DNS servers in a task spec are valid IP addresses, which clients with API 1.52
// or later require.
func readable(t *swarm.TaskSpec) bool {
	return t.ContainerSpec == nil || t.ContainerSpec.DNSConfig == nil || !slices.ContainsFunc(t.ContainerSpec.DNSConfig.Nameservers, noAddress)
}

func specToNew(s swarm.ServiceSpec) newServiceSpec {
	settings := api.SwapSettings(s.Labels)
	if settings.Swap != nil || settings.Swappiness != nil {
		s.Labels = maps.Clone(s.Labels)
		delete(s.Labels, api.SwapLabel)
		delete(s.Labels, api.SwappinessLabel)
	}
	return newServiceSpec{s, taskSpecToNew(s.TaskTemplate, settings)}
}

func taskSpecToNew(t swarm.TaskSpec, s api.Settings) newTaskSpec {
	if !readable(&t) {
		own, dns := *t.ContainerSpec, *t.ContainerSpec.DNSConfig
		dns.Nameservers = slices.DeleteFunc(slices.Clone(dns.Nameservers), noAddress)
		own.DNSConfig, t.ContainerSpec = &dns, &own
	}
	out := newTaskSpec{TaskSpec: t}
	if t.Resources != nil || s.Swap != nil || s.Swappiness != nil {
		out.Resources = &newResources{SwapBytes: s.Swap, MemorySwappiness: s.Swappiness}
		if t.Resources != nil {
			out.Resources.ResourceRequirements = *t.Resources
		}
	}
	return out
}

func noAddress(server string) bool {
	_, err := netip.ParseAddr(server)
	return err != nil
}

// old converts a service spec from the API 1.52 types to the older types that shoal stores.
func (n newServiceSpec) old() swarm.ServiceSpec {
	s := n.ServiceSpec
	s.TaskTemplate = n.TaskTemplate.TaskSpec
	r := n.TaskTemplate.Resources
	if r == nil {
		return s
	}
	s.TaskTemplate.Resources = &r.ResourceRequirements
	labels := map[string]string{}
	if r.SwapBytes != nil {
		labels[api.SwapLabel] = strconv.FormatInt(*r.SwapBytes, 10)
	}
	if r.MemorySwappiness != nil && *r.MemorySwappiness != -1 { // A swappiness of -1 resets the setting to the default.
		labels[api.SwappinessLabel] = strconv.FormatInt(*r.MemorySwappiness, 10)
	}
	if len(labels) > 0 {
		maps.Copy(labels, s.Labels)
		s.Labels = labels
	}
	return s
}

// readServiceSpec reads the spec in a request, in the types of the client's API version.
func readServiceSpec(w http.ResponseWriter, r *request) (spec swarm.ServiceSpec, err error) {
	if r.version.less(newTypes) {
		return spec, readJSON(w, r.Request, &spec)
	}
	var sent newServiceSpec
	if err = readJSON(w, r.Request, &sent); errdefs.IsInvalidArgument(err) {
		err = invalid("%s", docker.Replace(err.Error()))
	}
	return sent.old(), err
}

// docker replaces the Go type names from this file with Docker's type names in error messages.
var docker = strings.NewReplacer(
	"newServiceSpec.",
	"ServiceSpec.",
	"newTaskSpec.",
	"TaskSpec.",
	"TaskTemplate.TaskSpec.",
	"TaskTemplate.",
	"newResources.",
	"ResourceRequirements.",
)

// keepUnreadable restores the DNS servers in an updated service spec that were hidden from the client because
// they are not valid IP addresses.
func keepUnreadable(v version, sent *swarm.ServiceSpec, stored swarm.ServiceSpec) {
	if v.less(newTypes) || stored.TaskTemplate.ContainerSpec == nil || stored.TaskTemplate.ContainerSpec.DNSConfig == nil ||
		sent.TaskTemplate.ContainerSpec == nil {
		return
	}
	had, now := stored.TaskTemplate.ContainerSpec.DNSConfig, sent.TaskTemplate.ContainerSpec.DNSConfig
	seen := slices.DeleteFunc(slices.Clone(had.Nameservers), noAddress)
	if now != nil && slices.Equal(seen, now.Nameservers) {
		now.Nameservers = had.Nameservers
	}
}
