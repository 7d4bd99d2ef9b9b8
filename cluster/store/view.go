package store

import (
	"fmt"
	"iter"
	"slices"
	"strconv"

	"shoal/internal/api"
)

// Names of the indexes.
const (
	ByName    = "name"    // nodes (hostname), services, networks, volumes, registries (host), tokens, roles, quotas (stack), policies, receivers, hooks, previews and git stacks (stack), verdicts (digest); current secrets and configs
	ByVersion = "version" // secrets and configs: also the old versions of a name
	ByService = "service" // tasks, revisions
	ByNode    = "node"    // tasks, container attachments
	ByPort    = "port"    // services: published ingress ports, see PortKey
	ByHost    = "host"    // services: ports published in host mode
	ByIngress = "ingress" // networks: "true" for the ingress network
	ByNetwork = "network" // tasks, container attachments: by attached network
	ByStack   = "stack"   // services
	ByCanary  = "canary"  // services: by the name of the one that they are a new version of
	ByVolume  = "volume"  // services: by the named volumes of their first slot, and by AnyVolume
)

// AnyVolume is the key of all services that mount a named volume. No volume has this name.
const AnyVolume = "*"

// View is the whole state at one time. It never changes, and costs only the memory
// of what was replaced since.
type View struct {
	Index uint64 // raft index of the last entry it includes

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

	AuditBlocks     Table[*api.AuditBlock]
	AuditDeliveries Table[*api.AuditDelivery]

	own [tableCount]bool // tables that no other view shares, in the order of tables
}

// tableCount is the number of tables.
const tableCount = 24

// Stack returns the stack of a name, which need not exist.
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

// RegistryAuth returns the cluster's credentials for an image's registry, "" if it
// has none.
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

// RegistryAuths returns the credentials for an image in the order to try them: the cluster's, and then
// given, which was stored or sent with a service. Either may be "".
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

func newView() *View {
	one := func(s string) []string {
		if s == "" {
			return nil
		}
		return []string{s}
	}
	files := func(kind api.Kind) Table[*api.File] {
		return newTable(kind,
			Index[*api.File]{Name: ByName, Unique: true, Keys: func(f *api.File) []string {
				if f.Retired {
					return nil
				}
				return one(f.Spec.Name)
			}},
			Index[*api.File]{Name: ByVersion, Keys: func(f *api.File) []string { return one(f.Spec.Name) }})
	}
	return &View{
		Clusters: newTable[api.Cluster](api.KindCluster),
		Nodes: newTable(api.KindNode,
			Index[*api.Node]{Name: ByName, Keys: func(n *api.Node) []string { return one(n.Description.Hostname) }}),
		Services: newTable(api.KindService,
			Index[*api.Service]{Name: ByName, Unique: true, Keys: func(s *api.Service) []string { return one(s.Spec.Name) }},
			Index[*api.Service]{Name: ByPort, Unique: true, Keys: ingressPorts},
			Index[*api.Service]{Name: ByHost, Keys: hostPorts},
			Index[*api.Service]{Name: ByStack, Keys: func(s *api.Service) []string { return one(s.Spec.Labels[api.StackLabel]) }},
			Index[*api.Service]{Name: ByVolume, Keys: volumeNames},
			Index[*api.Service]{Name: ByCanary, Keys: func(s *api.Service) []string { return one(s.Spec.Labels[api.CanaryOfLabel]) }}),
		Revisions: newTable(api.KindRevision,
			Index[*api.Revision]{Name: ByService, Keys: func(r *api.Revision) []string { return one(r.ServiceID) }}),
		Tasks: newTable(api.KindTask,
			Index[*api.Task]{Name: ByService, Keys: func(t *api.Task) []string { return one(t.ServiceID) }},
			Index[*api.Task]{Name: ByNode, Keys: func(t *api.Task) []string { return one(t.NodeID) }},
			Index[*api.Task]{Name: ByNetwork, Keys: taskNetworks}),
		ContainerAttachments: newTable(api.KindContainerAttachment,
			Index[*api.ContainerAttachment]{Name: ByNode, Keys: func(g *api.ContainerAttachment) []string { return one(g.NodeID) }},
			Index[*api.ContainerAttachment]{Name: ByNetwork, Keys: func(g *api.ContainerAttachment) []string { return one(g.NetworkID) }}),
		Networks: newTable(api.KindNetwork,
			Index[*api.Network]{Name: ByName, Unique: true, Keys: func(n *api.Network) []string { return one(n.Spec.Name) }},
			Index[*api.Network]{Name: ByIngress, Keys: func(n *api.Network) []string {
				if !n.Spec.Ingress {
					return nil
				}
				return []string{"true"}
			}}),
		Secrets: files(api.KindSecret),
		Configs: files(api.KindConfig),
		Chunks:  newTable[api.Chunk](api.KindChunk),
		Registries: newTable(api.KindRegistry,
			Index[*api.Registry]{Name: ByName, Unique: true, Keys: func(r *api.Registry) []string { return one(r.Host) }}),
		Volumes: newTable(api.KindVolume,
			Index[*api.Volume]{Name: ByName, Unique: true, Keys: func(v *api.Volume) []string { return one(v.Name) }}),
		Tokens: newTable(api.KindToken,
			Index[*api.Token]{Name: ByName, Unique: true, Keys: func(t *api.Token) []string { return one(t.Name) }}),
		Roles: newTable(api.KindRole,
			Index[*api.Role]{Name: ByName, Unique: true, Keys: func(r *api.Role) []string { return one(r.Name) }}),
		Quotas: newTable(api.KindQuota,
			Index[*api.Quota]{Name: ByName, Unique: true, Keys: func(q *api.Quota) []string { return one(q.Stack) }}),
		Policies: newTable(api.KindPolicy,
			Index[*api.Policy]{Name: ByName, Unique: true, Keys: func(p *api.Policy) []string { return one(p.Name) }}),
		Verdicts: newTable(api.KindVerdict,
			Index[*api.Verdict]{Name: ByName, Unique: true, Keys: func(v *api.Verdict) []string { return one(v.Digest) }}),
		Receivers: newTable(api.KindReceiver,
			Index[*api.Receiver]{Name: ByName, Unique: true, Keys: func(r *api.Receiver) []string { return one(r.Name) }}),
		StackPreviews: newTable(api.KindStackPreview,
			Index[*api.StackPreview]{Name: ByName, Unique: true, Keys: func(p *api.StackPreview) []string { return one(p.Stack) }}),
		GitStacks: newTable(api.KindGitStack,
			Index[*api.GitStack]{Name: ByName, Unique: true, Keys: func(g *api.GitStack) []string { return one(g.Stack) }}),
		Hooks: newTable(api.KindHook,
			Index[*api.Hook]{Name: ByName, Unique: true, Keys: func(h *api.Hook) []string { return one(h.Name) }}),
		Audits:          newTable[api.Audit](api.KindAudit),
		AuditBlocks:     newTable[api.AuditBlock](api.KindAuditBlock),
		AuditDeliveries: newTable[api.AuditDelivery](api.KindAuditDelivery),
	}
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
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		keys = append(keys, AnyVolume, m.Name)
	}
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

