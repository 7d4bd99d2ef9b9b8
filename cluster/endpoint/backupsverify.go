package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints that try a restore without changing any data.
var (
	PlanRestore = declare[None, api.RestoreRequest, api.RestorePlan](Spec{
		Name:    "PlanRestore",
		Summary: "returns what StartRestore would do",
		Method:  http.MethodPost,
		Path:    "/shoal/restores/plan",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	PlanClusterRestore = declare[None, api.RestoreRequest, api.RestorePlan](Spec{
		Name:    "PlanClusterRestore",
		Summary: "returns what RestoreCluster would do",
		Method:  http.MethodPost,
		Path:    "/shoal/backups/restore/plan",
		Rights:  Rights{Rule: Admin},
		RunsOn:  AnyNode,
	})
	VerifyBackup = declare[None, api.VerifyRequest, api.Started](Spec{
		Name:    "VerifyBackup",
		Summary: "starts to restore each stack of a full backup as a temporary copy, and can set a schedule",
		Method:  http.MethodPost,
		Path:    "/shoal/backups/verify",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)
