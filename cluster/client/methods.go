// Code generated from package endpoint by TestMethodsAreCurrent. DO NOT EDIT.

package client

import (
	"context"
	"encoding/json/jsontext"
	"io"
	"net/http"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// Tokens lists the API tokens and client certificates.
func (c *Client) Tokens(ctx context.Context) ([]api.TokenSummary, error) {
	return Call(ctx, c, endpoint.Tokens, "", endpoint.None{}, endpoint.None{})
}

// CreateToken creates an API token and returns its secret.
func (c *Client) CreateToken(ctx context.Context, request api.TokenRequest) (api.TokenSecret, error) {
	return Call(ctx, c, endpoint.CreateToken, "", endpoint.None{}, request)
}

// UpdateToken changes the privileges that the services of an API token or client certificate may have.
func (c *Client) UpdateToken(ctx context.Context, id string, request api.TokenChange) error {
	_, err := Call(ctx, c, endpoint.UpdateToken, id, endpoint.None{}, request)
	return err
}

// RotateToken replaces the secret of an API token and resets its expiry.
func (c *Client) RotateToken(ctx context.Context, id string, params endpoint.RotateTokenParams) (api.TokenSecret, error) {
	return Call(ctx, c, endpoint.RotateToken, id, params, endpoint.None{})
}

// RemoveToken revokes an API token or client certificate.
func (c *Client) RemoveToken(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.RemoveToken, id, endpoint.None{}, endpoint.None{})
	return err
}

// Roles lists the roles.
func (c *Client) Roles(ctx context.Context) ([]api.Role, error) {
	return Call(ctx, c, endpoint.Roles, "", endpoint.None{}, endpoint.None{})
}

// SetRole creates or replaces a role.
func (c *Client) SetRole(ctx context.Context, request api.Role) error {
	_, err := Call(ctx, c, endpoint.SetRole, "", endpoint.None{}, request)
	return err
}

// RemoveRole removes a role.
func (c *Client) RemoveRole(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.RemoveRole, name, endpoint.None{}, endpoint.None{})
	return err
}

// LoginOffer lists the OpenID Connect providers that users can log in with.
func (c *Client) LoginOffer(ctx context.Context) (api.LoginOffer, error) {
	return Call(ctx, c, endpoint.LoginOffer, "", endpoint.None{}, endpoint.None{})
}

// CanI reports whether the caller may perform an action.
func (c *Client) CanI(ctx context.Context, params endpoint.CanIParams) (api.Permission, error) {
	return Call(ctx, c, endpoint.CanI, "", params, endpoint.None{})
}

// CallerRights returns the name and the rights of the caller.
func (c *Client) CallerRights(ctx context.Context) (api.Rights, error) {
	return Call(ctx, c, endpoint.CallerRights, "", endpoint.None{}, endpoint.None{})
}

// CreateClientCert signs a client certificate for the API.
func (c *Client) CreateClientCert(ctx context.Context, request api.ClientCertRequest) (api.ClientCert, error) {
	return Call(ctx, c, endpoint.CreateClientCert, "", endpoint.None{}, request)
}

// AuditEntries streams entries of the audit log, one JSON object per line.
func (c *Client) AuditEntries(ctx context.Context, params endpoint.AuditParams) (*http.Response, error) {
	return Open(ctx, c, endpoint.AuditEntries, "", params, nil)
}

// CheckAuditLog verifies the hash chain of the audit log.
func (c *Client) CheckAuditLog(ctx context.Context) (api.AuditCheck, error) {
	return Call(ctx, c, endpoint.CheckAuditLog, "", endpoint.None{}, endpoint.None{})
}

// SaveFullBackup starts a backup of the cluster's state, images and data, and can set a schedule.
func (c *Client) SaveFullBackup(ctx context.Context, request api.FullBackupRequest) (api.Started, error) {
	return Call(ctx, c, endpoint.SaveFullBackup, "", endpoint.None{}, request)
}

// FullBackupTargets lists the targets of full backups, with their schedules and last results.
func (c *Client) FullBackupTargets(ctx context.Context) ([]api.FullBackupStatus, error) {
	return Call(ctx, c, endpoint.FullBackupTargets, "", endpoint.None{}, endpoint.None{})
}

// StopFullBackups removes the schedule of a target and cancels its backup in progress; the saved backups stay.
func (c *Client) StopFullBackups(ctx context.Context, request endpoint.StopBackups) error {
	_, err := Call(ctx, c, endpoint.StopFullBackups, "", endpoint.None{}, request)
	return err
}

// FullBackups lists the full backups at a target; this node does not have to be in a cluster.
func (c *Client) FullBackups(ctx context.Context, request api.FullBackupAccess) ([]api.FullBackup, error) {
	return Call(ctx, c, endpoint.FullBackups, "", endpoint.None{}, request)
}

// RestoreCluster makes this node the manager of a cluster from a full backup, and starts to restore its data.
func (c *Client) RestoreCluster(ctx context.Context, params endpoint.RestoreParams, request api.RestoreRequest) (api.RestoreStatus, error) {
	return Call(ctx, c, endpoint.RestoreCluster, "", params, request)
}

// StartRestore starts to restore one stack from a full backup, or continues the restore of the cluster.
func (c *Client) StartRestore(ctx context.Context, request api.RestoreRequest) (api.RestoreStatus, error) {
	return Call(ctx, c, endpoint.StartRestore, "", endpoint.None{}, request)
}

// RestoreStatus returns the progress or the result of a restore.
func (c *Client) RestoreStatus(ctx context.Context, id string) (api.RestoreStatus, error) {
	return Call(ctx, c, endpoint.RestoreStatus, id, endpoint.None{}, endpoint.None{})
}

// PlanRestore returns what StartRestore would do.
func (c *Client) PlanRestore(ctx context.Context, request api.RestoreRequest) (api.RestorePlan, error) {
	return Call(ctx, c, endpoint.PlanRestore, "", endpoint.None{}, request)
}

