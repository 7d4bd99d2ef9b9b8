package control

import (
	"cmp"
	"errors"
	"reflect"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// rules defines how access control and the audit log treat the stored objects of one type. The file
// cluster/store/kinds.go defines how the objects are stored. TestEveryKindHasRules fails if the rules for a
// stored type are missing or incomplete.
type rules[T api.Object] struct {
	// owner returns the kind of permission that a caller needs to change an object, and the stack that the
	// object belongs to.
	owner func(*store.View, T) subject
	// visible reports whether a caller who is not an administrator may see an object.
	visible func(reader, T) bool

	// notLogged excludes objects of this type from the audit log. If it is false, the logAs function must be set.
	notLogged bool
	// logAs returns the name and the stack under which an object appears in the audit log.
	logAs func(T) (name, stack string)
	// changes is an optional function that lists the differences between the old and new version of an object
	// for the audit log, without secrets. A newly created object is compared with an empty object.
	changes func(v *store.View, was, is T) []string
	// adjust is an optional function that makes the final changes to an audit log entry, and decides whether
	// the entry is written at all.
	adjust func(d description, v *store.View, was, is api.Object) (description, bool)

	// endsWithPreview is true if objects of this type are deleted together with the preview environment that
	// they belong to.
	endsWithPreview bool
}

// kindRules holds the access control and audit log rules for every type of stored object.
var kindRules = byType(
	rulesFor(rules[*api.Cluster]{
		owner:   wholeCluster[*api.Cluster],
		visible: toEveryone[*api.Cluster],
		logAs:   func(c *api.Cluster) (name, stack string) { return c.Spec.Name, "" },
		changes: func(_ *store.View, a, b *api.Cluster) []string {
			return clusterChanges(a, b)
		},
		adjust: adjustClusterEntry,
	}),
	rulesFor(rules[*api.Node]{
		owner: func(_ *store.View, n *api.Node) subject {
			return subject{access.Nodes, cmp.Or(n.Spec.Name, n.Description.Hostname), ""}
		},
		visible: toEveryone[*api.Node],
		logAs:   func(n *api.Node) (name, stack string) { return cmp.Or(n.Description.Hostname, n.ID), "" },
		changes: func(_ *store.View, a, b *api.Node) []string {
			return nodeChanges(a, b)
		},
		adjust: adjustNodeEntry,
	}),
	rulesFor(rules[*api.Service]{
		owner: func(v *store.View, s *api.Service) subject {
			return subject{access.Services, s.Spec.Name, orchestrator.StackOf(v, s.Spec.Labels)}
		},
		visible: toReaders[*api.Service],
		logAs:   func(s *api.Service) (name, stack string) { return s.Spec.Name, s.Spec.Labels[api.StackLabel] },
		changes: func(_ *store.View, a, b *api.Service) []string {
			return serviceChanges(a, b)
		},
	}),
	rulesFor(rules[*api.Revision]{
		owner: derived[*api.Revision],
		visible: func(r reader, o *api.Revision) bool {
			return r.allServices || r.seesServicesWith(o.Spec.Labels)
		},
		notLogged: true,
	}),
	rulesFor(rules[*api.Task]{
		owner: derived[*api.Task],
		visible: func(r reader, o *api.Task) bool {
			return r.allServices || r.seesServicesWith(TaskLabels(r.view, o))
		},
		notLogged: true,
	}),
	rulesFor(rules[*api.Network]{
		owner: func(_ *store.View, n *api.Network) subject {
			return subject{access.Networks, n.Spec.Name, n.Spec.Labels[api.StackLabel]}
		},
		visible: toReaders[*api.Network],
		logAs:   func(n *api.Network) (name, stack string) { return n.Spec.Name, n.Spec.Labels[api.StackLabel] },
		adjust:  adjustNetworkEntry,
	}),
	rulesFor(rules[*api.File]{
		owner: func(_ *store.View, f *api.File) subject {
			kind := access.Secrets
			if f.Of == api.KindConfig {
				kind = access.Configs
			}
			return subject{kind, f.Spec.Name, f.Spec.Labels[api.StackLabel]}
		},
		visible: reader.seesFile,
		logAs:   func(f *api.File) (name, stack string) { return f.Spec.Name, f.Spec.Labels[api.StackLabel] },
		adjust:  description.file,
	}),
	rulesFor(rules[*api.Chunk]{
		owner: derived[*api.Chunk],
		visible: func(r reader, o *api.Chunk) bool {
			f, ok := r.view.Configs.Get(o.FileID) // only configs, because the API never returns a secret's data
			return ok && r.seesFile(f)
		},
		notLogged: true,
	}),
	rulesFor(rules[*api.Registry]{
		owner:   func(_ *store.View, r *api.Registry) subject { return subject{access.Registries, r.Host, ""} },
		visible: hidden[*api.Registry],
		logAs:   func(r *api.Registry) (name, stack string) { return r.Host, "" },
		changes: func(_ *store.View, a, b *api.Registry) []string {
			return specs.FieldChanges(*a, *b, "Meta")
		},
	}),
	rulesFor(rules[*api.ContainerAttachment]{
		owner: derived[*api.ContainerAttachment],
		visible: func(r reader, o *api.ContainerAttachment) bool {
			n, ok := r.view.Networks.Get(o.NetworkID)
			return ok && r.mayRead(n)
		},
		notLogged: true,
	}),
	rulesFor(rules[*api.Token]{
		owner:   func(_ *store.View, t *api.Token) subject { return subject{access.Tokens, t.Name, ""} },
		visible: hidden[*api.Token],
		logAs:   func(t *api.Token) (name, stack string) { return t.Name, "" },
		changes: func(_ *store.View, a, b *api.Token) []string {
			return plainChanges(*a, *b, "Meta", "Hash", "OldHash", "Name")
		},
	}),
	rulesFor(rules[*api.Role]{
		owner:   func(_ *store.View, r *api.Role) subject { return subject{access.Tokens, "role " + r.Name, ""} },
		visible: hidden[*api.Role],
		logAs:   func(r *api.Role) (name, stack string) { return r.Name, "" },
		changes: func(_ *store.View, a, b *api.Role) []string {
			return plainChanges(*a, *b, "Meta", "Name")
		},
	}),
	rulesFor(rules[*api.Quota]{
		owner:   func(_ *store.View, q *api.Quota) subject { return subject{access.Quotas, "", q.Stack} },
		visible: toReaders[*api.Quota],
		logAs:   func(q *api.Quota) (name, stack string) { return q.Stack, q.Stack },
		changes: func(_ *store.View, a, b *api.Quota) []string {
			return factChanges(quotaFacts(a), quotaFacts(b))
		},
	}),
	rulesFor(rules[*api.Policy]{
		owner:   func(_ *store.View, p *api.Policy) subject { return subject{access.Policies, p.Name, ""} },
		visible: hidden[*api.Policy],
		logAs:   func(p *api.Policy) (name, stack string) { return p.Name, "" },
		changes: func(_ *store.View, a, b *api.Policy) []string {
			return plainChanges(*a, *b, "Meta", "Name")
		},
	}),
	rulesFor(rules[*api.Verdict]{
		owner:     derived[*api.Verdict],
		visible:   hidden[*api.Verdict],
		notLogged: true,
	}),
	rulesFor(rules[*api.Audit]{
		owner:     derived[*api.Audit],
		visible:   hidden[*api.Audit],
		notLogged: true,
	}),
	rulesFor(rules[*api.AuditBlock]{
		owner:     wholeCluster[*api.AuditBlock],
		visible:   hidden[*api.AuditBlock],
		notLogged: true,
	}),
	rulesFor(rules[*api.AuditDelivery]{
		owner:     wholeCluster[*api.AuditDelivery],
		visible:   hidden[*api.AuditDelivery],
		notLogged: true,
	}),
	rulesFor(rules[*api.Volume]{
		owner: func(_ *store.View, v *api.Volume) subject {
			return subject{access.Services, "volume " + v.Name, v.Labels[api.StackLabel]}
		},
		visible: toReaders[*api.Volume],
		logAs:   func(v *api.Volume) (name, stack string) { return v.Name, v.Labels[api.StackLabel] },
		changes: func(v *store.View, a, b *api.Volume) []string {
			return append(factChanges(volumeFacts(v, a), volumeFacts(v, b)), specs.NameChanges("label ", a.Labels, b.Labels)...)
		},
	}),
	rulesFor(rules[*api.Receiver]{
		owner:   func(_ *store.View, r *api.Receiver) subject { return subject{access.Cluster, "receiver " + r.Name, ""} },
		visible: hidden[*api.Receiver],
		logAs:   func(r *api.Receiver) (name, stack string) { return r.Name, "" },
		changes: func(_ *store.View, a, b *api.Receiver) []string {
			if a.ID == b.ID && (a.URL != b.URL || a.Secret != b.Secret) {
				return []string{"credentials"}
			}
			return nil
		},
	}),
	rulesFor(rules[*api.StackPreview]{
		owner: func(_ *store.View, p *api.StackPreview) subject {
			return subject{access.Services, "preview " + p.Stack, p.Stack}
		},
		visible: toReaders[*api.StackPreview],
		logAs:   func(p *api.StackPreview) (name, stack string) { return p.Stack, p.Stack },
		changes: func(_ *store.View, a, b *api.StackPreview) []string {
			return factChanges(previewFacts(a), previewFacts(b))
		},
	}),
	rulesFor(rules[*api.GitStack]{
		owner: func(_ *store.View, g *api.GitStack) subject {
			return subject{access.Services, "of a repository", g.Stack}
		},
		visible: toReaders[*api.GitStack],
		logAs:   func(g *api.GitStack) (name, stack string) { return g.Stack, g.Stack },
		changes: gitStackChanges,
		adjust: func(d description, _ *store.View, _, _ api.Object) (description, bool) {
			return d, true // Log even an unchanged spec, because a caller with different permissions may have submitted it.
		},
		// Stop deploying the preview's stack from git. Otherwise the next commit would be deployed
		// unmodified, with the volumes and host names of the parent stack.
		endsWithPreview: true,
	}),
	rulesFor(rules[*api.Hook]{
		owner:   func(_ *store.View, h *api.Hook) subject { return subject{access.Services, "hook " + h.Name, h.Stack} },
		visible: toReaders[*api.Hook],
		logAs:   func(h *api.Hook) (name, stack string) { return h.Name, h.Stack },
		changes: func(_ *store.View, a, b *api.Hook) []string {
			if a.ID == b.ID && a.Secret != b.Secret {
				return []string{"secret"}
			}
			return plainChanges(a.HookSpec, b.HookSpec, "Name")
		},
		endsWithPreview: true,
	}),
	rulesFor(rules[*api.StackVariables]{
		owner:   func(_ *store.View, o *api.StackVariables) subject { return subject{access.Variables, "", o.Stack} },
		visible: hidden[*api.StackVariables],
		logAs:   func(o *api.StackVariables) (name, stack string) { return o.Stack, o.Stack },
		changes: func(_ *store.View, a, b *api.StackVariables) []string {
			return api.ChangedVariables(a.Variables, b.Variables)
		},
		endsWithPreview: true,
	}),
	rulesFor(rules[*api.StackSources]{
		owner:           func(_ *store.View, o *api.StackSources) subject { return subject{access.Services, "", o.Stack} },
		visible:         hidden[*api.StackSources],
		notLogged:       true,
		endsWithPreview: true,
	}),
	rulesFor(rules[*api.FullBackupTarget]{
		owner:   wholeCluster[*api.FullBackupTarget],
		visible: hidden[*api.FullBackupTarget],
		logAs:   func(t *api.FullBackupTarget) (name, stack string) { return t.Plan.Target.URL, "" },
		changes: func(_ *store.View, a, b *api.FullBackupTarget) []string {
			return factChanges(fullBackupFacts(a), fullBackupFacts(b))
		},
	}),
	rulesFor(rules[*api.Restore]{
		owner:   wholeCluster[*api.Restore],
		visible: hidden[*api.Restore],
		logAs:   func(r *api.Restore) (name, stack string) { return r.Status.Target, r.Status.Stack },
		changes: func(_ *store.View, a, b *api.Restore) []string {
			return factChanges(restoreFacts(a), restoreFacts(b))
		},
	}),
	rulesFor(rules[*api.DataVersion]{
		owner:     derived[*api.DataVersion],
		visible:   hidden[*api.DataVersion],
		notLogged: true,
	}),
	// The endpoints for the history of a stack check the right to read its services. The audit log has the changes
	// that a release records.
	rulesFor(rules[*api.StoredRelease]{
		owner:     derived[*api.StoredRelease],
		visible:   hidden[*api.StoredRelease],
		notLogged: true,
	}),
	rulesFor(rules[*api.StoredStack]{
		owner:     derived[*api.StoredStack],
		visible:   hidden[*api.StoredStack],
		notLogged: true,
	}),
	rulesFor(rules[*api.DeploymentOrder]{
		owner:     derived[*api.DeploymentOrder],
		visible:   hidden[*api.DeploymentOrder],
		notLogged: true,
	}),
	rulesFor(rules[*api.StoredDeployment]{
		owner:     derived[*api.StoredDeployment],
		visible:   hidden[*api.StoredDeployment],
		notLogged: true,
	}),
	rulesFor(rules[*api.DeploymentLog]{
		owner:     derived[*api.DeploymentLog],
		visible:   hidden[*api.DeploymentLog],
		notLogged: true,
	}),
	rulesFor(rules[*api.RestorePoint]{
		owner:     derived[*api.RestorePoint],
		visible:   hidden[*api.RestorePoint],
		notLogged: true,
	}),
)

// derived is the access rule for objects that the cluster derives from other objects. API callers cannot
// change such objects directly.
func derived[T api.Object](*store.View, T) subject { return subject{} }

// wholeCluster is the access rule for objects that a caller may change only with permission to change the
// whole cluster.
func wholeCluster[T api.Object](*store.View, T) subject { return subject{kind: access.Cluster} }

// toEveryone is the visibility rule for the cluster object and the nodes: it makes them visible to every
// caller, because responses about services need the cluster's settings and the node names. The API endpoints
// that return the cluster or the nodes check the read permission themselves.
func toEveryone[T api.Object](reader, T) bool { return true }

// toReaders is the visibility rule that shows an object only to callers who have permission to read that kind
// of object in its stack.
func toReaders[T api.Object](r reader, o T) bool { return r.mayRead(o) }

// hidden is the visibility rule for objects that only administrators may see. Most of these objects contain
// credentials. The API endpoints for these objects check the read permission themselves, and return only
// summaries.
func hidden[T api.Object](reader, T) bool { return false }

// rulesOf returns the access control and audit log rules for an object. All fields of the result are zero if
// the object's type has no rules.
func rulesOf(o api.Object) rules[api.Object] { return kindRules[reflect.TypeOf(o)] }

// typeRules holds the access control and audit log rules of one object type, for code that knows the type
// only at run time.
type typeRules struct {
	of    reflect.Type
	rules rules[api.Object]
}

func rulesFor[E any, T interface {
	*E
	api.Object
}](typed rules[T]) typeRules {
	out := rules[api.Object]{notLogged: typed.notLogged, adjust: typed.adjust, endsWithPreview: typed.endsWithPreview}
	if typed.owner != nil {
		out.owner = func(v *store.View, o api.Object) subject { return typed.owner(v, o.(T)) }
	}
	if typed.visible != nil {
		out.visible = func(r reader, o api.Object) bool { return typed.visible(r, o.(T)) }
	}
	if typed.logAs != nil {
		out.logAs = func(o api.Object) (name, stack string) { return typed.logAs(o.(T)) }
	}
	if typed.changes != nil {
		out.changes = func(v *store.View, was, is api.Object) []string {
			if was == nil {
				was = T(new(E))
			}
			return typed.changes(v, was.(T), is.(T))
		}
	}
	return typeRules{reflect.TypeFor[T](), out}
}

func byType(all ...typeRules) map[reflect.Type]rules[api.Object] {
	out := make(map[reflect.Type]rules[api.Object], len(all))
	for _, t := range all {
		out[t.of] = t.rules
	}
	return out
}

// DeleteWithPreview deletes the objects of a stack that must not outlive its preview environment.
func DeleteWithPreview(tx *store.Tx, stack string) (err error) {
	for kind := range store.Kinds() {
		r := rulesOf(kind.New())
		if !r.endsWithPreview {
			continue
		}
		for _, o := range slices.Collect(kind.All(&tx.View)) {
			if r.owner(&tx.View, o).stack == stack {
				err = errors.Join(err, tx.Delete(kind.Name, o.GetMeta().ID))
			}
		}
	}
	return err
}
