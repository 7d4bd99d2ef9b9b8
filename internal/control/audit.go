package control

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/service/specs"
)

// audit adds what a transaction changes to the audit log, in the same transaction: no change
// is without its entry, whichever manager makes it.
func (c *Control) audit(tx *store.Tx) error {
	var entries []api.AuditEntry
	var moved []string
	for was, is := range tx.Changed() {
		if t, ok := is.(*api.Task); ok {
			if old, ok := was.(*api.Task); ok && t.Leave && !old.Leave {
				moved = append(moved, shownTask(&tx.View, t))
			}
			continue
		}
		if d, ok := describe(&tx.View, was, is); ok {
			e := c.caller.Entry(d.action, d.kind, d.name)
			e.ID, e.Stack, e.Changes = d.id, d.stack, d.Changes
			entries = append(entries, e)
		}
	}
	if len(moved) > 0 {
		e := c.caller.Entry("rebalance", string(api.KindTask), "")
		e.Changes = moved
		entries = append(entries, e)
	}
	return audit.Record(tx, entries)
}

// AuditReport adds an entry for a scanner's report that the caller sent, because it decides what
// may run. It is not left to describe, which would also log what managers find out themselves.
func (c *Control) AuditReport(tx *store.Tx, image, digest string, r *api.ScanReport) error {
	name, _, _ := strings.Cut(image, "@")
	e := c.caller.Entry("report", "image", name+"@"+digest)
	e.Changes = []string{fmt.Sprintf("findings: %d", len(r.Findings)+r.More)}
	if len(r.Findings) > 0 {
		e.Changes = append(e.Changes, "worst: "+string(r.Findings[0].Severity))
	}
	return audit.Record(tx, []api.AuditEntry{e})
}

func shownTask(v *store.View, t *api.Task) string {
	n, _ := v.Nodes.Get(t.NodeID)
	s, _ := v.Services.Get(t.ServiceID)
	if n == nil || s == nil {
		return t.ID
	}
	return api.SlotName(s.Spec.Name, t) + " leaves " + cmp.Or(n.Description.Hostname, n.ID)
}

// Refused adds something that the caller may not do to the audit log, although no request fails: a
// refused request is there anyway. why has no values that may be secrets.
func (c *Control) Refused(action, kind, name, why string) {
	e := c.caller.Entry(action, kind, name)
	e.Refused = why
	c.refused.Add(e)
}

// RecordRefused writes what Refused was told, until ctx ends. Only the leader may call it.
func (c *Control) RecordRefused(ctx context.Context) error {
	return c.refused.Run(ctx, func(ctx context.Context, batch []api.AuditEntry) error {
		return c.Store.Update(ctx, func(tx *store.Tx) error {
			return audit.Record(tx, batch)
		})
	})
}

// RecordAudit adds what a node's audit.Collector has gathered to the log.
func (c *Control) RecordAudit(ctx context.Context, nodeID string, batch []api.AuditEntry) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return NotFound(api.KindNode, nodeID)
		}
		return audit.RecordBatch(tx, cmp.Or(n.Description.Hostname, n.ID), batch)
	})
}

// AuditLog returns the entries of the audit log that a query selects, and the number of the
// newest of all.
func (c *Control) AuditLog(q audit.Query) (found []audit.Line, newest uint64, err error) {
	return audit.Read(c.View(), q)
}

// CheckAuditLog checks the hashes of the whole audit log.
func (c *Control) CheckAuditLog() api.AuditCheck { return audit.Verify(c.View()) }

// description is what the log says about a changed object.
type description struct {
	action, kind, id, name, stack string
	Changes                       []string
}