// PlanClusterRestore returns what RestoreCluster would do.
func (c *Client) PlanClusterRestore(ctx context.Context, request api.RestoreRequest) (api.RestorePlan, error) {
	return Call(ctx, c, endpoint.PlanClusterRestore, "", endpoint.None{}, request)
}

// VerifyBackup starts to restore each stack of a full backup as a temporary copy, and can set a schedule.
func (c *Client) VerifyBackup(ctx context.Context, request api.VerifyRequest) (api.Started, error) {
	return Call(ctx, c, endpoint.VerifyBackup, "", endpoint.None{}, request)
}

// AwaitChange waits until the cluster state has changed, and returns the index of the state.
func (c *Client) AwaitChange(ctx context.Context, params endpoint.ChangeParams) (endpoint.StateIndex, error) {
	return Call(ctx, c, endpoint.AwaitChange, "", params, endpoint.None{})
}

// Reconnect gives this node the address of a manager, after it has lost contact with all managers.
func (c *Client) Reconnect(ctx context.Context, request endpoint.ReconnectRequest) error {
	_, err := Call(ctx, c, endpoint.Reconnect, "", endpoint.None{}, request)
	return err
}

// MoveToWireGuard starts to move the traffic between nodes into a WireGuard network.
func (c *Client) MoveToWireGuard(ctx context.Context, request api.Underlay) error {
	_, err := Call(ctx, c, endpoint.MoveToWireGuard, "", endpoint.None{}, request)
	return err
}

// JoinTokens lists the limited join tokens.
func (c *Client) JoinTokens(ctx context.Context) ([]api.JoinToken, error) {
	return Call(ctx, c, endpoint.JoinTokens, "", endpoint.None{}, endpoint.None{})
}

// CreateJoinToken creates a limited join token.
func (c *Client) CreateJoinToken(ctx context.Context, request api.JoinTokenRequest) (api.JoinTokenSecret, error) {
	return Call(ctx, c, endpoint.CreateJoinToken, "", endpoint.None{}, request)
}

// RevokeJoinToken revokes a limited join token.
func (c *Client) RevokeJoinToken(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.RevokeJoinToken, id, endpoint.None{}, endpoint.None{})
	return err
}

// Registries lists the registries that the cluster has credentials for.
func (c *Client) Registries(ctx context.Context) ([]endpoint.RegistryInfo, error) {
	return Call(ctx, c, endpoint.Registries, "", endpoint.None{}, endpoint.None{})
}

// SetRegistry stores the credentials of the cluster for a registry.
func (c *Client) SetRegistry(ctx context.Context, request endpoint.RegistryLogin) error {
	_, err := Call(ctx, c, endpoint.SetRegistry, "", endpoint.None{}, request)
	return err
}

// RemoveRegistry removes the credentials of the cluster for a registry.
func (c *Client) RemoveRegistry(ctx context.Context, host string) error {
	_, err := Call(ctx, c, endpoint.RemoveRegistry, host, endpoint.None{}, endpoint.None{})
	return err
}

// ManagerAddresses lists an IP address of each manager, which a client can try if its own manager is down.
func (c *Client) ManagerAddresses(ctx context.Context) ([]string, error) {
	return Call(ctx, c, endpoint.ManagerAddresses, "", endpoint.None{}, endpoint.None{})
}

// DownloadBinary downloads the shoal binary that the daemon runs.
func (c *Client) DownloadBinary(ctx context.Context) (*http.Response, error) {
	return Open(ctx, c, endpoint.DownloadBinary, "", endpoint.None{}, nil)
}

// SaveBackup downloads a backup of the cluster state.
func (c *Client) SaveBackup(ctx context.Context) (*http.Response, error) {
	return Open(ctx, c, endpoint.SaveBackup, "", endpoint.None{}, nil)
}

// RecordBackup records that a client has stored a backup of the cluster state.
func (c *Client) RecordBackup(ctx context.Context, request endpoint.BackupSaved) error {
	_, err := Call(ctx, c, endpoint.RecordBackup, "", endpoint.None{}, request)
	return err
}

// RestoreBackup makes this node the first manager of a cluster that is restored from a backup.
func (c *Client) RestoreBackup(ctx context.Context, params endpoint.RestoreParams, body io.Reader) (backup.Restored, error) {
	return decode[backup.Restored](Open(ctx, c, endpoint.RestoreBackup, "", params, body))
}

// Paths returns the WireGuard paths between nodes.
func (c *Client) Paths(ctx context.Context, params endpoint.PathsParams) (api.ClusterPaths, error) {
	return Call(ctx, c, endpoint.Paths, "", params, endpoint.None{})
}

// FloatingIPs lists the floating IPs and the nodes that hold them.
func (c *Client) FloatingIPs(ctx context.Context) ([]api.AddressStatus, error) {
	return Call(ctx, c, endpoint.FloatingIPs, "", endpoint.None{}, endpoint.None{})
}

// ContentStatus reports whether the cluster keeps project files in its content store.
func (c *Client) ContentStatus(ctx context.Context) (api.ContentStatus, error) {
	return Call(ctx, c, endpoint.ContentStatus, "", endpoint.None{}, endpoint.None{})
}

// KeepContent returns the blobs of a stack that must be uploaded, or none once a majority of the managers has them all.
func (c *Client) KeepContent(ctx context.Context, name string, request []api.Blob) ([]api.Blob, error) {
	return Call(ctx, c, endpoint.KeepContent, name, endpoint.None{}, request)
}

// MatchContent returns the blobs, owners and modes of deployed project files if they have the same content as the client's.
func (c *Client) MatchContent(ctx context.Context, name string, request endpoint.ContentComparison) (api.ProjectArchive, error) {
	return Call(ctx, c, endpoint.MatchContent, name, endpoint.None{}, request)
}

// UploadContent stores a blob of a stack on the leader.
func (c *Client) UploadContent(ctx context.Context, name string, params endpoint.UploadParams, body io.Reader) (endpoint.None, error) {
	return decode[endpoint.None](Open(ctx, c, endpoint.UploadContent, name, params, body))
}

