package control

import (
	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/service"
)

// Visible returns what the caller may read of the cluster. What a request is checked against is in
// View.
func (c *Control) Visible() *store.View { return c.Sees(c.View()) }

// Sees returns what the caller may read of a view. In transactions, objects that the caller names
// are looked up there.
func (c *Control) Sees(v *store.View) *store.View {
	if c.rights.Everything() || c.rights.LogOnly {
		return v
	}
	r := reader{rights: c.rights, view: v, allServices: c.rights.Everywhere(access.Read, access.Services)}
	return v.Only(func(o api.Object) bool {
		visible, _ := r.sees(o)
		return visible
	})
}

// reader decides which objects of a view a caller without all rights can see.
type reader struct {
	rights      *access.Grant
	view        *store.View
	allServices bool // saves looking up the stack of each task
}

// sees reports whether the caller can see an object. A kind that is not declared here is invisible.
func (r reader) sees(o api.Object) (visible, declared bool) {
	switch o := o.(type) {
	case *api.Cluster, *api.Node:
		// Answers about services need the cluster's settings and the names of nodes. The routes that show these objects
		// themselves check the right to read them.
		return true, true
	case *api.Task:
		return r.allServices || r.seesServicesWith(TaskLabels(r.view, o)), true
	case *api.Revision:
		return r.allServices || r.seesServicesWith(o.Spec.Labels), true
	case *api.File:
		return r.seesFile(o), true
	case *api.Chunk:
		f, ok := r.view.Configs.Get(o.FileID) // no answer has the data of a secret
		return ok && r.seesFile(f), true
	case *api.ContainerAttachment:
		n, ok := r.view.Networks.Get(o.NetworkID)
		return ok && r.mayRead(n), true
	case *api.Service, *api.Network, *api.Volume, *api.Quota, *api.StackPreview, *api.GitStack, *api.Hook:
		return r.mayRead(o), true
	case *api.Token, *api.Role, *api.Registry, *api.Receiver, *api.Policy, *api.Verdict, *api.Audit, *api.AuditBlock, *api.AuditDelivery:
		// Most of these hold credentials. Their own routes check the right to read them, and answer with summaries.
		return false, true
	}
	return false, false
}

func (r reader) seesServicesWith(labels map[string]string) bool {
	return r.rights.May(access.Read, access.Services, service.StackOf(r.view, labels))
}

func (r reader) seesFile(f *api.File) bool { return !IsSystemFile(f) && r.mayRead(f) }

// mayRead reports whether the caller may read an object, or was allowed to use it although it belongs to others.
func (r reader) mayRead(o api.Object) bool {
	s := subjectOf(r.view, o)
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
