package control

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// FileName matches the secret and config names that Swarm allows. These names contain no @, so NAME@2 can
// denote a version.
var FileName = regexp.MustCompile(`^[a-zA-Z0-9]+(?:[a-zA-Z0-9-_.]*[a-zA-Z0-9])?$`)

// MaxFileName is the maximum length of a secret or config name.
const MaxFileName = 64

// IsSystemFile reports whether a secret or config is internal to the managers, such as an HTTPS certificate.
// Internal secrets and configs are hidden from clients.
func IsSystemFile(f *api.File) bool { return strings.HasPrefix(f.Spec.Name, acme.Prefix) }

// OneOf reports whether a value is among the allowed ones.
func OneOf[T comparable](v T, allowed ...T) bool {
	for _, a := range allowed {
		if v == a {
			return true
		}
	}
	return false
}

// MaxAuth limits the size of a service's stored registry credentials, because they must fit in one
// transaction with the service specs; see serviceapi.MaxSpec.
const MaxAuth = 32 << 10

// TaskName returns a task's name. If the service was removed, the service's name is
// taken from the task's revision.
func TaskName(v *store.View, t *api.Task) string {
	if s, ok := v.Services.Get(t.ServiceID); ok {
		return api.TaskName(s.Spec.Name, t)
	}
	if r, ok := v.Revisions.Get(t.Revision); ok {
		return api.TaskName(r.Spec.Name, t)
	}
	return api.TaskName(t.ServiceID, t)
}

// TaskLabels returns the labels of a task's service, even if the service has been removed.
func TaskLabels(v *store.View, t *api.Task) map[string]string {
	if s, ok := v.Services.Get(t.ServiceID); ok {
		return s.Spec.Labels
	}
	if r, ok := v.Revisions.Get(t.Revision); ok {
		return r.Spec.Labels
	}
	return nil
}

// NodeName returns a node's name, or else its hostname or its ID.
func NodeName(v *store.View, id string) string {
	if n, ok := v.Nodes.Get(id); ok {
		return cmp.Or(n.Spec.Name, n.Description.Hostname, id)
	}
	return id
}

// MaxNameLen is the maximum length of a service name, which must be a valid DNS label.
const MaxNameLen = 63

// ServiceName matches the names of services that Swarm allows.
var ServiceName = regexp.MustCompile(`^[a-zA-Z0-9](?:[-_]*[A-Za-z0-9]+)*$`)

// BadName returns the error for an invalid name. The message starts with Swarm's text, because some clients
// match on it, and continues with the value and a remedy. Most API errors have this form.
func BadName(name string) error {
	return Invalid("name must be valid as a DNS name component: %q is not valid: use letters and digits, with - or _ between them", name)
}

// LongName returns the error for a name that is too long.
func LongName(name string) error {
	return Invalid("name must be %d characters or fewer: %q has %d", MaxNameLen, name, len(name))
}