// AnnounceDeployment returns the number that orders a deployment or rollback, which the client has yet to build and plan.
func (c *Client) AnnounceDeployment(ctx context.Context, name string, request endpoint.Announcement) (endpoint.Announced, error) {
	return Call(ctx, c, endpoint.AnnounceDeployment, name, endpoint.None{}, request)
}

// DeploymentAttempts returns the folders of the last day's deployments that are running or have failed without a release, by stack.
func (c *Client) DeploymentAttempts(ctx context.Context) (map[string]api.Origin, error) {
	return Call(ctx, c, endpoint.DeploymentAttempts, "", endpoint.None{}, endpoint.None{})
}

// SubmitDeployment stores a deployment or rollback of a stack, which the leader then runs with the caller's rights.
func (c *Client) SubmitDeployment(ctx context.Context, name string, request api.DeploymentRequest) (api.DeploymentStatus, error) {
	return Call(ctx, c, endpoint.SubmitDeployment, name, endpoint.None{}, request)
}

// PlanDeployment returns what a deployment or rollback of a stack would do, without changing anything.
func (c *Client) PlanDeployment(ctx context.Context, name string, request api.DeploymentRequest) (api.DeploymentPlan, error) {
	return Call(ctx, c, endpoint.PlanDeployment, name, endpoint.None{}, request)
}

// Deployments lists the last deployments of a stack, the newest first.
func (c *Client) Deployments(ctx context.Context, name string) ([]api.DeploymentStatus, error) {
	return Call(ctx, c, endpoint.Deployments, name, endpoint.None{}, endpoint.None{})
}

// DeploymentEvents returns the status and the log of a deployment.
func (c *Client) DeploymentEvents(ctx context.Context, id string, params endpoint.DeploymentEventsParams) (api.DeploymentUpdate, error) {
	return Call(ctx, c, endpoint.DeploymentEvents, id, params, endpoint.None{})
}

// CancelDeployment cancels the deployment of a stack that is in progress, and returns the stack to the previous release.
func (c *Client) CancelDeployment(ctx context.Context, name string) (api.DeploymentStatus, error) {
	return Call(ctx, c, endpoint.CancelDeployment, name, endpoint.None{}, endpoint.None{})
}

// DNSProviders lists the DNS providers for certificates, without their credentials.
func (c *Client) DNSProviders(ctx context.Context) ([]api.DNSProvider, error) {
	return Call(ctx, c, endpoint.DNSProviders, "", endpoint.None{}, endpoint.None{})
}

// SetDNSProvider adds or replaces the DNS provider of a domain, if it accepts a test record.
func (c *Client) SetDNSProvider(ctx context.Context, request api.DNSProviderRequest) error {
	_, err := Call(ctx, c, endpoint.SetDNSProvider, "", endpoint.None{}, request)
	return err
}

// RemoveDNSProvider removes the DNS provider of a domain, and its credentials.
func (c *Client) RemoveDNSProvider(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.RemoveDNSProvider, name, endpoint.None{}, endpoint.None{})
	return err
}

// Forecasts predicts for each stack what the loss of its most important node would do.
func (c *Client) Forecasts(ctx context.Context, params endpoint.ForecastParams) ([]endpoint.Forecast, error) {
	return Call(ctx, c, endpoint.Forecasts, "", params, endpoint.None{})
}

// Logs streams the logs of stacks, services and tasks, merged by time, as one JSON object per line.
func (c *Client) Logs(ctx context.Context, params endpoint.LogsParams) (*http.Response, error) {
	return Open(ctx, c, endpoint.Logs, "", params, nil)
}

// NodeLogs reads the log store of one node for a manager that is not the leader.
func (c *Client) NodeLogs(ctx context.Context, id string, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.NodeLogs, id, endpoint.None{}, body)
}

// Maintenance returns the progress of the latest upgrade or reboot, and the maintenance window.
func (c *Client) Maintenance(ctx context.Context) (api.MaintenanceStatus, error) {
	return Call(ctx, c, endpoint.Maintenance, "", endpoint.None{}, endpoint.None{})
}

// CancelMaintenance stops the running upgrade or reboot, or dismisses its failure.
func (c *Client) CancelMaintenance(ctx context.Context) error {
	_, err := Call(ctx, c, endpoint.CancelMaintenance, "", endpoint.None{}, endpoint.None{})
	return err
}

// NodeProxyStatus returns whether load balancers may still send clients to a node's reverse proxy.
func (c *Client) NodeProxyStatus(ctx context.Context, id string) (api.ProxyStatus, error) {
	return Call(ctx, c, endpoint.NodeProxyStatus, id, endpoint.None{}, endpoint.None{})
}

// RebootNodes starts to reboot nodes, one at a time.
func (c *Client) RebootNodes(ctx context.Context, request api.RebootRequest) (api.MaintenancePlan, error) {
	return Call(ctx, c, endpoint.RebootNodes, "", endpoint.None{}, request)
}

// StageUpgrade sends an archive or a package of shoal to nodes, which check it and keep it for an upgrade.
func (c *Client) StageUpgrade(ctx context.Context, params endpoint.StageParams, body io.Reader) (endpoint.None, error) {
	return decode[endpoint.None](Open(ctx, c, endpoint.StageUpgrade, "", params, body))
}

// UpgradeNodes starts to install a staged release of shoal on all nodes.
func (c *Client) UpgradeNodes(ctx context.Context, request api.UpgradeRequest) (api.MaintenancePlan, error) {
	return Call(ctx, c, endpoint.UpgradeNodes, "", endpoint.None{}, request)
}

// Metrics returns the metrics of this node in the Prometheus text format.
func (c *Client) Metrics(ctx context.Context) (*http.Response, error) {
	return Open(ctx, c, endpoint.Metrics, "", endpoint.None{}, nil)
}

// ScrapeTargets returns targets for the HTTP service discovery of Prometheus.
func (c *Client) ScrapeTargets(ctx context.Context) (*http.Response, error) {
	return Open(ctx, c, endpoint.ScrapeTargets, "", endpoint.None{}, nil)
}