// describe returns what the log says about an object that was created (was is nil), changed or
// removed (is is nil). ok is false for what users do not know, such as revisions, and for
// changes that concern none of them.
func describe(v *store.View, was, is api.Object) (d description, ok bool) {
	o := is
	d.action = "update"
	switch {
	case was == nil:
		d.action = "create"
	case is == nil:
		o, d.action = was, "remove"
	}
	d.kind, d.id = string(o.Kind()), o.GetMeta().ID
	switch o := o.(type) {
	case *api.Service:
		d.name, d.stack = o.Spec.Name, o.Spec.Labels[api.StackLabel]
		d.Changes = diff(was, is, serviceChanges)
	case *api.Node:
		d.name = cmp.Or(o.Description.Hostname, o.ID)
		d.Changes = diff(was, is, nodeChanges)
		switch {
		case was == nil:
			d.action = "join"
		case is != nil && o.Status.Message == NodeLeft && was.(*api.Node).Status.Message != NodeLeft:
			d.action = "leave"
			return d, true
		}
	case *api.Cluster:
		d.kind, d.name, d.Changes = "swarm", o.Spec.Name, diff(was, is, clusterChanges)
	case *api.File:
		d.name, d.stack = o.Spec.Name, o.Spec.Labels[api.StackLabel]
		return d.file(v, was, is)
	case *api.Network:
		d.name, d.stack = o.Spec.Name, o.Spec.Labels[api.StackLabel]
	case *api.Volume:
		d.name, d.stack = o.Name, o.Labels[api.StackLabel]
		d.Changes = diff(was, is, func(a, b *api.Volume) []string { return factChanges(volumeFacts(v, a), volumeFacts(v, b)) })
		d.Changes = append(d.Changes, diff(was, is, func(a, b *api.Volume) []string { return specs.NameChanges("label ", a.Labels, b.Labels) })...)
	case *api.StackPreview:
		d.name, d.stack = o.Stack, o.Stack
		d.Changes = diff(was, is, func(a, b *api.StackPreview) []string { return factChanges(previewFacts(a), previewFacts(b)) })
	case *api.Receiver:
		d.name = o.Name
	case *api.GitStack:
		d.name, d.stack = o.Stack, o.Stack
		d.Changes = diff(was, is, func(a, b *api.GitStack) []string {
			type variables struct{ Env, Set []string } // only that they have changed
			return append(plainChanges(a.GitSpec, b.GitSpec, "Stack", "Env", "Set"), specs.FieldChanges(variables{a.Env, a.Set}, variables{b.Env, b.Set})...)
		})
		return d, true // the same spec may come with other rights
	case *api.Hook:
		d.name, d.stack = o.Name, o.Stack
		d.Changes = diff(was, is, func(a, b *api.Hook) []string { return plainChanges(a.HookSpec, b.HookSpec, "Name") })
	case *api.Registry:
		d.name = o.Host
		d.Changes = diff(was, is, func(a, b *api.Registry) []string { return specs.FieldChanges(*a, *b, "Meta") })
	case *api.Token:
		d.name = o.Name
		d.Changes = diff(was, is, func(a, b *api.Token) []string { return plainChanges(*a, *b, "Meta", "Hash", "OldHash", "Name") })
	case *api.Role:
		d.name = o.Name
		d.Changes = diff(was, is, func(a, b *api.Role) []string { return plainChanges(*a, *b, "Meta", "Name") })
	case *api.Quota:
		d.name, d.stack = o.Stack, o.Stack
		d.Changes = diff(was, is, func(a, b *api.Quota) []string { return factChanges(quotaFacts(a), quotaFacts(b)) })
	case *api.Policy:
		d.name = o.Name
		d.Changes = diff(was, is, func(a, b *api.Policy) []string { return plainChanges(*a, *b, "Meta", "Name") })
	default:
		return d, false
	}
	return d, d.action != "update" || len(d.Changes) > 0
}

// diff lists the differences between two versions of an object. A new one is compared with an
// empty one, and a removed one has none.
func diff[E any, T interface {
	*E
	api.Object
}](was, is api.Object, changes func(was, is T) []string) []string {
	now, ok := is.(T)
	if !ok {
		return nil
	}
	old, ok := was.(T)
	if !ok {
		old = new(E)
	}
	return changes(old, now)
}

// file describes a secret or a config. New data makes a new version of it, and old versions are
// no concern of users.
func (d description) file(v *store.View, was, is api.Object) (description, bool) {
	old, _ := was.(*api.File)
	now, _ := is.(*api.File)
	switch {
	case now == nil:
		return d, !old.Retired
	case old == nil:
		if now.Number > 1 {
			d.action, d.Changes = "update", []string{"new data"}
		}
		return d, true
	case now.Retired:
		_, replaced := v.Files(now.Of).One(store.ByName, now.Spec.Name)
		d.action = "remove"
		return d, !old.Retired && !replaced
	case old.Retired:
		d.Changes = []string{fmt.Sprintf("back to version %d", now.Number)}
		return d, true
	}
	d.Changes = specs.NameChanges("label ", old.Spec.Labels, now.Spec.Labels)
	return d, len(d.Changes) > 0
}

// NodeLeft is the status message of a node that left.
const NodeLeft = api.NodeLeft
