package store

import (
	"iter"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// kinds describes how each kind of object is stored. Snapshots have the kinds in this order, so a new kind goes last.
// Who may see and change an object, and what the audit log says about it, is in service/control/kinds.go.
var kinds = []Kind{
	newKind(api.KindCluster, func(v *View) *Table[*api.Cluster] { return &v.Clusters }),
	newKind(api.KindNode, func(v *View) *Table[*api.Node] { return &v.Nodes },
		oneKey(ByName, func(n *api.Node) string { return n.Description.Hostname }),
		Index[*api.Node]{Name: ByVolume, Keys: writtenFolders},
	),
	newKind(api.KindService, func(v *View) *Table[*api.Service] { return &v.Services },
		uniqueKey(ByName, func(s *api.Service) string { return s.Spec.Name }),
		Index[*api.Service]{Name: ByPort, Unique: true, Keys: ingressPorts},
		Index[*api.Service]{Name: ByHost, Keys: hostPorts},
		Index[*api.Service]{Name: ByRegistry, Keys: unrestrictedRegistries},
		oneKey(ByStack, func(s *api.Service) string { return s.Spec.Labels[api.StackLabel] }),
		Index[*api.Service]{Name: ByVolume, Keys: volumeNames},
		oneKey(ByOwner, func(s *api.Service) string { return s.Spec.Labels[api.SidecarOfLabel] }),
		oneKey(ByApart, func(s *api.Service) string { return api.ApartKey(s.Spec.Labels) }),
		oneKey(ByCanary, func(s *api.Service) string { return s.Spec.Labels[api.CanaryOfLabel] }),
	),
	newKind(api.KindRevision, func(v *View) *Table[*api.Revision] { return &v.Revisions },
		oneKey(ByService, func(r *api.Revision) string { return r.ServiceID }),
	),
	newKind(api.KindTask, func(v *View) *Table[*api.Task] { return &v.Tasks },
		oneKey(ByService, func(t *api.Task) string { return t.ServiceID }),
		oneKey(ByNode, func(t *api.Task) string { return t.NodeID }),
		Index[*api.Task]{Name: ByNetwork, Keys: taskNetworks},
		Index[*api.Task]{Name: ByLeasedVolume, Keys: leasedVolumes},
		oneKey(ByLastLines, lastLinesKey),
	),
	newKind(api.KindNetwork, func(v *View) *Table[*api.Network] { return &v.Networks },
		uniqueKey(ByName, func(n *api.Network) string { return n.Spec.Name }),
		oneKey(ByIngress, ingressKey),
	),
	newKind(api.KindSecret, func(v *View) *Table[*api.File] { return &v.Secrets },
		uniqueKey(ByName, currentFileName),
		oneKey(ByVersion, fileName),
	),
	newKind(api.KindConfig, func(v *View) *Table[*api.File] { return &v.Configs },
		uniqueKey(ByName, currentFileName),
		oneKey(ByVersion, fileName),
	),
	newKind(api.KindChunk, func(v *View) *Table[*api.Chunk] { return &v.Chunks }),
	newKind(api.KindRegistry, func(v *View) *Table[*api.Registry] { return &v.Registries },
		uniqueKey(ByName, func(r *api.Registry) string { return r.Host }),
	),
	newKind(api.KindContainerAttachment, func(v *View) *Table[*api.ContainerAttachment] { return &v.ContainerAttachments },
		oneKey(ByNode, func(g *api.ContainerAttachment) string { return g.NodeID }),
		oneKey(ByNetwork, func(g *api.ContainerAttachment) string { return g.NetworkID }),
	),
	newKind(api.KindToken, func(v *View) *Table[*api.Token] { return &v.Tokens },
		uniqueKey(ByName, func(t *api.Token) string { return t.Name }),
	),
	newKind(api.KindRole, func(v *View) *Table[*api.Role] { return &v.Roles },
		uniqueKey(ByName, func(r *api.Role) string { return r.Name }),
	),
	newKind(api.KindQuota, func(v *View) *Table[*api.Quota] { return &v.Quotas },
		uniqueKey(ByName, func(q *api.Quota) string { return q.Stack }),
	),
	newKind(api.KindPolicy, func(v *View) *Table[*api.Policy] { return &v.Policies },
		uniqueKey(ByName, func(p *api.Policy) string { return p.Name }),
	),
	newKind(api.KindVerdict, func(v *View) *Table[*api.Verdict] { return &v.Verdicts },
		uniqueKey(ByName, func(v *api.Verdict) string { return v.Digest }),
	),
	newKind(api.KindAudit, func(v *View) *Table[*api.Audit] { return &v.Audits }),
	newKind(api.KindAuditBlock, func(v *View) *Table[*api.AuditBlock] { return &v.AuditBlocks }),
	newKind(api.KindAuditDelivery, func(v *View) *Table[*api.AuditDelivery] { return &v.AuditDeliveries }),
	newKind(api.KindVolume, func(v *View) *Table[*api.Volume] { return &v.Volumes },
		uniqueKey(ByName, func(v *api.Volume) string { return v.Name }),
	),
	newKind(api.KindReceiver, func(v *View) *Table[*api.Receiver] { return &v.Receivers },
		uniqueKey(ByName, func(r *api.Receiver) string { return r.Name }),
	),
	newKind(api.KindStackPreview, func(v *View) *Table[*api.StackPreview] { return &v.StackPreviews },
		uniqueKey(ByName, func(p *api.StackPreview) string { return p.Stack }),
	),
	newKind(api.KindGitStack, func(v *View) *Table[*api.GitStack] { return &v.GitStacks },
		uniqueKey(ByName, func(g *api.GitStack) string { return g.Stack }),
	),
	newKind(api.KindHook, func(v *View) *Table[*api.Hook] { return &v.Hooks },
		uniqueKey(ByName, func(h *api.Hook) string { return h.Name }),
	),
	newKind(api.KindDataVersion, func(v *View) *Table[*api.DataVersion] { return &v.DataVersions }),
	newKind(api.KindRelease, func(v *View) *Table[*api.StoredRelease] { return &v.Releases },
		uniqueKey(ByName, func(r *api.StoredRelease) string { return ReleaseKey(r.Stack, r.Number) }),
		oneKey(ByStack, func(r *api.StoredRelease) string { return r.Stack }),
	),
	newKind(api.KindStoredStack, func(v *View) *Table[*api.StoredStack] { return &v.StoredStacks },
		uniqueKey(ByName, func(o *api.StoredStack) string { return o.Stack }),
	),
	newKind(api.KindDeploymentOrder, func(v *View) *Table[*api.DeploymentOrder] { return &v.DeploymentOrders },
		uniqueKey(ByName, func(o *api.DeploymentOrder) string { return o.Stack }),
	),
	newKind(api.KindDeployment, func(v *View) *Table[*api.StoredDeployment] { return &v.Deployments },
		uniqueKey(ByName, func(d *api.StoredDeployment) string { return d.Status.ID }),
		oneKey(ByStack, func(d *api.StoredDeployment) string { return d.Status.Stack }),
	),
	newKind(api.KindDeploymentLog, func(v *View) *Table[*api.DeploymentLog] { return &v.DeploymentLogs }),
	newKind(api.KindStackVariables, func(v *View) *Table[*api.StackVariables] { return &v.StackVariables },
		uniqueKey(ByName, func(o *api.StackVariables) string { return o.Stack }),
	),
	newKind(api.KindStackSources, func(v *View) *Table[*api.StackSources] { return &v.StackSources },
		uniqueKey(ByName, func(o *api.StackSources) string { return o.Stack }),
	),
	newKind(api.KindFullBackupTarget, func(v *View) *Table[*api.FullBackupTarget] { return &v.FullBackupTargets }),
	newKind(api.KindRestore, func(v *View) *Table[*api.Restore] { return &v.Restores }),
	newKind(api.KindRestorePoint, func(v *View) *Table[*api.RestorePoint] { return &v.RestorePoints },
		uniqueKey(ByName, func(p *api.RestorePoint) string { return p.Deployment }),
		oneKey(ByStack, func(p *api.RestorePoint) string { return p.Stack }),
	),
}

// Kind describes a kind of stored object.
type Kind struct {
	Name api.Kind
	New  func() api.Object // returns an empty object

	indexes []index
	slot    func(*View) *slot // returns the table that holds the objects of this kind in a store snapshot (View)
}

// kindSet is a set of kinds, with one bit for each position in kinds.
type kindSet uint64

// Kinds iterates over all kinds of stored objects.
func Kinds() iter.Seq[Kind] { return slices.Values(kinds) }

// All iterates over the objects of this kind in a view, in order of ID.
func (k Kind) All(v *View) iter.Seq[api.Object] {
	return (&Table[api.Object]{*k.slot(v)}).All()
}

func newKind[E any, T interface {
	*E
	api.Object
}](name api.Kind, table func(*View) *Table[T], indexes ...Index[T]) Kind {
	k := Kind{
		Name: name,
		New:  func() api.Object { return T(new(E)) },
		slot: func(v *View) *slot { return &table(v).slot },
	}
	for _, x := range indexes {
		k.indexes = append(k.indexes, index{x.Name, x.Unique, func(o api.Object) []string { return x.Keys(o.(T)) }})
	}
	return k
}

// oneKey returns an index with one key for each object. An object whose key is "" is not in the index.
func oneKey[T api.Object](name string, key func(T) string) Index[T] {
	return Index[T]{Name: name, Keys: func(o T) []string {
		if k := key(o); k != "" {
			return []string{k}
		}
		return nil
	}}
}

// uniqueKey returns a unique index with one key for each object. An object whose key is "" is not in the index.
func uniqueKey[T api.Object](name string, key func(T) string) Index[T] {
	x := oneKey(name, key)
	x.Unique = true
	return x
}

func fileName(f *api.File) string { return f.Spec.Name }

func currentFileName(f *api.File) string {
	if f.Retired {
		return ""
	}
	return f.Spec.Name
}

func ingressKey(n *api.Network) string {
	if n.Spec.Ingress {
		return "true"
	}
	return ""
}

// ByLastLines is the index of the tasks that have last lines. Its only key is "true".
const ByLastLines = "last-lines"

func lastLinesKey(t *api.Task) string {
	if len(t.LastLines()) > 0 {
		return "true"
	}
	return ""
}

func ingressPorts(s *api.Service) []string { return publishedPorts(s, false) }
func hostPorts(s *api.Service) []string    { return publishedPorts(s, true) }

func publishedPorts(s *api.Service, host bool) []string {
	var keys []string
	for _, p := range s.Endpoint.Ports {
		if (p.PublishMode == "host") == host && p.PublishedPort != 0 {
			keys = append(keys, PortKey(string(p.Protocol), p.PublishedPort))
		}
	}
	return keys
}

func volumeNames(s *api.Service) (keys []string) {
	for _, m := range api.DataMounts(s, &s.Spec, 1) {
		keys = append(keys, AnyVolume, m.Name)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func writtenFolders(n *api.Node) []string {
	if len(n.WrittenFiles) == 0 {
		return nil
	}
	keys := append(slices.Clone(n.WrittenFiles), AnyVolume)
	slices.Sort(keys)
	return slices.Compact(keys)
}

func taskNetworks(t *api.Task) []string {
	var keys []string
	for _, n := range t.Networks {
		keys = append(keys, n.NetworkID)
	}
	return keys
}