// Usage returns the current resource usage of nodes and tasks.
func (c *Client) Usage(ctx context.Context, params endpoint.ServiceFilter) (api.ClusterUsage, error) {
	return Call(ctx, c, endpoint.Usage, "", params, endpoint.None{})
}

// UsageHistory returns the resource usage of services over the last hour or day.
func (c *Client) UsageHistory(ctx context.Context, params endpoint.HistoryParams) (api.UsageHistory, error) {
	return Call(ctx, c, endpoint.UsageHistory, "", params, endpoint.None{})
}

// Overview returns the health of services and nodes.
func (c *Client) Overview(ctx context.Context, params endpoint.ServiceFilter) (api.Overview, error) {
	return Call(ctx, c, endpoint.Overview, "", params, endpoint.None{})
}

// DiskUsage returns the disk usage of nodes.
func (c *Client) DiskUsage(ctx context.Context, params endpoint.DiskParams) (api.ClusterDisk, error) {
	return Call(ctx, c, endpoint.DiskUsage, "", params, endpoint.None{})
}

// Diagnose checks this node and its connections to other nodes.
func (c *Client) Diagnose(ctx context.Context) ([]endpoint.Finding, error) {
	return Call(ctx, c, endpoint.Diagnose, "", endpoint.None{}, endpoint.None{})
}

// Alerts lists the firing and the past alerts.
func (c *Client) Alerts(ctx context.Context) (api.AlertList, error) {
	return Call(ctx, c, endpoint.Alerts, "", endpoint.None{}, endpoint.None{})
}

// AlertReceivers lists the receivers of alerts.
func (c *Client) AlertReceivers(ctx context.Context) ([]api.ReceiverSummary, error) {
	return Call(ctx, c, endpoint.AlertReceivers, "", endpoint.None{}, endpoint.None{})
}

// AddAlertReceiver adds a receiver of alerts, if it accepts a test message.
func (c *Client) AddAlertReceiver(ctx context.Context, request api.ReceiverRequest) (api.ReceiverSummary, error) {
	return Call(ctx, c, endpoint.AddAlertReceiver, "", endpoint.None{}, request)
}

// TestAlertReceiver sends a test message to a receiver of alerts.
func (c *Client) TestAlertReceiver(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.TestAlertReceiver, name, endpoint.None{}, endpoint.None{})
	return err
}

// RotateAlertReceiver replaces the URL or the secret of a receiver of alerts, if it then accepts a test message.
func (c *Client) RotateAlertReceiver(ctx context.Context, name string, request api.ReceiverRotation) error {
	_, err := Call(ctx, c, endpoint.RotateAlertReceiver, name, endpoint.None{}, request)
	return err
}

// RemoveAlertReceiver removes a receiver of alerts.
func (c *Client) RemoveAlertReceiver(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.RemoveAlertReceiver, name, endpoint.None{}, endpoint.None{})
	return err
}

// HTTPRoutes lists the routes of the built-in reverse proxy.
func (c *Client) HTTPRoutes(ctx context.Context) ([]api.HTTPRoute, error) {
	return Call(ctx, c, endpoint.HTTPRoutes, "", endpoint.None{}, endpoint.None{})
}

// HTTPRootCertificate returns the root certificate that signs the certificates of private domains.
func (c *Client) HTTPRootCertificate(ctx context.Context) (endpoint.Certificate, error) {
	return Call(ctx, c, endpoint.HTTPRootCertificate, "", endpoint.None{}, endpoint.None{})
}

// BeginHTTPMaintenance makes the built-in reverse proxy answer the requests of a stack or service with status 503.
func (c *Client) BeginHTTPMaintenance(ctx context.Context, name string, request api.HTTPMaintenance) error {
	_, err := Call(ctx, c, endpoint.BeginHTTPMaintenance, name, endpoint.None{}, request)
	return err
}

// EndHTTPMaintenance lets the requests of a stack or service reach its tasks again.
func (c *Client) EndHTTPMaintenance(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.EndHTTPMaintenance, name, endpoint.None{}, endpoint.None{})
	return err
}

// RotateNetworkKeys makes all nodes replace their keys for encrypted networks, one node at a time.
func (c *Client) RotateNetworkKeys(ctx context.Context) error {
	_, err := Call(ctx, c, endpoint.RotateNetworkKeys, "", endpoint.None{}, endpoint.None{})
	return err
}

// Networks lists the networks of the cluster, without those of the local engine.
func (c *Client) Networks(ctx context.Context, params endpoint.NetworkFilter) ([]network.Inspect, error) {
	return Call(ctx, c, endpoint.Networks, "", params, endpoint.None{})
}

// Network returns a network of the cluster.
func (c *Client) Network(ctx context.Context, id string, params endpoint.NetworkParams) (endpoint.NetworkWithStatus, error) {
	return Call(ctx, c, endpoint.Network, id, params, endpoint.None{})
}

// CreateNetwork creates a network of the cluster.
func (c *Client) CreateNetwork(ctx context.Context, request network.CreateRequest) (network.CreateResponse, error) {
	return Call(ctx, c, endpoint.CreateNetwork, "", endpoint.None{}, request)
}

// PruneNetworks removes the unused networks of the cluster.
func (c *Client) PruneNetworks(ctx context.Context, params endpoint.NetworkFilter) (network.PruneReport, error) {
	return Call(ctx, c, endpoint.PruneNetworks, "", params, endpoint.None{})
}

// EnableIPv6 enables IPv6 on a network for tasks and containers that start from now on.
func (c *Client) EnableIPv6(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.EnableIPv6, id, endpoint.None{}, endpoint.None{})
	return err
}

// DisableIPv6 disables IPv6 on a network for tasks and containers that start from now on.
func (c *Client) DisableIPv6(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.DisableIPv6, id, endpoint.None{}, endpoint.None{})
	return err
}

// SetDefaultIPv6 sets whether new networks get IPv6.
func (c *Client) SetDefaultIPv6(ctx context.Context, request api.DefaultIPv6) (api.DefaultIPv6, error) {
	return Call(ctx, c, endpoint.SetDefaultIPv6, "", endpoint.None{}, request)
}