// Objects iterates over all objects, also those that Only hides, in the order of a snapshot.
func (v *View) Objects() iter.Seq[api.Object] {
	return func(yield func(api.Object) bool) {
		more := true
		for _, t := range v.tables() {
			(*t).settle()
			(*t).byID.Scan(func(_ string, o api.Object) bool {
				more = more && yield(o)
				return more
			})
		}
	}
}

// copy returns a view of the same state. The two share each table until one of them writes it.
func (v *View) copy() *View {
	v.own = [tableCount]bool{}
	next := *v
	return &next
}

// tables returns all tables in the order in which a snapshot has them.
func (v *View) tables() [tableCount]**rows {
	return [...]**rows{
		&v.Clusters.rows, &v.Nodes.rows, &v.Services.rows, &v.Revisions.rows, &v.Tasks.rows, &v.Networks.rows,
		&v.Secrets.rows, &v.Configs.rows, &v.Chunks.rows, &v.Registries.rows, &v.ContainerAttachments.rows,
		&v.Tokens.rows, &v.Roles.rows, &v.Quotas.rows, &v.Policies.rows, &v.Verdicts.rows,
		&v.Audits.rows, &v.AuditBlocks.rows, &v.AuditDeliveries.rows, &v.Volumes.rows, &v.Receivers.rows,
		&v.StackPreviews.rows, &v.GitStacks.rows, &v.Hooks.rows,
	}
}

func (v *View) table(kind api.Kind) (*rows, error) {
	for _, t := range v.tables() {
		if (*t).kind == kind {
			return *t, nil
		}
	}
	return nil, fmt.Errorf("unknown kind of object %q: this data was written by a newer version of shoal", kind)
}

// writable returns a table that no other view shares.
func (v *View) writable(kind api.Kind) (*rows, error) {
	for i, t := range v.tables() {
		if (*t).kind != kind {
			continue
		}
		if !v.own[i] {
			*t, v.own[i] = (*t).copy(), true
		}
		return *t, nil
	}
	return v.table(kind)
}
