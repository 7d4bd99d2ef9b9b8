package control

import (
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// Visible returns the part of the cluster state that the caller may read. To validate a request against the
// complete state, use View.
func (c *Control) Visible() *store.View { return c.Sees(c.View()) }

// Sees filters a read-only snapshot of the cluster state (View) down to the objects that the caller may read.
// Transactions use the filtered snapshot to look up objects that the caller names.
func (c *Control) Sees(v *store.View) *store.View {
	if c.rights.Everything() || c.rights.LogOnly {
		return v
	}
	r := c.reader(v)
	return v.Only(func(o api.Object) bool {
		visible, _ := r.sees(o)
		return visible
	})
}

// reader decides which objects in a view are visible to a caller who is not an administrator.
type reader struct {
	rights      *access.Grant
	view        *store.View
	allServices bool // the caller may read all services, so the stack of each task need not be looked up
	// subjectOf holds the package-level function subjectOf, which returns an object's kind, name and stack
	// for access control. The rules in the kindRules table cannot call that function directly, because the
	// function itself reads the table, which would be an initialization cycle.
	subjectOf func(*store.View, api.Object) subject
}

func (c *Control) reader(v *store.View) reader {
	return reader{rights: c.rights, view: v, allServices: c.rights.Everywhere(access.Read, access.Services), subjectOf: subjectOf}
}

// sees reports whether the caller can see an object. A kind that is not declared in kindRules is invisible.
func (r reader) sees(o api.Object) (visible, declared bool) {
	rule := rulesOf(o).visible
	return rule != nil && rule(r, o), rule != nil
}

func (r reader) seesServicesWith(labels map[string]string) bool {
	return r.rights.May(access.Read, access.Services, orchestrator.StackOf(r.view, labels))
}

func (r reader) seesFile(f *api.File) bool { return !IsSystemFile(f) && r.mayRead(f) }

// mayRead reports whether the caller may read an object, or has been explicitly allowed to use the object
// although it belongs to another stack.
func (r reader) mayRead(o api.Object) bool {
	s := r.subjectOf(r.view, o)
	if r.rights.May(access.Read, s.kind, s.stack) {
		return true
	}
	switch s.kind {
	case access.Secrets:
		return r.rights.Names(access.UseSecret(s.name))
	case access.Configs:
		return r.rights.Names(access.UseConfig(s.name))
	case access.Networks:
		return r.rights.Names(access.UseNetwork(s.name))
	}
	return false
}