// RemoveNetwork removes a network of the cluster.
func (c *Client) RemoveNetwork(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.RemoveNetwork, id, endpoint.None{}, endpoint.None{})
	return err
}

// RestorePoints lists the restore points of a stack, the newest first.
func (c *Client) RestorePoints(ctx context.Context, name string) ([]api.PointStatus, error) {
	return Call(ctx, c, endpoint.RestorePoints, name, endpoint.None{}, endpoint.None{})
}

// MakeRestorePoint saves the data of a stack on its nodes, before a one-off command, or begins to read that data during a build.
func (c *Client) MakeRestorePoint(ctx context.Context, name string, request api.PointRequest) (api.PointResult, error) {
	return Call(ctx, c, endpoint.MakeRestorePoint, name, endpoint.None{}, request)
}

// Quotas lists the quotas of stacks with their usage.
func (c *Client) Quotas(ctx context.Context) ([]api.QuotaStatus, error) {
	return Call(ctx, c, endpoint.Quotas, "", endpoint.None{}, endpoint.None{})
}

// SetQuota creates or changes the quota of a stack.
func (c *Client) SetQuota(ctx context.Context, request api.QuotaChange) (endpoint.Warnings, error) {
	return Call(ctx, c, endpoint.SetQuota, "", endpoint.None{}, request)
}

// Quota returns the quota of a stack with its usage.
func (c *Client) Quota(ctx context.Context, stack string) (api.QuotaStatus, error) {
	return Call(ctx, c, endpoint.Quota, stack, endpoint.None{}, endpoint.None{})
}

// RemoveQuota removes the quota of a stack.
func (c *Client) RemoveQuota(ctx context.Context, stack string) error {
	_, err := Call(ctx, c, endpoint.RemoveQuota, stack, endpoint.None{}, endpoint.None{})
	return err
}

// Policies lists the admission policies.
func (c *Client) Policies(ctx context.Context) ([]api.PolicySummary, error) {
	return Call(ctx, c, endpoint.Policies, "", endpoint.None{}, endpoint.None{})
}

// SetPolicy creates or replaces an admission policy.
func (c *Client) SetPolicy(ctx context.Context, request endpoint.NamedPolicy) error {
	_, err := Call(ctx, c, endpoint.SetPolicy, "", endpoint.None{}, request)
	return err
}

// TestPolicies checks the existing services against the admission policies.
func (c *Client) TestPolicies(ctx context.Context, params endpoint.TestPoliciesParams) ([]api.PolicyProblem, error) {
	return Call(ctx, c, endpoint.TestPolicies, "", params, endpoint.None{})
}

// AddScanReport stores the report of a vulnerability scanner for an image.
func (c *Client) AddScanReport(ctx context.Context, params endpoint.ScanReportParams, request jsontext.Value) (endpoint.ImageDigest, error) {
	return Call(ctx, c, endpoint.AddScanReport, "", params, request)
}

// Policy returns an admission policy.
func (c *Client) Policy(ctx context.Context, name string) (api.PolicySummary, error) {
	return Call(ctx, c, endpoint.Policy, name, endpoint.None{}, endpoint.None{})
}

// RemovePolicy removes an admission policy.
func (c *Client) RemovePolicy(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.RemovePolicy, name, endpoint.None{}, endpoint.None{})
	return err
}

// PreviewVariables returns the values that a preview environment gets for the variables that its caller does not set.
func (c *Client) PreviewVariables(ctx context.Context, request api.StackPreviewRequest) (endpoint.PreviewValues, error) {
	return Call(ctx, c, endpoint.PreviewVariables, "", endpoint.None{}, request)
}

// ReleasedBuilds lists the built images of a stack's current successful release.
func (c *Client) ReleasedBuilds(ctx context.Context, name string) (endpoint.StackBuilds, error) {
	return Call(ctx, c, endpoint.ReleasedBuilds, name, endpoint.None{}, endpoint.None{})
}

// PromoteImage gives a built image of one stack a name in another stack.
func (c *Client) PromoteImage(ctx context.Context, request endpoint.Promotion) (endpoint.ReleasedBuild, error) {
	return Call(ctx, c, endpoint.PromoteImage, "", endpoint.None{}, request)
}

// NodeData lists the volumes, volume replicas, restore points and images that have yet to move off a node.
func (c *Client) NodeData(ctx context.Context, id string) ([]api.HeldData, error) {
	return Call(ctx, c, endpoint.NodeData, id, endpoint.None{}, endpoint.None{})
}

// RetireNode starts to demote a drained node, make it leave and remove it, and returns the data that is still on it.
func (c *Client) RetireNode(ctx context.Context, id string, request api.RetireRequest) ([]api.HeldData, error) {
	return Call(ctx, c, endpoint.RetireNode, id, endpoint.None{}, request)
}

// ReplaceSecret stores a new version of a secret and updates the services that use it.
func (c *Client) ReplaceSecret(ctx context.Context, id string, params endpoint.ReplaceParams, request swarm.ConfigSpec) (endpoint.Replacement, error) {
	return Call(ctx, c, endpoint.ReplaceSecret, id, params, request)
}

// ReplaceConfig stores a new version of a config and updates the services that use it.
func (c *Client) ReplaceConfig(ctx context.Context, id string, params endpoint.ReplaceParams, request swarm.ConfigSpec) (endpoint.Replacement, error) {
	return Call(ctx, c, endpoint.ReplaceConfig, id, params, request)
}

// Explain explains why a service or task is not running, or whether another service may connect to it.
func (c *Client) Explain(ctx context.Context, ref string, params endpoint.ExplainParams) (api.Explanation, error) {
	return Call(ctx, c, endpoint.Explain, ref, params, endpoint.None{})
}

// RebalanceStatus lists the tasks that are moving to other nodes.
func (c *Client) RebalanceStatus(ctx context.Context) (api.Rebalance, error) {
	return Call(ctx, c, endpoint.RebalanceStatus, "", endpoint.None{}, endpoint.None{})
}

