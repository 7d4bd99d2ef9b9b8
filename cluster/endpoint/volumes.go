package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for volumes.
var (
	Volumes = declare[VolumeParams, None, []api.VolumeStatus](Spec{
		Name:        "Volumes",
		Summary:     "lists the volumes that have a home node, and the other named volumes that services mount",
		Method:      http.MethodGet,
		Path:        "/shoal/volumes",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	Volume = declare[VolumeParams, None, api.VolumeStatus](Spec{
		Name:        "Volume",
		Summary:     "returns a volume with its home node, replicas and backups",
		Method:      http.MethodGet,
		Path:        "/shoal/volumes/{name}",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	MoveVolume = declare[None, api.VolumeMove, api.Started](Spec{
		Name:    "MoveVolume",
		Summary: "starts to move volumes to another node, with the services that mount them",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/move",
		Rights:  May(access.Update, access.Nodes),
		RunsOn:  Leader,
	})
	FailOverVolume = declare[None, api.VolumeMove, api.Started](Spec{
		Name:    "FailOverVolume",
		Summary: "promotes a replica of a volume after its home node has failed",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/failover",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	UpdateVolume = declare[None, api.VolumeChange, None](Spec{
		Name:       "UpdateVolume",
		Summary:    "changes the settings of a volume",
		Method:     http.MethodPost,
		Path:       "/shoal/volumes/{name}/update",
		Rights:     Rights{Rule: Admin},
		RunsOn:     Leader,
		Repeatable: true,
	})
	CancelVolumeOperation = declare[None, None, None](Spec{
		Name:    "CancelVolumeOperation",
		Summary: "cancels the running operation of a volume",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/{name}/cancel",
		Rights:  May(access.Update, access.Nodes),
		RunsOn:  Leader,
	})
	BackUpVolume = declare[None, api.BackupRequest, api.Started](Spec{
		Name:    "BackUpVolume",
		Summary: "starts a backup of a volume; a schedule in the request applies after that backup has succeeded",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/{name}/backup",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	VolumeBackups = declare[None, api.BackupRequest, []api.VolumeSnapshot](Spec{
		Name:    "VolumeBackups",
		Summary: "lists the backups of a volume; only an administrator may name a target",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/{name}/backups",
		Rights:  May(access.ListBackups, access.Services),
		RunsOn:  Leader,
	})
	RemoveVolumeBackups = declare[None, api.BackupRequest, api.BackupsRemoved](Spec{
		Name:    "RemoveVolumeBackups",
		Summary: "removes backups of a volume",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/{name}/backups/remove",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RestoreVolume = declare[None, api.BackupRequest, api.Started](Spec{
		Name:    "RestoreVolume",
		Summary: "starts to restore a volume from a backup",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/{name}/restore",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RemoveVolume = declare[RemoveVolumeParams, None, None](Spec{
		Name:    "RemoveVolume",
		Summary: "moves a volume and its replicas to the trash, and keeps its backups",
		Method:  http.MethodDelete,
		Path:    "/shoal/volumes/{name}",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	ConfirmVolume = declare[None, None, None](Spec{
		Name:    "ConfirmVolume",
		Summary: "accepts the data on the home node of a volume as its current data",
		Method:  http.MethodPost,
		Path:    "/shoal/volumes/{name}/confirm",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	Trash = declare[None, None, []api.TrashEntry](Spec{
		Name:        "Trash",
		Summary:     "lists deleted volume data that can still be recovered",
		Method:      http.MethodGet,
		Path:        "/shoal/trash",
		Rights:      Rights{Rule: Admin},
		RunsOn:      Leader,
		AllowsStale: true,
	})
	AllTrash = declare[None, None, []api.TrashEntry](Spec{
		Name:        "AllTrash",
		Summary:     "lists the trash, and the volume data that was set aside when it was replaced",
		Method:      http.MethodGet,
		Path:        "/shoal/trash/all",
		Rights:      Rights{Rule: Admin},
		RunsOn:      Leader,
		AllowsStale: true,
	})
	UndeleteVolume = declare[None, api.Undelete, api.Started](Spec{
		Name:    "UndeleteVolume",
		Summary: "starts to recover volume data from the trash",
		Method:  http.MethodPost,
		Path:    "/shoal/trash/{name}/undelete",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RemoveFromTrash = declare[None, None, None](Spec{
		Name:    "RemoveFromTrash",
		Summary: "permanently deletes volume data from the trash",
		Method:  http.MethodDelete,
		Path:    "/shoal/trash/{name}",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)

// VolumeParams are the parameters of Volumes and Volume.
type VolumeParams struct {
	// Size asks the nodes to measure the size of the data now.
	Size bool `query:"size"`
}

// RemoveVolumeParams are the parameters of RemoveVolume.
type RemoveVolumeParams struct {
	// Force removes the record of the volume at once, even if a node with its data cannot be reached.
	Force bool `query:"force"`
	// KeepData leaves the volume's data on its home node (primary), as a local volume of that node.
	KeepData bool `query:"keep-data"`
	// Purge deletes the data permanently instead of moving it to the trash.
	Purge bool `query:"purge"`
}
