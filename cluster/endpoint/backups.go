package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for full backups.
var (
	SaveFullBackup = declare[None, api.FullBackupRequest, api.Started](Spec{
		Name:       "SaveFullBackup",
		Summary:    "starts a backup of the cluster's state, images and data, and can set a schedule",
		Method:     http.MethodPost,
		Path:       "/shoal/backups",
		Rights:     Rights{Rule: Admin},
		RunsOn:     Leader,
		Repeatable: true,
	})
	FullBackupTargets = declare[None, None, []api.FullBackupStatus](Spec{
		Name:        "FullBackupTargets",
		Summary:     "lists the targets of full backups, with their schedules and last results",
		Method:      http.MethodGet,
		Path:        "/shoal/backups",
		Rights:      May(access.ListBackups, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	StopFullBackups = declare[None, StopBackups, None](Spec{
		Name:    "StopFullBackups",
		Summary: "removes the schedule of a target and cancels its backup in progress; the saved backups stay",
		Method:  http.MethodPost,
		Path:    "/shoal/backups/stop",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	FullBackups = declare[None, api.FullBackupAccess, []api.FullBackup](Spec{
		Name:    "FullBackups",
		Summary: "lists the full backups at a target; this node does not have to be in a cluster",
		Method:  http.MethodPost,
		Path:    "/shoal/backups/list",
		Rights:  Rights{Rule: Admin},
		RunsOn:  AnyNode,
	})
	RestoreCluster = declare[RestoreParams, api.RestoreRequest, api.RestoreStatus](Spec{
		Name:    "RestoreCluster",
		Summary: "makes this node the manager of a cluster from a full backup, and starts to restore its data",
		Method:  http.MethodPost,
		Path:    "/shoal/backups/restore",
		Rights:  Rights{Rule: LocalAdmin},
		RunsOn:  AnyNode,
	})
	StartRestore = declare[None, api.RestoreRequest, api.RestoreStatus](Spec{
		Name:    "StartRestore",
		Summary: "starts to restore one stack from a full backup, or continues the restore of the cluster",
		Method:  http.MethodPost,
		Path:    "/shoal/restores",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RestoreStatus = declare[None, None, api.RestoreStatus](Spec{
		Name:    "RestoreStatus",
		Summary: "returns the progress or the result of a restore",
		Method:  http.MethodGet,
		Path:    "/shoal/restores/{id}",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)

// StopBackups is the request of StopFullBackups.
type StopBackups struct {
	// Target is the URL of the target.
	Target string
}