// Rebalance moves tasks to the nodes that the scheduler would choose for them now.
func (c *Client) Rebalance(ctx context.Context, params endpoint.RebalanceParams) (api.Rebalance, error) {
	return Call(ctx, c, endpoint.Rebalance, "", params, endpoint.None{})
}

// AccessLog streams the HTTP access log of a service.
func (c *Client) AccessLog(ctx context.Context, id string, params endpoint.AccessLogParams) (*http.Response, error) {
	return Open(ctx, c, endpoint.AccessLog, id, params, nil)
}

// ServiceHistory lists the revisions of a service.
func (c *Client) ServiceHistory(ctx context.Context, id string) ([]api.RevisionSummary, error) {
	return Call(ctx, c, endpoint.ServiceHistory, id, endpoint.None{}, endpoint.None{})
}

// JobRuns lists the recent runs of a scheduled job, newest first.
func (c *Client) JobRuns(ctx context.Context, id string) ([]api.RunSummary, error) {
	return Call(ctx, c, endpoint.JobRuns, id, endpoint.None{}, endpoint.None{})
}

// RunJob starts a run of a job.
func (c *Client) RunJob(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.RunJob, id, endpoint.None{}, endpoint.None{})
	return err
}

// PullForService pulls an image on the node that has a service's data.
func (c *Client) PullForService(ctx context.Context, id string, request endpoint.PullRequest) (endpoint.PullResult, error) {
	return Call(ctx, c, endpoint.PullForService, id, endpoint.None{}, request)
}

// CheckRunCommand checks that a service exists and that the leader can run one-off commands.
func (c *Client) CheckRunCommand(ctx context.Context, id string) error {
	_, err := Call(ctx, c, endpoint.CheckRunCommand, id, endpoint.None{}, endpoint.None{})
	return err
}

// RunCommand runs a one-off command with the settings of a service; both bodies are streams of frames.
func (c *Client) RunCommand(ctx context.Context, id string, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.RunCommand, id, endpoint.None{}, body)
}

// RollBackService rolls a service back to a revision.
func (c *Client) RollBackService(ctx context.Context, id string, params endpoint.ServiceRollbackParams) (swarm.ServiceUpdateResponse, error) {
	return Call(ctx, c, endpoint.RollBackService, id, params, endpoint.None{})
}

// PromoteCanary applies the changes of a canary to its service.
func (c *Client) PromoteCanary(ctx context.Context, id string, params endpoint.PromoteParams) (swarm.ServiceUpdateResponse, error) {
	return Call(ctx, c, endpoint.PromoteCanary, id, params, endpoint.None{})
}

// TaskOutput streams the output of a task from its node.
func (c *Client) TaskOutput(ctx context.Context, id string, params endpoint.TaskOutputParams) (*http.Response, error) {
	return Open(ctx, c, endpoint.TaskOutput, id, params, nil)
}

// Exec runs a command in a running task; both bodies are streams of frames.
func (c *Client) Exec(ctx context.Context, id string, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.Exec, id, endpoint.None{}, body)
}

// PlanBuild reports whether an image must be built, and for which platforms.
func (c *Client) PlanBuild(ctx context.Context, request api.BuildQuestion) (api.BuildPlan, error) {
	return Call(ctx, c, endpoint.PlanBuild, "", endpoint.None{}, request)
}

// Build builds an image on a node; both bodies are streams of frames.
func (c *Client) Build(ctx context.Context, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.Build, "", endpoint.None{}, body)
}

// StackIndex returns a hash that changes whenever a plan of the stack may change.
func (c *Client) StackIndex(ctx context.Context, name string) (endpoint.Index, error) {
	return Call(ctx, c, endpoint.StackIndex, name, endpoint.None{}, endpoint.None{})
}

// Releases lists the releases of a stack.
func (c *Client) Releases(ctx context.Context, name string) ([]api.Release, error) {
	return Call(ctx, c, endpoint.Releases, name, endpoint.None{}, endpoint.None{})
}

// RemoveStack begins or continues the removal of a stack, or of some of its services, in the reverse order of depends_on.
func (c *Client) RemoveStack(ctx context.Context, name string, request endpoint.Removal) (endpoint.RemovalProgress, error) {
	return Call(ctx, c, endpoint.RemoveStack, name, endpoint.None{}, request)
}

// ProtectedStacks lists the names of the protected stacks.
func (c *Client) ProtectedStacks(ctx context.Context) ([]string, error) {
	return Call(ctx, c, endpoint.ProtectedStacks, "", endpoint.None{}, endpoint.None{})
}

// ProtectStack protects a stack from deployments by mistake, and lets only administrators remove its services or replace its data.
func (c *Client) ProtectStack(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.ProtectStack, name, endpoint.None{}, endpoint.None{})
	return err
}

// UnprotectStack lifts the protection of a stack.
func (c *Client) UnprotectStack(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.UnprotectStack, name, endpoint.None{}, endpoint.None{})
	return err
}

// DownServices lists the last specs of a stack's services that "down" has removed.
func (c *Client) DownServices(ctx context.Context, name string) ([]swarm.ServiceSpec, error) {
	return Call(ctx, c, endpoint.DownServices, name, endpoint.None{}, endpoint.None{})
}

// StackOrigin returns the folder that a stack was last deployed from; all fields are empty if that is not known.
func (c *Client) StackOrigin(ctx context.Context, name string) (api.Origin, error) {
	return Call(ctx, c, endpoint.StackOrigin, name, endpoint.None{}, endpoint.None{})
}

// PlanStackRollback returns the steps that roll a stack back to a release.
func (c *Client) PlanStackRollback(ctx context.Context, name string, params endpoint.StackRollbackParams) (api.Rollback, error) {
	return Call(ctx, c, endpoint.PlanStackRollback, name, params, endpoint.None{})
}

// StackPreviews lists the preview environments.
func (c *Client) StackPreviews(ctx context.Context) ([]api.StackPreview, error) {
	return Call(ctx, c, endpoint.StackPreviews, "", endpoint.None{}, endpoint.None{})
}

