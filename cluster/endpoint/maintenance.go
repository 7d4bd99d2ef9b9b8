package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for upgrades and reboots.
var (
	Maintenance = declare[None, None, api.MaintenanceStatus](Spec{
		Name:        "Maintenance",
		Summary:     "returns the progress of the latest upgrade or reboot, and the maintenance window",
		Method:      http.MethodGet,
		Path:        "/shoal/maintenance",
		Rights:      May(access.Read, access.Nodes),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CancelMaintenance = declare[None, None, None](Spec{
		Name:    "CancelMaintenance",
		Summary: "stops the running upgrade or reboot, or dismisses its failure",
		Method:  http.MethodPost,
		Path:    "/shoal/maintenance/cancel",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	NodeProxyStatus = declare[None, None, api.ProxyStatus](Spec{
		Name:    "NodeProxyStatus",
		Summary: "returns whether load balancers may still send clients to a node's reverse proxy",
		Method:  http.MethodGet,
		Path:    "/shoal/nodes/{id}/proxy",
		Rights:  May(access.Read, access.Nodes),
		RunsOn:  Leader,
	})
	RebootNodes = declare[None, api.RebootRequest, api.MaintenancePlan](Spec{
		Name:    "RebootNodes",
		Summary: "starts to reboot nodes, one at a time",
		Method:  http.MethodPost,
		Path:    "/shoal/maintenance/reboot",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	StageUpgrade = declare[StageParams, Stream, None](Spec{
		Name:         "StageUpgrade",
		Summary:      "sends an archive or a package of shoal to nodes, which check it and keep it for an upgrade",
		Method:       http.MethodPost,
		Path:         "/shoal/maintenance/stage",
		Rights:       Rights{Rule: Admin},
		RunsOn:       LeaderDuplex,
		RequestMedia: "application/octet-stream",
	})
	UpgradeNodes = declare[None, api.UpgradeRequest, api.MaintenancePlan](Spec{
		Name:    "UpgradeNodes",
		Summary: "starts to install a staged release of shoal on all nodes",
		Method:  http.MethodPost,
		Path:    "/shoal/maintenance/upgrade",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)

// StageParams are the parameters of StageUpgrade.
type StageParams struct {
	// Version is the number of the release.
	Version string `query:"version"`
	// SHA256 is the file's checksum, in hexadecimal.
	SHA256 string `query:"sha256"`
	// Nodes has the names or IDs of the nodes that get the file.
	Nodes []string `query:"node"`
}
