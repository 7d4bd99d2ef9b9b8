package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for metrics, diagnosis and alerts.
var (
	Metrics = declare[None, None, Stream](Spec{
		Name:          "Metrics",
		Summary:       "returns the metrics of this node in the Prometheus text format",
		Method:        http.MethodGet,
		Path:          "/metrics",
		Rights:        MayAll(access.Read, access.Services),
		RunsOn:        AnyNode,
		ResponseMedia: "text/plain",
	})
	ScrapeTargets = declare[None, None, Stream](Spec{
		Name:          "ScrapeTargets",
		Summary:       "returns targets for the HTTP service discovery of Prometheus",
		Method:        http.MethodGet,
		Path:          "/shoal/targets",
		Rights:        MayAll(access.Read, access.Services),
		RunsOn:        AnyNode,
		ResponseMedia: "application/json",
	})
	Usage = declare[ServiceFilter, None, api.ClusterUsage](Spec{
		Name:        "Usage",
		Summary:     "returns the current resource usage of nodes and tasks",
		Method:      http.MethodGet,
		Path:        "/shoal/usage",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	UsageHistory = declare[HistoryParams, None, api.UsageHistory](Spec{
		Name:        "UsageHistory",
		Summary:     "returns the resource usage of services over the last hour or day",
		Method:      http.MethodGet,
		Path:        "/shoal/usage/history",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	Overview = declare[ServiceFilter, None, api.Overview](Spec{
		Name:        "Overview",
		Summary:     "returns the health of services and nodes",
		Method:      http.MethodGet,
		Path:        "/shoal/overview",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	DiskUsage = declare[DiskParams, None, api.ClusterDisk](Spec{
		Name:        "DiskUsage",
		Summary:     "returns the disk usage of nodes",
		Method:      http.MethodGet,
		Path:        "/shoal/disk",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	Diagnose = declare[None, None, []Finding](Spec{
		Name:    "Diagnose",
		Summary: "checks this node and its connections to other nodes",
		Method:  http.MethodGet,
		Path:    "/shoal/doctor",
		Rights:  MayAll(access.Read, access.Nodes),
		RunsOn:  AnyNode,
	})
	Alerts = declare[None, None, api.AlertList](Spec{
		Name:        "Alerts",
		Summary:     "lists the firing and the past alerts",
		Method:      http.MethodGet,
		Path:        "/shoal/alerts",
		Rights:      MayAll(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	AlertReceivers = declare[None, None, []api.ReceiverSummary](Spec{
		Name:        "AlertReceivers",
		Summary:     "lists the receivers of alerts",
		Method:      http.MethodGet,
		Path:        "/shoal/receivers",
		Rights:      MayAll(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	AddAlertReceiver = declare[None, api.ReceiverRequest, api.ReceiverSummary](Spec{
		Name:    "AddAlertReceiver",
		Summary: "adds a receiver of alerts, if it accepts a test message",
		Method:  http.MethodPost,
		Path:    "/shoal/receivers",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	TestAlertReceiver = declare[None, None, None](Spec{
		Name:    "TestAlertReceiver",
		Summary: "sends a test message to a receiver of alerts",
		Method:  http.MethodPost,
		Path:    "/shoal/receivers/{name}/test",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RotateAlertReceiver = declare[None, api.ReceiverRotation, None](Spec{
		Name:    "RotateAlertReceiver",
		Summary: "replaces the URL or the secret of a receiver of alerts, if it then accepts a test message",
		Method:  http.MethodPost,
		Path:    "/shoal/receivers/{name}/rotate",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
	RemoveAlertReceiver = declare[None, None, None](Spec{
		Name:    "RemoveAlertReceiver",
		Summary: "removes a receiver of alerts",
		Method:  http.MethodDelete,
		Path:    "/shoal/receivers/{name}",
		Rights:  Rights{Rule: Admin},
		RunsOn:  Leader,
	})
)

// ServiceFilter limits a response to one service.
type ServiceFilter struct {
	// Service is the name or ID of the service; empty means all services.
	Service string `query:"service"`
}

// HistoryParams are the parameters of UsageHistory.
type HistoryParams struct {
	// Service is the name or ID of the service; empty means all services.
	Service string `query:"service"`
	// Day selects the last 24 hours instead of the last hour.
	Day bool `query:"day"`
}

// DiskParams are the parameters of DiskUsage.
type DiskParams struct {
	// Nodes has names or IDs of nodes; empty means all nodes.
	Nodes []string `query:"node"`
}

// Finding is the result of one check.
type Finding struct {
	Check   string
	Level   Level
	Subject string // the peer, port, file or other object that was checked
	Text    string
	Todo    string `json:",omitempty"` // advice on how to fix the problem; empty if the check passed
	// Reason is set for the findings that have a code.
	Reason *api.Reason `json:",omitempty"`
}

// Level is the severity of a finding.
type Level string

// The levels of findings.
const (
	LevelOK   Level = "ok"
	LevelWarn Level = "warn"
	LevelFail Level = "fail"
)