// BeginStackPreview creates or renews a preview environment.
func (c *Client) BeginStackPreview(ctx context.Context, request api.StackPreviewRequest) (api.StackPreview, error) {
	return Call(ctx, c, endpoint.BeginStackPreview, "", endpoint.None{}, request)
}

// GitStacks lists the stacks that are deployed from git.
func (c *Client) GitStacks(ctx context.Context) ([]api.GitStatus, error) {
	return Call(ctx, c, endpoint.GitStacks, "", endpoint.None{}, endpoint.None{})
}

// SetGitStack deploys a stack from a git repository, now and after each new commit.
func (c *Client) SetGitStack(ctx context.Context, request api.GitSpec) (api.GitStatus, error) {
	return Call(ctx, c, endpoint.SetGitStack, "", endpoint.None{}, request)
}

// UpdateGitStack replaces the git settings of a stack, and can keep the values of its variables.
func (c *Client) UpdateGitStack(ctx context.Context, stack string, params endpoint.GitChangeParams, request api.GitChange) (api.GitStatus, error) {
	return Call(ctx, c, endpoint.UpdateGitStack, stack, params, request)
}

// PlanGitStack returns the variables of a repository's current commit, and what deploying it would do.
func (c *Client) PlanGitStack(ctx context.Context, stack string, params endpoint.GitChangeParams, request api.GitChange) (api.GitPlan, error) {
	return Call(ctx, c, endpoint.PlanGitStack, stack, params, request)
}

// GitStack returns the state of a stack that is deployed from git.
func (c *Client) GitStack(ctx context.Context, stack string) (api.GitStatus, error) {
	return Call(ctx, c, endpoint.GitStack, stack, endpoint.None{}, endpoint.None{})
}

// RemoveGitStack stops deploying a stack from git, and leaves the stack as it is.
func (c *Client) RemoveGitStack(ctx context.Context, stack string) error {
	_, err := Call(ctx, c, endpoint.RemoveGitStack, stack, endpoint.None{}, endpoint.None{})
	return err
}

// DryRunServices reports what creating or updating services would do, without changing anything.
func (c *Client) DryRunServices(ctx context.Context, request []api.PreviewRequest) ([]api.Preview, error) {
	return Call(ctx, c, endpoint.DryRunServices, "", endpoint.None{}, request)
}

// CompareImages reports whether two digests of a repository have the same images for the platforms of all nodes.
func (c *Client) CompareImages(ctx context.Context, params endpoint.CompareImagesParams) (endpoint.ImageComparison, error) {
	return Call(ctx, c, endpoint.CompareImages, "", params, endpoint.None{})
}

// RebuiltImage looks for an image on the nodes instead of in a registry.
func (c *Client) RebuiltImage(ctx context.Context, params endpoint.RebuiltImageParams) (endpoint.RebuiltImageInfo, error) {
	return Call(ctx, c, endpoint.RebuiltImage, "", params, endpoint.None{})
}

// PortForward opens one TCP connection to a port of a task; both bodies are streams of frames.
func (c *Client) PortForward(ctx context.Context, id string, params endpoint.ToolParams, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.PortForward, id, params, body)
}

// CopyFiles copies a tar archive from or to a task; both bodies are streams of frames.
func (c *Client) CopyFiles(ctx context.Context, id string, params endpoint.ToolParams, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.CopyFiles, id, params, body)
}

// SignalTask sends a signal to the main process of a task; both bodies are streams of frames.
func (c *Client) SignalTask(ctx context.Context, id string, params endpoint.ToolParams, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.SignalTask, id, params, body)
}

// TaskProcesses lists the processes of a task as the JSON of Docker's top; both bodies are streams of frames.
func (c *Client) TaskProcesses(ctx context.Context, id string, params endpoint.ToolParams, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.TaskProcesses, id, params, body)
}

// Debug runs a container in the namespaces of a task; both bodies are streams of frames.
func (c *Client) Debug(ctx context.Context, id string, params endpoint.ToolParams, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.Debug, id, params, body)
}

// ImportVolume creates a volume from a tar archive; both bodies are streams of frames.
func (c *Client) ImportVolume(ctx context.Context, name string, params endpoint.ToolParams, body io.Reader) (*http.Response, error) {
	return Open(ctx, c, endpoint.ImportVolume, name, params, body)
}

// Variables lists the variables of a stack, without their values.
func (c *Client) Variables(ctx context.Context, name string) ([]api.VariableStatus, error) {
	return Call(ctx, c, endpoint.Variables, name, endpoint.None{}, endpoint.None{})
}

// RevealVariables lists the variables of a stack with their values, and records that in the audit log.
func (c *Client) RevealVariables(ctx context.Context, name string) ([]api.VariableStatus, error) {
	return Call(ctx, c, endpoint.RevealVariables, name, endpoint.None{}, endpoint.None{})
}

// ChangeVariables sets and removes variables of a stack, and returns the services that the client must deploy.
func (c *Client) ChangeVariables(ctx context.Context, name string, request api.VariableChange) (api.VariableResult, error) {
	return Call(ctx, c, endpoint.ChangeVariables, name, endpoint.None{}, request)
}

// StackInputs lists the variables, env files and secrets that the cluster can provide to a deployment of a stack.
func (c *Client) StackInputs(ctx context.Context, name string) (api.StackInputs, error) {
	return Call(ctx, c, endpoint.StackInputs, name, endpoint.None{}, endpoint.None{})
}

// UseStackInputs returns the variables and env files that a deployment writes into specs, and records that in the audit log.
func (c *Client) UseStackInputs(ctx context.Context, name string, request api.InputRequest) (api.InputValues, error) {
	return Call(ctx, c, endpoint.UseStackInputs, name, endpoint.None{}, request)
}

// Volumes lists the volumes that have a home node, and the other named volumes that services mount.
func (c *Client) Volumes(ctx context.Context, params endpoint.VolumeParams) ([]api.VolumeStatus, error) {
	return Call(ctx, c, endpoint.Volumes, "", params, endpoint.None{})
}

