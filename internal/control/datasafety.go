package control

import (
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// These functions guard the settings of backup targets and receivers that need api.FeatureDataSafety.

// BackupTargetKnown returns an error if a target has a setting that some node would ignore. Workers
// count too, because any of them may become the volume's home node or restore a backup.
func BackupTargetKnown(v *store.View, t api.BackupTarget) error {
	if t.S3Addressing == "" {
		return nil
	}
	if n := Without(v, api.FeatureDataSafety); n != nil {
		return olderNode(v, n, fmt.Sprintf("--s3-addressing %s", t.S3Addressing))
	}
	return nil
}

// ReceiverKnown returns an error if some manager could not send to a receiver of this type as the leader.
func ReceiverKnown(v *store.View, t api.ReceiverType) error {
	if !t.NeedsDataSafety() {
		return nil
	}
	if n := ManagerWithout(v, api.FeatureDataSafety); n != nil {
		return olderNode(v, n, fmt.Sprintf("receivers of type %s", t))
	}
	return nil
}

func olderNode(v *store.View, n *api.Node, setting string) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"node %s runs an older version of shoal, which does not support %s: upgrade it first, or remove it if it is gone: shoal node rm %[1]s",
		NodeName(v, n.ID), setting))
}

// dataSafetySetting names a stored setting that a manager without api.FeatureDataSafety would drop or
// misread. It returns "" if there is none.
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
