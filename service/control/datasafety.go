package control

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// The functions in this file reject newer backup target and alert receiver settings while some node runs a
// release that does not support them. Nodes that support the settings report the capability
// api.FeatureDataSafety.

// BackupTargetKnown returns an error if a backup target has a setting that a node with an older version would
// ignore. Workers are checked too, because any node may become the volume's home node or restore a backup.
func BackupTargetKnown(v *store.View, t api.BackupTarget) error {
	if t.S3Addressing == "" {
		return nil
	}
	if n := Without(v, api.FeatureDataSafety); n != nil {
		return olderNode(v, n, fmt.Sprintf("--s3-addressing %s", t.S3Addressing))
	}
	return nil
}

// ReceiverKnown returns an error if a manager runs a version that could not send alerts to a receiver of this
// type if it became the leader.
func ReceiverKnown(v *store.View, t api.ReceiverType) error {
	if !t.NeedsDataSafety() {
		return nil
	}
	if n := ManagerWithout(v, api.FeatureDataSafety); n != nil {
		return olderNode(v, n, fmt.Sprintf("alert receivers of type %s", t))
	}
	return nil
}

func olderNode(v *store.View, n *api.Node, setting string) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"node %s runs an older version of shoal, which does not support %s: upgrade it first, or remove it if it no longer exists: shoal node rm %[1]s",
		NodeName(v, n.ID), setting))
}

// dataSafetySetting names a stored setting that an older manager, which lacks the capability
// api.FeatureDataSafety, would drop or misread. It returns "" if there is no such setting.
func dataSafetySetting(v *store.View) string {
	for r := range v.Receivers.All() {
		if r.Type.NeedsDataSafety() {
			return fmt.Sprintf("receiver %s of type %s", r.Name, r.Type)
		}
	}
	for volume := range v.Volumes.All() {
		stored := slices.ContainsFunc(volume.Backups(), func(b api.VolumeBackup) bool { return b.Plan.Target.S3Addressing != "" })
		op := volume.Operation
		running := op != nil && op.Backup != nil && op.Backup.Target.S3Addressing != ""
		if stored || running {
			return "a backup target with --s3-addressing for volume " + volume.Name
		}
	}
	return ""
}
