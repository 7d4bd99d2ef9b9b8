package volumeapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// Feature returns the module that provides the API for moving, replicating and backing up volumes.
func Feature(controller *volumes.Controller) feature.Feature {
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Handle(endpoint.Volumes, handleList),
			feature.Handle(endpoint.Volume, handleGet),
			feature.Submit(endpoint.MoveVolume, Move),
			feature.Submit(endpoint.FailOverVolume, FailOver),
			feature.SetFor(endpoint.UpdateVolume, Update),
			feature.Act(endpoint.CancelVolumeOperation, Cancel),
			feature.SubmitFor(endpoint.BackUpVolume, BackUp),
			feature.SubmitFor(endpoint.VolumeBackups, Backups),
			feature.SubmitFor(endpoint.RemoveVolumeBackups, RemoveBackups),
			feature.SubmitFor(endpoint.RestoreVolume, Restore),
			feature.Handle(endpoint.RemoveVolume, handleRemove),
			feature.Act(endpoint.ConfirmVolume, Confirm),
			feature.Handle(endpoint.Trash, handleTrash),
			feature.Handle(endpoint.AllTrash, handleAllTrash),
			feature.SubmitFor(endpoint.UndeleteVolume, Undelete),
			feature.Act(endpoint.RemoveFromTrash, RemoveFromTrash),
		},
		NodeCalls: []feature.NodeCall{
			feature.AnswerFromNode(CopyPermitCall, answerCopyPermit),
			feature.AnswerFromNode(ResumeCall, answerResume),
		},
		Jobs: []feature.Job{
			{Name: "volumes", Run: feature.WithoutControl(controller.Run)},
			{Name: "kept volumes", Run: adoptKeptVolumes},
		},
	}
}

func handleList(ctx context.Context, c *control.Control, in feature.Query[endpoint.VolumeParams]) ([]api.VolumeStatus, error) {
	return List(ctx, c, in.Params.Size), nil
}

func handleGet(ctx context.Context, c *control.Control, in feature.Query[endpoint.VolumeParams]) (api.VolumeStatus, error) {
	return Get(ctx, c, in.Ref, in.Params.Size)
}

func handleRemove(ctx context.Context, c *control.Control, in feature.Query[endpoint.RemoveVolumeParams]) (feature.None, error) {
	remove := Remove
	switch {
	case in.Params.KeepData && in.Params.Purge:
		return feature.None{}, control.Invalid("--keep-data and --purge cannot be used together")
	case in.Params.KeepData:
		remove = Forget
	case in.Params.Purge:
		remove = Purge
	}
	return feature.None{}, remove(ctx, c, in.Ref, in.Params.Force)
}

func handleTrash(ctx context.Context, c *control.Control, _ feature.Path) ([]api.TrashEntry, error) {
	return Trash(ctx, c), nil
}

func handleAllTrash(ctx context.Context, c *control.Control, _ feature.Path) ([]api.TrashEntry, error) {
	return AllTrash(ctx, c), nil
}

// CopyPermitCall is the RPC with which a node asks the leader whether another node may write to its replica
// of a volume.
var CopyPermitCall = rpc.Call[api.CopyPermission, rpc.None]{
	Path: "/shoal/volume/permit", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for a volume",
}

func answerCopyPermit(_ context.Context, c *control.Control, nodeID string, p api.CopyPermission) (rpc.None, error) {
	return rpc.None{}, volumes.PermitCopy(c.View(), p, nodeID)
}
