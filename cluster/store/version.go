package store

import (
	"cmp"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ClusterVersion returns the highest version that all nodes support, including the nodes that are down and may return.
// It does not rise during an upgrade, which can still take a node back to its old binary. It falls when an older node
// joins, so code that runs at a lower version must still read what was written at a higher one.
//
// The version is derived from the nodes instead of being stored, so the call reads every node.
func (v *View) ClusterVersion() api.ClusterVersion {
	version, _ := v.versionLimit(api.CurrentVersion)
	return version
}

// RequireVersion returns an error if the cluster version is lower than since. what names the thing that needs the
// version, as in "the label shoal.no-home".
func (v *View) RequireVersion(since api.ClusterVersion, what string) error {
	if since <= api.OldestVersion {
		return nil
	}
	version, oldest := v.versionLimit(since)
	if version >= since {
		return nil
	}
	remedy := `an upgrade of the nodes is running or has failed: see "shoal swarm maintenance"`
	if oldest != nil {
		remedy = fmt.Sprintf(`node %s runs an older version of shoal: upgrade it with "shoal swarm upgrade", or remove it if it no longer exists: shoal node rm %[1]s`,
			cmp.Or(oldest.Spec.Name, oldest.Description.Hostname, oldest.ID))
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"%s needs cluster version %s, but the swarm has version %s, because %s", what, since, version, remedy))
}

// DataVersion returns the lowest version whose managers can read the cluster's data, including its Raft log. It never falls.
func (v *View) DataVersion() api.ClusterVersion {
	if o, ok := v.DataVersions.get(api.DataVersionID); ok {
		return o.(*api.DataVersion).Since
	}
	return 0
}

// keepDataReadable keeps the data from becoming newer than a manager. Every transaction passes through it before its commit.
//
// Raising the data version and adding an older manager are each allowed only while the other has not happened. The two
// write different objects, so both could commit if they ran at the same time. Therefore both also write the cluster
// object: the later transaction then conflicts, and runs again on the new state.
func (tx *Tx) keepDataReadable() error {
	if tx.DataVersion() == tx.base.DataVersion() && !tx.addsOlderManager() {
		return nil
	}
	c := tx.Cluster()
	if c == nil || c != tx.base.Cluster() {
		return nil
	}
	return tx.Put(c.CloneForSystemUpdate())
}

// addsOlderManager reports whether the transaction admits or promotes a manager of an earlier release.
func (tx *Tx) addsOlderManager() bool {
	for _, c := range tx.changes {
		if c.Kind != api.KindNode || c.Op != OpPut {
			continue
		}
		n, ok := tx.Nodes.Get(c.ID)
		if !ok || !isManager(n) || n.Supports(api.CurrentVersion) {
			continue
		}
		if old, existed := tx.base.Nodes.Get(c.ID); !existed || !isManager(old) {
			return true
		}
	}
	return false
}

// Managers returns the nodes that have the cluster's data, or are about to get it. The call reads every node.
func (v *View) Managers() (all []*api.Node) {
	for n := range v.Nodes.All() {
		if isManager(n) && !n.HasLeft() {
			all = append(all, n)
		}
	}
	return all
}

func isManager(n *api.Node) bool {
	return n.Role == swarm.NodeRoleManager || n.Spec.Role == swarm.NodeRoleManager
}

// versionLimit returns the highest version up to wanted that the cluster can use, and a node that keeps it from being
// higher, if there is one. It is never below api.OldestVersion.
func (v *View) versionLimit(wanted api.ClusterVersion) (version api.ClusterVersion, oldest *api.Node) {
	all := v.Only(nil) // The version does not depend on what a caller may see.
	version = wanted
	for n := range all.Nodes.All() {
		if supported := max(api.VersionOf(n.Features), api.OldestVersion); supported < version && limitsVersion(n) {
			version, oldest = supported, n
		}
	}
	if c := all.Cluster(); c != nil && c.Maintenance.VersionLimit() < version {
		return c.Maintenance.VersionLimit(), nil
	}
	return version, oldest
}

// limitsVersion reports whether a node counts for the cluster version. A worker that is too old to connect does not, so
// that the records in an old backup hold nothing back. A manager that old does, because it still receives the Raft log.
func limitsVersion(n *api.Node) bool {
	if n.HasLeft() || len(n.Features) == 0 {
		return false
	}
	return isManager(n) || n.Supports(api.OldestVersion)
}

// HasUnversionedNode reports whether a node has not connected since it ran a release without cluster versions. Its record
// does not list its written project files. The call reads every node.
func (v *View) HasUnversionedNode() bool {
	for n := range v.Only(nil).Nodes.All() {
		if len(n.Features) > 0 && api.VersionOf(n.Features) == 0 && !n.HasLeft() {
			return true
		}
	}
	return false
}
