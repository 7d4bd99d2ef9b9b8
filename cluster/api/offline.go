package api

import "github.com/shoal-cluster/shoal/cluster/lib/parse"

// OfflineSecretsLabel is the cluster label that lets workers save the secrets of their tasks and the private keys of
// routes on their disks, for a reboot without a quorum.
const OfflineSecretsLabel = SettingPrefix + "offline-secrets"

// OfflineSecrets reports whether the cluster has OfflineSecretsLabel.
func (c *Cluster) OfflineSecrets() bool {
	return c != nil && parse.IsTrue(c.Spec.Labels[OfflineSecretsLabel])
}

// DataLocation says which nodes have a task's data. It is empty for a task without data.
type DataLocation string

// The values of DataLocation.
const (
	DataOnlyHere      DataLocation = "here"
	DataAlsoElsewhere DataLocation = "elsewhere"
)

// IsOnlyOn reports whether a node is the only one that can use the volume's data.
func (v *Volume) IsOnlyOn(nodeID string) bool {
	if v.State == VolumeShared {
		return v.HostPath != ""
	}
	return len(v.Copies) == 0 && (v.Home == "" || v.Home == nodeID)
}

// DataMayFailOver reports whether another task may take over the task's data while its node is down: from a volume
// replica, or on storage that several nodes can mount.
func (a *Assignment) DataMayFailOver() bool {
	if a.Stay || a.Revision == nil {
		return false
	}
	for _, m := range VolumeMounts(a.Task.ServiceID, &a.Revision.Spec, a.Task.Slot) {
		if m.Driver && !m.Local && !m.ReadOnly && !Global(a.Revision.Spec.Mode) {
			return true
		}
	}
	return a.Data == DataAlsoElsewhere || a.Data == "" && len(a.Task.HomeVolumes()) > 0
}
