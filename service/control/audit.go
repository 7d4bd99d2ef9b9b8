package control

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// audit records the changes of a transaction in the audit log, within that same transaction. Every change
// therefore has an entry, regardless of which manager makes it.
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
		if d, ok := describe(&tx.View, was, is); ok && !isOnlyDeclared(tx, was, is) {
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

// AuditReport adds an audit log entry for an image scan report that the caller uploaded, because such a
// report determines which images may run. The describe function does not handle reports, because it would
// also log the results that the managers obtain themselves.
func (c *Control) AuditReport(tx *store.Tx, image, digest string, r *api.ScanReport) error {
	name, _, _ := strings.Cut(image, "@")
	e := c.caller.Entry("report", "image", name+"@"+digest)
	e.Changes = []string{fmt.Sprintf("findings: %d", len(r.Findings)+r.More)}
	if len(r.Findings) > 0 {
		e.Changes = append(e.Changes, "worst: "+string(r.Findings[0].Severity))
	}
	return audit.Record(tx, []api.AuditEntry{e})
}

// AuditValues adds an audit log entry for values of a stack's variables that the caller gets. names has no values.
func (c *Control) AuditValues(ctx context.Context, action, stack string, names []string) error {
	e := c.caller.Entry(action, string(api.KindStackVariables), stack)
	e.Stack, e.Changes = stack, names
	return c.Store.Update(ctx, func(tx *store.Tx) error { return audit.Record(tx, []api.AuditEntry{e}) })
}

func shownTask(v *store.View, t *api.Task) string {
	n, _ := v.Nodes.Get(t.NodeID)
	s, _ := v.Services.Get(t.ServiceID)
	if n == nil || s == nil {
		return t.ID
	}
	return api.SlotName(s.Spec.Name, t) + " leaves " + cmp.Or(n.Description.Hostname, n.ID)
}

// Refused records a denied action in the audit log in cases where no API request fails. Denied API requests
// are already logged elsewhere. why must not contain values that may be secrets.
func (c *Control) Refused(action, kind, name, why string) {
	e := c.caller.Entry(action, kind, name)
	e.Refused = why
	c.refused.Add(e)
}

// RecordRefused writes the denied actions that the Refused method has queued to the audit log, until ctx is
// canceled. Only the leader may call it.
func (c *Control) RecordRefused(ctx context.Context) error {
	return c.refused.Run(ctx, func(ctx context.Context, batch []api.AuditEntry) error {
		return c.Store.Update(ctx, func(tx *store.Tx) error {
			return audit.Record(tx, batch)
		})
	})
}

// RecordAudit adds a batch of entries from a node's audit.Collector to the audit log.
func (c *Control) RecordAudit(ctx context.Context, nodeID string, batch []api.AuditEntry) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return NotFound(api.KindNode, nodeID)
		}
		return audit.RecordBatch(tx, cmp.Or(n.Description.Hostname, n.ID), withNames(&tx.View, batch))
	})
}

// AuditLog returns the audit log entries that match a query, and the number of the newest entry in the whole log.
func (c *Control) AuditLog(q audit.Query) (found []audit.Line, newest uint64, err error) {
	return audit.Read(c.View(), q)
}

// CheckAuditLog checks the hashes of the whole audit log.
func (c *Control) CheckAuditLog() api.AuditCheck { return audit.Verify(c.View()) }

// description holds what the audit log records about a changed object.
type description struct {
	action, kind, id, name, stack string
	Changes                       []string
}

// describe returns the audit log description of an object that was created, changed or removed. The old
// object ("was") is nil for a creation, and the new object ("is") is nil for a removal. ok is false for
// internal objects such as revisions, and for changes that are not relevant to users.
func describe(v *store.View, was, is api.Object) (d description, ok bool) {
	o := is
	d.action = "update"
	switch {
	case was == nil:
		d.action = "create"
	case is == nil:
		o, d.action = was, "remove"
	}
	r := rulesOf(o)
	if r.logAs == nil {
		return d, false
	}
	d.kind, d.id = string(o.Kind()), o.GetMeta().ID
	d.name, d.stack = r.logAs(o)
	if r.changes != nil && is != nil {
		d.Changes = r.changes(v, was, is)
	}
	if r.adjust != nil {
		return r.adjust(d, v, was, is)
	}
	return d, d.isNews()
}

// isNews reports whether a change needs an audit log entry. An update needs an entry only if it changes a
// field that is visible to users.
func (d description) isNews() bool { return d.action != "update" || len(d.Changes) > 0 }

func adjustClusterEntry(d description, _ *store.View, _, _ api.Object) (description, bool) {
	d.kind = "swarm"
	return d, d.isNews()
}

func adjustNodeEntry(d description, _ *store.View, was, is api.Object) (description, bool) {
	old, _ := was.(*api.Node)
	now, _ := is.(*api.Node)
	switch {
	case old == nil:
		d.action = "join"
	case now != nil && now.HasLeft() && !old.HasLeft():
		d.action = "leave"
	}
	return d, d.isNews()
}

func adjustNetworkEntry(d description, _ *store.View, was, is api.Object) (description, bool) {
	old, _ := was.(*api.Network)
	now, _ := is.(*api.Network)
	if old != nil && now != nil && old.IPv6.IsValid() != now.IPv6.IsValid() {
		d.Changes = []string{"IPv6"}
	}
	return d, d.isNews()
}

func gitStackChanges(_ *store.View, a, b *api.GitStack) []string {
	type variables struct{ Env, Set []string } // Log only that the variables have changed, not their values.
	changes := plainChanges(a.GitSpec, b.GitSpec, "Stack", "Env", "Set")
	return append(changes, specs.FieldChanges(variables{a.Env, a.Set}, variables{b.Env, b.Set})...)
}

// file describes a change to a secret or config for the audit log. New data creates a new version, which is
// logged as an update. Changes to old versions are not logged, because they are not relevant to users.
func (d description) file(v *store.View, was, is api.Object) (description, bool) {
	old, _ := was.(*api.File)
	now, _ := is.(*api.File)
	if now != nil {
		if provider, ok := acme.ProviderIn(v, now); ok {
			d.Changes = plainChanges(api.DNSProvider{}, provider, "Domain", "Timeout", "Delay")
			return d, true
		}
	}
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
