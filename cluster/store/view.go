package store

import (
	"fmt"
	"iter"
	"strconv"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Names of the indexes.
const (
	// ByName indexes these objects by name: nodes (by hostname), services, networks, volumes, registries (by
	// host), tokens, roles, quotas (by stack), policies, receivers, webhooks, previews, git stacks, origins
	// and deployment orders (by stack), releases (by ReleaseKey), verdicts (by digest), and the current versions of
	// secrets and configs.
	ByName    = "name"
	ByVersion = "version" // ByVersion indexes secrets and configs by name, including their old versions.
	ByService = "service" // ByService indexes tasks and revisions by service.
	ByNode    = "node"    // ByNode indexes tasks and container attachments by node.
	ByPort    = "port"    // ByPort indexes services by their published ingress ports; see PortKey.
	ByHost    = "host"    // ByHost indexes services by the ports that they publish in host mode.
	ByIngress = "ingress" // ByIngress indexes the ingress network under the key "true".
	ByNetwork = "network" // ByNetwork indexes tasks and container attachments by attached network.
	ByStack   = "stack"   // ByStack indexes services and releases by stack.
	ByCanary  = "canary"  // ByCanary indexes canary services by the name of the service that they are a canary of.
	// ByVolume indexes services by the named volumes of their first replica slot, and under the key AnyVolume.
	// It indexes nodes in the same way by their folders with written project files.
	ByVolume = "volume"
	// ByRegistry indexes services by the loopback registries that they may pull from without outbound restrictions.
	ByRegistry = "registry"
)

// AnyVolume is the index key under which all services that mount a named volume are listed. No volume can
// have this name.
const AnyVolume = "*"

// View is an immutable snapshot of the whole cluster state. It uses extra memory only for the objects that
// have been replaced since it was taken.
type View struct {
	Index uint64 // Index is the raft index of the last log entry that the View includes.

	Clusters             Table[*api.Cluster]
	Nodes                Table[*api.Node]
	Services             Table[*api.Service]
	Revisions            Table[*api.Revision]
	Tasks                Table[*api.Task]
	Networks             Table[*api.Network]
	ContainerAttachments Table[*api.ContainerAttachment]
	Secrets              Table[*api.File]
	Configs              Table[*api.File]
	Chunks               Table[*api.Chunk]

	Registries Table[*api.Registry]
	Volumes    Table[*api.Volume]

	Tokens    Table[*api.Token]
	Roles     Table[*api.Role]
	Quotas    Table[*api.Quota]
	Policies  Table[*api.Policy]
	Verdicts  Table[*api.Verdict]
	Audits    Table[*api.Audit]
	Receivers Table[*api.Receiver]

	StackPreviews Table[*api.StackPreview]
	GitStacks     Table[*api.GitStack]
	Hooks         Table[*api.Hook]

	StackVariables Table[*api.StackVariables]
	StackSources   Table[*api.StackSources]

	AuditBlocks     Table[*api.AuditBlock]
	AuditDeliveries Table[*api.AuditDelivery]

	Releases         Table[*api.StoredRelease]
	StoredStacks     Table[*api.StoredStack]
	DeploymentOrders Table[*api.DeploymentOrder]
	Deployments      Table[*api.StoredDeployment]
	DeploymentLogs   Table[*api.DeploymentLog]

	FullBackupTargets Table[*api.FullBackupTarget]
	Restores          Table[*api.Restore]
	RestorePoints     Table[*api.RestorePoint]

	DataVersions Table[*api.DataVersion]

	own kindSet // the tables that this snapshot (View) does not share with any other snapshot, and may therefore modify
}

// Stack returns the stack with the given name. The stack does not have to exist.
func (v *View) Stack(name string) api.Stack {
	if p, ok := v.StackPreviews.One(ByName, name); ok {
		return api.Stack{Name: name, PreviewOf: p.Of}
	}
	return api.Stack{Name: name}
}

// Files returns the table of secrets or of configs.
func (v *View) Files(kind api.Kind) *Table[*api.File] {
	if kind == api.KindSecret {
		return &v.Secrets
	}
	return &v.Configs
}

// RegistryAuth returns the cluster's credentials for an image's registry, or "" if the cluster has no
// credentials for that registry.
func (v *View) RegistryAuth(image string) string {
	if v.Registries.Len() == 0 {
		return ""
	}
	r, ok := v.Registries.One(ByName, api.ImageHost(image))
	if !ok {
		return ""
	}
	return r.Auth.Reveal()
}

// RegistryAuths returns the registry credentials for an image in the order in which to try them: first the
// cluster's credentials, then the parameter given, which holds credentials that were stored or sent with a
// service. Empty credentials are skipped.
func (v *View) RegistryAuths(image, given string) (out []string) {
	for _, auth := range []string{v.RegistryAuth(image), given} {
		if auth != "" {
			out = append(out, auth)
		}
	}
	return out
}

// PortKey returns the key of an ingress port in the port index of services.
func PortKey(protocol string, published uint32) string {
	return protocol + "/" + strconv.FormatUint(uint64(published), 10)
}

// ReleaseKey returns the key of a release in the name index.
func ReleaseKey(stack string, number uint64) string {
	return stack + "/" + strconv.FormatUint(number, 10)
}

// Get returns an object of any kind, or nil and false.
func (v *View) Get(kind api.Kind, id string) (api.Object, bool) {
	i, err := kindIndex(kind)
	if err != nil {
		return nil, false
	}
	return (&Table[api.Object]{*kinds[i].slot(v)}).Get(id)
}

func newView() *View {
	v := new(View)
	for i := range kinds {
		k := &kinds[i]
		k.slot(v).rows = newRows(k.Name, k.New, k.indexes)
	}
	return v
}

// Cluster returns the one cluster object, nil if there is none yet.
func (v *View) Cluster() *api.Cluster {
	for c := range v.Clusters.All() {
		return c
	}
	return nil
}

// Ingress returns the ingress network, nil if there is none.
func (v *View) Ingress() *api.Network {
	n, _ := v.Networks.One(ByIngress, "true")
	return n
}

// Objects iterates over all objects, including the objects that View.Only hides, in the order in which a
// snapshot stores them.
func (v *View) Objects() iter.Seq[api.Object] {
	return func(yield func(api.Object) bool) {
		more := true
		for i := range kinds {
			t := kinds[i].slot(v)
			t.flushFresh()
			t.byID.Scan(func(_ string, o api.Object) bool {
				more = more && yield(o)
				return more
			})
		}
	}
}

// copy returns a View of the same state. The two Views share each table until one of them writes to it.
func (v *View) copy() *View {
	v.own = 0
	next := *v
	return &next
}

// kindIndex returns the position of a kind in kinds.
func kindIndex(kind api.Kind) (int, error) {
	for i := range kinds {
		if kinds[i].Name == kind {
			return i, nil
		}
	}
	return 0, fmt.Errorf("unknown kind of object %q: this data was written by a newer version of shoal", kind)
}

func (v *View) table(kind api.Kind) (*rows, error) {
	i, err := kindIndex(kind)
	if err != nil {
		return nil, err
	}
	return kinds[i].slot(v).rows, nil
}

// writable returns the table of the given kind for modification. If another store snapshot (View) shares the
// table, writable copies the table first.
func (v *View) writable(kind api.Kind) (*rows, error) {
	i, err := kindIndex(kind)
	if err != nil {
		return nil, err
	}
	t := kinds[i].slot(v)
	if bit := kindSet(1) << i; v.own&bit == 0 {
		t.rows = t.copy()
		v.own |= bit
	}
	return t.rows, nil
}

// Stays reports whether a task stays assigned to its node, instead of being rescheduled, while the node is
// unreachable. It looks up the task's service, revision and node in this snapshot and calls api.Stays.
func (v *View) Stays(t *api.Task) bool {
	s, _ := v.Services.Get(t.ServiceID)
	r, _ := v.Revisions.Get(t.Revision)
	n, _ := v.Nodes.Get(t.NodeID)
	return api.Stays(t, v.MainOf(s), r, n)
}

// StaysOnDownNode reports whether a task was running when its node went down, and is waiting for the node to
// return instead of being replaced. It looks up the task's service, revision and node in this snapshot and
// calls api.StaysOnDownNode.
func (v *View) StaysOnDownNode(t *api.Task) bool {
	n, ok := v.Nodes.Get(t.NodeID)
	if !ok || n.Status.State != swarm.NodeStateDown { // This is the fast path for nearly all tasks, whose node is not down.
		return false
	}
	s, _ := v.Services.Get(t.ServiceID)
	r, _ := v.Revisions.Get(t.Revision)
	return api.StaysOnDownNode(t, v.MainOf(s), r, n)
}
