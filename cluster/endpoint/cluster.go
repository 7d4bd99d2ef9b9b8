package endpoint

import (
	"net/http"
	"time"

	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The endpoints for the cluster and its nodes.
var (
	Reconnect = declare[None, ReconnectRequest, None](Spec{
		Name:    "Reconnect",
		Summary: "gives this node the address of a manager, after it has lost contact with all managers",
		Method:  http.MethodPost,
		Path:    "/shoal/reconnect",
		Rights:  May(access.Update, access.Cluster),
		RunsOn:  AnyNode,
	})
	MoveToWireGuard = declare[None, api.Underlay, None](Spec{
		Name:    "MoveToWireGuard",
		Summary: "starts to move the traffic between nodes into a WireGuard network",
		Method:  http.MethodPost,
		Path:    "/shoal/wireguard",
		Rights:  May(access.Update, access.Cluster),
		RunsOn:  Leader,
		Status:  http.StatusOK,
	})
	JoinTokens = declare[None, None, []api.JoinToken](Spec{
		Name:        "JoinTokens",
		Summary:     "lists the limited join tokens",
		Method:      http.MethodGet,
		Path:        "/shoal/join-tokens",
		Rights:      May(access.Update, access.Cluster),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	CreateJoinToken = declare[None, api.JoinTokenRequest, api.JoinTokenSecret](Spec{
		Name:    "CreateJoinToken",
		Summary: "creates a limited join token",
		Method:  http.MethodPost,
		Path:    "/shoal/join-tokens",
		Rights:  May(access.Update, access.Cluster),
		RunsOn:  Leader,
	})
	RevokeJoinToken = declare[None, None, None](Spec{
		Name:    "RevokeJoinToken",
		Summary: "revokes a limited join token",
		Method:  http.MethodDelete,
		Path:    "/shoal/join-tokens/{id}",
		Rights:  May(access.Update, access.Cluster),
		RunsOn:  Leader,
	})
	Registries = declare[None, None, []RegistryInfo](Spec{
		Name:        "Registries",
		Summary:     "lists the registries that the cluster has credentials for",
		Method:      http.MethodGet,
		Path:        "/shoal/registries",
		Rights:      May(access.Read, access.Registries),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	SetRegistry = declare[None, RegistryLogin, None](Spec{
		Name:    "SetRegistry",
		Summary: "stores the credentials of the cluster for a registry",
		Method:  http.MethodPost,
		Path:    "/shoal/registries",
		Rights:  May(access.Update, access.Registries),
		RunsOn:  Leader,
		Status:  http.StatusOK,
	})
	RemoveRegistry = declare[None, None, None](Spec{
		Name:    "RemoveRegistry",
		Summary: "removes the credentials of the cluster for a registry",
		Method:  http.MethodDelete,
		Path:    "/shoal/registries/{host}",
		Rights:  May(access.Remove, access.Registries),
		RunsOn:  Leader,
	})
	ManagerAddresses = declare[None, None, []string](Spec{
		Name:    "ManagerAddresses",
		Summary: "lists an IP address of each manager, which a client can try if its own manager is down",
		Method:  http.MethodGet,
		Path:    "/shoal/managers",
		Rights:  May(access.Read, access.Nodes),
		RunsOn:  AnyManager,
	})
	DownloadBinary = declare[None, None, Stream](Spec{
		Name:          "DownloadBinary",
		Summary:       "downloads the shoal binary that the daemon runs",
		Method:        http.MethodGet,
		Path:          "/shoal/binary",
		Rights:        Rights{Rule: Authenticated},
		RunsOn:        AnyNode,
		ResponseMedia: "application/octet-stream",
	})
	SaveBackup = declare[None, None, Stream](Spec{
		Name:          "SaveBackup",
		Summary:       "downloads a backup of the cluster state",
		Method:        http.MethodGet,
		Path:          "/shoal/backup",
		Rights:        Rights{Rule: Admin},
		RunsOn:        LeaderOrLocal,
		ResponseMedia: "application/gzip",
	})
	RecordBackup = declare[None, BackupSaved, None](Spec{
		Name:    "RecordBackup",
		Summary: "records that a client has stored a backup of the cluster state",
		Method:  http.MethodPost,
		Path:    "/shoal/backup",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RestoreBackup = declare[RestoreParams, Stream, backup.Restored](Spec{
		Name:         "RestoreBackup",
		Summary:      "makes this node the first manager of a cluster that is restored from a backup",
		Method:       http.MethodPost,
		Path:         "/shoal/restore",
		Rights:       Rights{Rule: LocalAdmin},
		RunsOn:       AnyNode,
		RequestMedia: "application/gzip",
	})
	Paths = declare[PathsParams, None, api.ClusterPaths](Spec{
		Name:        "Paths",
		Summary:     "returns the WireGuard paths between nodes",
		Method:      http.MethodGet,
		Path:        "/shoal/paths",
		Rights:      May(access.Read, access.Nodes),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	FloatingIPs = declare[None, None, []api.AddressStatus](Spec{
		Name:        "FloatingIPs",
		Summary:     "lists the floating IPs and the nodes that hold them",
		Method:      http.MethodGet,
		Path:        "/shoal/addresses",
		Rights:      May(access.Read, access.Nodes),
		RunsOn:      Leader,
		AllowsStale: true,
	})
)

// ReconnectRequest is the request of Reconnect.
type ReconnectRequest struct {
	// Addr is the address of a manager.
	Addr string
}

// RegistryLogin holds the host of an image registry and the credentials that the cluster uses for that registry.
type RegistryLogin struct {
	Host          string
	Username      string
	Password      secret.Value
	IdentityToken secret.Value
}

// RegistryInfo holds the non-secret fields of a registry login.
type RegistryInfo struct {
	Host      string
	Username  string
	CreatedAt time.Time
	UpdatedAt time.Time
}

// BackupSaved is the request body of the RecordBackup endpoint, which records that a backup was saved.
type BackupSaved struct {
	// Saved is the time in the header of the backup.
	Saved time.Time
}

// RestoreParams are the parameters of RestoreBackup.
type RestoreParams struct {
	// ListenAddr is the address that the manager listens on, as for swarm init.
	ListenAddr string `query:"listenAddr"`
	// AdvertiseAddr is the address at which other nodes reach the manager.
	AdvertiseAddr string `query:"advertiseAddr"`
	// DataPathAddr is the address for the traffic of tasks.
	DataPathAddr string `query:"dataPathAddr"`
	// Force restores the backup even if the old cluster still has a leader.
	Force bool `query:"force"`
}

// PathsParams are the parameters of the Paths endpoint, which reports the network paths between nodes.
type PathsParams struct {
	// Filters selects nodes, as in a list of nodes.
	Filters filters.Args `query:"filters"`
	// Leader requests only the network paths from the leader to the other nodes. The leader reports these
	// paths without sending any packets.
	Leader bool `query:"leader"`
	// Measure also searches for network paths between nodes that currently exchange no traffic, unless there
	// are too many such paths.
	Measure bool `query:"measure"`
}