// Volume returns a volume with its home node, replicas and backups.
func (c *Client) Volume(ctx context.Context, name string, params endpoint.VolumeParams) (api.VolumeStatus, error) {
	return Call(ctx, c, endpoint.Volume, name, params, endpoint.None{})
}

// MoveVolume starts to move volumes to another node, with the services that mount them.
func (c *Client) MoveVolume(ctx context.Context, request api.VolumeMove) (api.Started, error) {
	return Call(ctx, c, endpoint.MoveVolume, "", endpoint.None{}, request)
}

// FailOverVolume promotes a replica of a volume after its home node has failed.
func (c *Client) FailOverVolume(ctx context.Context, request api.VolumeMove) (api.Started, error) {
	return Call(ctx, c, endpoint.FailOverVolume, "", endpoint.None{}, request)
}

// UpdateVolume changes the settings of a volume.
func (c *Client) UpdateVolume(ctx context.Context, name string, request api.VolumeChange) error {
	_, err := Call(ctx, c, endpoint.UpdateVolume, name, endpoint.None{}, request)
	return err
}

// CancelVolumeOperation cancels the running operation of a volume.
func (c *Client) CancelVolumeOperation(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.CancelVolumeOperation, name, endpoint.None{}, endpoint.None{})
	return err
}

// BackUpVolume starts a backup of a volume; a schedule in the request applies after that backup has succeeded.
func (c *Client) BackUpVolume(ctx context.Context, name string, request api.BackupRequest) (api.Started, error) {
	return Call(ctx, c, endpoint.BackUpVolume, name, endpoint.None{}, request)
}

// VolumeBackups lists the backups of a volume; only an administrator may name a target.
func (c *Client) VolumeBackups(ctx context.Context, name string, request api.BackupRequest) ([]api.VolumeSnapshot, error) {
	return Call(ctx, c, endpoint.VolumeBackups, name, endpoint.None{}, request)
}

// RemoveVolumeBackups removes backups of a volume.
func (c *Client) RemoveVolumeBackups(ctx context.Context, name string, request api.BackupRequest) (api.BackupsRemoved, error) {
	return Call(ctx, c, endpoint.RemoveVolumeBackups, name, endpoint.None{}, request)
}

// RestoreVolume starts to restore a volume from a backup.
func (c *Client) RestoreVolume(ctx context.Context, name string, request api.BackupRequest) (api.Started, error) {
	return Call(ctx, c, endpoint.RestoreVolume, name, endpoint.None{}, request)
}

// RemoveVolume moves a volume and its replicas to the trash, and keeps its backups.
func (c *Client) RemoveVolume(ctx context.Context, name string, params endpoint.RemoveVolumeParams) error {
	_, err := Call(ctx, c, endpoint.RemoveVolume, name, params, endpoint.None{})
	return err
}

// ConfirmVolume accepts the data on the home node of a volume as its current data.
func (c *Client) ConfirmVolume(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.ConfirmVolume, name, endpoint.None{}, endpoint.None{})
	return err
}

// Trash lists deleted volume data that can still be recovered.
func (c *Client) Trash(ctx context.Context) ([]api.TrashEntry, error) {
	return Call(ctx, c, endpoint.Trash, "", endpoint.None{}, endpoint.None{})
}

// AllTrash lists the trash, and the volume data that was set aside when it was replaced.
func (c *Client) AllTrash(ctx context.Context) ([]api.TrashEntry, error) {
	return Call(ctx, c, endpoint.AllTrash, "", endpoint.None{}, endpoint.None{})
}

// UndeleteVolume starts to recover volume data from the trash.
func (c *Client) UndeleteVolume(ctx context.Context, name string, request api.Undelete) (api.Started, error) {
	return Call(ctx, c, endpoint.UndeleteVolume, name, endpoint.None{}, request)
}

// RemoveFromTrash permanently deletes volume data from the trash.
func (c *Client) RemoveFromTrash(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.RemoveFromTrash, name, endpoint.None{}, endpoint.None{})
	return err
}

// StandingWarnings lists the warnings about Compose projects whose causes still exist.
func (c *Client) StandingWarnings(ctx context.Context, params endpoint.WarningParams) ([]endpoint.StandingWarning, error) {
	return Call(ctx, c, endpoint.StandingWarnings, "", params, endpoint.None{})
}

// Webhooks lists the webhooks.
func (c *Client) Webhooks(ctx context.Context) ([]api.HookSummary, error) {
	return Call(ctx, c, endpoint.Webhooks, "", endpoint.None{}, endpoint.None{})
}

// CreateWebhook creates a webhook that updates a service or a stack, and returns its secret.
func (c *Client) CreateWebhook(ctx context.Context, request api.HookSpec) (api.HookSummary, error) {
	return Call(ctx, c, endpoint.CreateWebhook, "", endpoint.None{}, request)
}

// RotateWebhook replaces the secret of a webhook, which then has the rights of the caller.
func (c *Client) RotateWebhook(ctx context.Context, name string) (api.HookSummary, error) {
	return Call(ctx, c, endpoint.RotateWebhook, name, endpoint.None{}, endpoint.None{})
}

// RemoveWebhook removes a webhook.
func (c *Client) RemoveWebhook(ctx context.Context, name string) error {
	_, err := Call(ctx, c, endpoint.RemoveWebhook, name, endpoint.None{}, endpoint.None{})
	return err
}

// CallWebhook triggers a webhook; the status is 202 if the caller does not wait, 409 if the update failed, and 504 after a timeout.
func (c *Client) CallWebhook(ctx context.Context, id string, params endpoint.WebhookCallParams) (api.HookResult, error) {
	return Call(ctx, c, endpoint.CallWebhook, id, params, endpoint.None{})
}

// RecordWebhookCall stores a webhook call that a manager has verified, and returns its number.
func (c *Client) RecordWebhookCall(ctx context.Context, id string, params endpoint.RecordWebhookCallParams) (uint64, error) {
	return Call(ctx, c, endpoint.RecordWebhookCall, id, params, endpoint.None{})
}
