// Package stay keeps a node in service when it reboots without a quorum. It saves the node's last state to disk, and
// applies the part of it that is still safe to use.
package stay

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/certstore"
)

// selectRecord returns what a node saves to disk, or nil if it needs nothing. A record has no registry credentials and no
// floating IPs. It has secrets and private keys only if withSecrets is true, or for tasks with api.StayLabel.
func selectRecord(s *api.NodeState, certificates api.TLSCertificates, withSecrets bool) *record {
	if len(s.Peers) == 0 && !usesLabel(s) {
		return nil // The only node of a cluster is its own quorum.
	}
	node := api.Clone(s.Node)
	node.Meta = api.Meta{ID: node.ID}
	out := &api.NodeState{
		ClusterID: s.ClusterID, DataPathPort: s.DataPathPort, AddrPools: s.AddrPools, Node: node, Networks: s.Networks,
		TrustedProxies: s.TrustedProxies, Console: s.Console, Underlay: s.Underlay, TaskDefaults: s.TaskDefaults,
		PrivateSource: s.PrivateSource, AppLogins: s.AppLogins,
		Tasks: map[string]*api.Assignment{}, Files: map[string]*api.File{}, Pieces: map[string]*api.Chunk{},
		Endpoints: s.Endpoints, Remotes: s.Remotes, Peers: map[string]api.Peer{}, OfflineSecrets: s.OfflineSecrets,
	}
	for id, a := range s.Tasks {
		if !shouldRun(a) || a.Task.RunsOnce() {
			continue
		}
		out.Tasks[id] = &api.Assignment{
			Task: a.Task, Revision: a.Revision, AllowFrom: a.AllowFrom, Scope: a.Scope, Stay: a.Stay, PullLimit: a.PullLimit, Data: a.Data,
		}
		if whyUnsafe(a) == "" {
			addFiles(out, s, a, withSecrets || a.Stay)
		}
	}
	for id, p := range s.Peers {
		p.Down = false // Without managers, only gossip decides whether a peer is down.
		out.Peers[id] = p
	}
	if !withSecrets {
		certificates = labeledCertificates(s, certificates)
	}
	return &record{Last: out, Certificates: certificates}
}

// usesLabel reports whether api.StayLabel applies to the node or to one of its tasks.
func usesLabel(s *api.NodeState) bool {
	for _, a := range s.Tasks {
		if a.Stay && shouldRun(a) {
			return true
		}
	}
	return s.Node.Stays()
}

func shouldRun(a *api.Assignment) bool {
	return a.Task.DesiredState == swarm.TaskStateRunning && !api.Terminal(a.Task.Status.State)
}

// addFiles copies the configs of a task from s to out, and its secrets if they may be saved.
func addFiles(out, s *api.NodeState, a *api.Assignment, withSecrets bool) {
	_, ids := api.FileIDs(a.Revision.Spec.TaskTemplate.ContainerSpec)
	if withSecrets {
		for _, r := range mountedSecrets(a) {
			ids = append(ids, r.SecretID)
		}
	}
	for _, id := range ids {
		f := s.Files[id]
		if f == nil {
			continue
		}
		out.Files[id] = f
		for _, id := range f.Pieces {
			if p := s.Pieces[id]; p != nil {
				out.Pieces[id] = p
			}
		}
	}
}

// mountedSecrets returns the secrets that a reboot takes from a task. Project files travel as secrets, too, but the node
// has unpacked them to its disk.
func mountedSecrets(a *api.Assignment) []*swarm.SecretReference {
	spec := &a.Revision.Spec
	if spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	return api.WithoutProjectParts(spec.TaskTemplate.ContainerSpec, spec.Labels).Secrets
}

// labeledCertificates returns the certificates that api.StayLabel lets a worker save: those of the routes to its own
// tasks that stay. A node with the label also saves those for other nodes' tasks that stay, which may be at its site.
func labeledCertificates(s *api.NodeState, all api.TLSCertificates) api.TLSCertificates {
	if !usesLabel(s) {
		return nil
	}
	stays := func(b api.Backend) bool { return b.Stay && (s.Node.Stays() || b.NodeID == s.Node.ID) }
	domains := certstore.Domains(s, func(e *api.Endpoint) bool { return slices.ContainsFunc(e.Backends, stays) })
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(name string, _ api.TLSCertificate) bool {
		_, isNeeded := domains[name]
		return !isNeeded
	})
	return all
}
