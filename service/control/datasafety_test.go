package control_test

import (
	"slices"
	"testing"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/service/control"
	"shoal/service/control/controltest"
)

func TestS3AddressingNeedsNewNodes(t *testing.T) {
	released := slices.DeleteFunc(api.Features(), func(f api.Feature) bool { return f == api.FeatureDataSafety })
	automatic := api.BackupTarget{URL: "s3://bucket"}
	virtual := api.BackupTarget{URL: "s3://bucket", S3Addressing: api.S3VirtualHosted}
	w := controltest.New(t)
	w.Upgraded("node1", true)
	if err := control.BackupTargetKnown(w.View(), virtual); err != nil {
		t.Fatal(err)
	}
	w.Put(&api.Node{Meta: api.Meta{ID: "old"}, Features: released})
	if err := control.BackupTargetKnown(w.View(), automatic); err != nil {
		t.Fatal(err)
	}
	controltest.WantError(t, control.BackupTargetKnown(w.View(), virtual), errdefs.IsFailedPrecondition, "does not support --s3-addressing virtual")

	w.Put(&api.Volume{Meta: api.Meta{ID: "v"}, Name: "data", Backup: &api.VolumeBackup{Plan: api.BackupPlan{Target: virtual}}})
	controltest.WantError(t, control.LabelsKnownTo(w.View(), released, "it does not know"), errdefs.IsFailedPrecondition, "--s3-addressing for volume data")
}
