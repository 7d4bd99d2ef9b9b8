package api

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Labels under HTTPLabel that other packages than lb/route refer to.
const (
	CompressLabel        = HTTPLabel + ".compress"
	RedirectFromLabel    = HTTPLabel + ".redirect-from"
	HSTSLabel            = HTTPLabel + ".hsts"
	RateLimitLabel       = HTTPLabel + ".rate-limit"
	ErrorPageLabel       = HTTPLabel + ".error-page"
	MaintenancePageLabel = HTTPLabel + ".maintenance-page"
	// HeaderLabelPrefix is followed by the name of a response header.
	HeaderLabelPrefix = HTTPLabel + ".header."
	// AutoDomainLabel has the domain for which AutoHost stands. The managers add the label.
	AutoDomainLabel = HTTPLabel + ".auto-domain"
)

// AutoHost in HTTPLabel asks for a domain below the cluster's domain.
const AutoHost = "auto"

// DomainLabel is the cluster label with the domain below which services get a domain if they ask for one.
const DomainLabel = HTTPLabel + ".domain"

// AsksForDomain reports whether an entry of a service's HTTPLabel has the host AutoHost.
func AsksForDomain(labels map[string]string) bool {
	return slices.ContainsFunc(strings.Split(labels[HTTPLabel], ","), IsAutoEntry)
}

// IsAutoEntry reports whether one entry of HTTPLabel, such as "auto/api to port 80", has the host AutoHost.
func IsAutoEntry(entry string) bool {
	rest, ok := strings.CutPrefix(strings.TrimSpace(entry), AutoHost)
	return ok && (rest == "" || strings.ContainsAny(rest[:1], "/ \t\n"))
}

// HTTPMaintenance makes the built-in reverse proxy answer a service's requests with status 503.
type HTTPMaintenance struct {
	// Message is shown to visitors, as plain text.
	Message string `json:",omitempty"`
	// RetryAfter is the value of the header Retry-After, in seconds. 0 means DefaultRetryAfter.
	RetryAfter int `json:",omitempty"`
	// Allow lists the clients that still reach the tasks.
	Allow []netip.Prefix `json:",omitempty"`
	// IsForStack is set by the managers if the whole stack is in maintenance, including services that it gets later.
	IsForStack bool `json:",omitempty"`
}

// KeptMaintenance is the maintenance mode of services that "down" has removed. They get it back when they are created again.
type KeptMaintenance struct {
	// Stack is the mode of the whole stack. Services has the modes of single services, by their names.
	Stack    *HTTPMaintenance            `json:",omitempty"`
	Services map[string]*HTTPMaintenance `json:",omitempty"`
}

// DefaultRetryAfter is the default of HTTPMaintenance.RetryAfter.
const DefaultRetryAfter = 60

// HTTPPages has a service's own HTML pages, which the built-in reverse proxy shows in place of its default page.
type HTTPPages struct {
	Error       []byte `json:",omitempty"` // Error is for the statuses 502 to 504.
	Maintenance []byte `json:",omitempty"`
}

// MaxPageSize limits each of the HTTPPages, because every node gets them.
const MaxPageSize = 64 << 10

// PageConfig returns the config that ErrorPageLabel or MaintenancePageLabel names, or nil. The label has the name of one of
// the service's configs, with or without the prefix of its stack, or the path at which the tasks get the config.
func PageConfig(spec *swarm.ServiceSpec, label string) *swarm.ConfigReference {
	name, c := strings.TrimSpace(spec.Labels[label]), spec.TaskTemplate.ContainerSpec
	if name == "" || c == nil {
		return nil
	}
	for _, ref := range c.Configs {
		isTarget := ref.File != nil && strings.TrimPrefix(ref.File.Name, "/") == strings.TrimPrefix(name, "/")
		if isTarget || ref.ConfigName == name || ref.ConfigName == spec.Labels[StackLabel]+"_"+name {
			return ref
		}
	}
	return nil
}
