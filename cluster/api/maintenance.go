package api

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// MaintenanceWindowLabel is the cluster label that says when nodes may reboot unattended.
const MaintenanceWindowLabel = SettingPrefix + "maintenance-window"

// MaintenanceKind is what a maintenance run does to each node.
type MaintenanceKind string

// The kinds of maintenance runs.
const (
	MaintenanceUpgrade MaintenanceKind = "upgrade"
	MaintenanceReboot  MaintenanceKind = "reboot"
)

// MaintenanceState is the state of a whole maintenance run.
type MaintenanceState string

// The states of a maintenance run. All but the first are final.
const (
	MaintenanceRunning   MaintenanceState = "running"
	MaintenanceCompleted MaintenanceState = "completed"
	MaintenanceFailed    MaintenanceState = "failed"
	MaintenanceCanceled  MaintenanceState = "canceled"
)

// StepPhase is how far a maintenance run has come on one node.
type StepPhase string

// The phases of a node, in their order.
const (
	StepPending    StepPhase = "pending"
	StepWaiting    StepPhase = "waiting"    // the node is next, and waits until it is safe to begin
	StepMoving     StepPhase = "moving"     // reboots only: the node is paused, and its tasks move away
	StepDraining   StepPhase = "draining"   // reboots only: the tasks that cannot move stop
	StepRebooting  StepPhase = "rebooting"  // reboots only
	StepInstalling StepPhase = "installing" // upgrades only
	StepRecovering StepPhase = "recovering" // the node is back, and services must become healthy
	StepDone       StepPhase = "done"
	StepFailed     StepPhase = "failed"
	StepSkipped    StepPhase = "skipped"
)

// Maintenance is a run that upgrades or reboots nodes one after the other. The cluster stores the latest run.
type Maintenance struct {
	ID    string
	Kind  MaintenanceKind
	State MaintenanceState
	// Message says why the run has failed.
	Message string `json:",omitempty"`
	// Version is the release that an upgrade installs.
	Version string `json:",omitempty"`
	// ClusterVersion is the highest cluster version during an upgrade: the version before the upgrade, or that of the
	// installed release if it is lower.
	ClusterVersion ClusterVersion `json:",omitzero"`
	// Unattended is set if the maintenance window started the run.
	Unattended bool `json:",omitempty"`
	// Canceled is set if a user has asked to stop the run, or has dismissed its failure.
	Canceled bool `json:",omitempty"`
	// AllowManagerOutage permits restarts in a cluster that has too few managers to keep a quorum.
	AllowManagerOutage bool `json:",omitempty"`
	// Parallelism is the number of workers in a batch.
	Parallelism int
	// Timeout limits each phase of each node.
	Timeout   time.Duration
	StartedAt time.Time
	EndedAt   time.Time `json:",omitzero"`
	Steps     []MaintenanceStep
	// Baseline is the number of healthy tasks before the current batch began, by service ID.
	Baseline map[string]int `json:",omitempty"`
}

// MaintenanceStep is one node's part of a maintenance run.
type MaintenanceStep struct {
	NodeID string
	Node   string // the node's name
	Phase  StepPhase
	// Message says what the phase waits for, or why the node has failed or was skipped.
	Message string `json:",omitempty"`
	// Since is when the phase began, or last made progress.
	Since time.Time `json:",omitzero"`
	// SHA256 is the checksum of the file that an upgrade installs.
	SHA256 string `json:",omitempty"`
	// Boot is the HostStatus.Boot before the reboot.
	Boot string `json:",omitempty"`
	// Availability is the availability that the node gets back after the reboot.
	Availability swarm.NodeAvailability `json:",omitempty"`
	// Moving has the IDs of the tasks that still have to move away.
	Moving []string `json:",omitempty"`
	// Held lists the slots whose tasks must return to this node, because their data is there.
	Held []ServiceSlot `json:",omitempty"`
	// Index is the Raft index that a manager must have applied to count as recovered.
	Index uint64 `json:",omitempty"`
	// HealthySince is when the node and the services were found recovered.
	HealthySince time.Time `json:",omitzero"`
}

// ServiceSlot identifies a replica of a service.
type ServiceSlot struct {
	ServiceID string
	Slot      int
}

// IsActive reports whether the run is working on this node.
func (s MaintenanceStep) IsActive() bool {
	return s.Phase != StepPending && s.Phase != StepDone && s.Phase != StepFailed && s.Phase != StepSkipped
}

// IsRunning reports whether there is a run that has not ended.
func (m *Maintenance) IsRunning() bool { return m != nil && m.State == MaintenanceRunning }

// NeedsAttention reports whether there is a failed run that no user has dismissed.
func (m *Maintenance) NeedsAttention() bool {
	return m != nil && m.State == MaintenanceFailed && !m.Canceled
}

// isOpenUpgrade reports whether an upgrade can still take a node back to its old binary. After a timeout, the node may do
// so even after the run, so a failure counts until it is dismissed.
func (m *Maintenance) isOpenUpgrade() bool {
	return (m.IsRunning() || m.NeedsAttention()) && m.Kind == MaintenanceUpgrade
}

// VersionLimit returns the highest cluster version that the run permits.
func (m *Maintenance) VersionLimit() ClusterVersion {
	if m.isOpenUpgrade() {
		return max(m.ClusterVersion, OldestVersion)
	}
	return CurrentVersion
}

// MayReplaceBinary reports whether the run may still install a binary on a node, or take the node back to its old one.
func (m *Maintenance) MayReplaceBinary(nodeID string) bool {
	return m.isOpenUpgrade() && slices.ContainsFunc(m.Steps, func(s MaintenanceStep) bool {
		return s.NodeID == nodeID && s.Phase != StepDone && s.Phase != StepSkipped
	})
}

// MaintenanceStatus is the progress of the latest run, the maintenance window and the cluster version.
type MaintenanceStatus struct {
	// Run is nil if there has never been a run.
	Run    *Maintenance `json:",omitempty"`
	Window string       `json:",omitempty"`
	// ClusterVersion is the highest version that all nodes support.
	ClusterVersion ClusterVersion `json:",omitzero"`
	// DataVersion is the lowest version whose managers can read the cluster's data.
	DataVersion ClusterVersion `json:",omitzero"`
}

// MaintenanceOptions are the settings that upgrades and reboots have in common.
type MaintenanceOptions struct {
	// Skip has the names or IDs of nodes to leave out.
	Skip []string `json:",omitempty"`
	// Timeout limits each phase of each node. 0 selects the default.
	Timeout time.Duration `json:",omitempty"`
	// DryRun only returns the plan.
	DryRun bool `json:",omitempty"`
}

// RebootRequest asks to reboot nodes.
type RebootRequest struct {
	MaintenanceOptions
	// Nodes has names or IDs. It must be empty if All is set.
	Nodes []string `json:",omitempty"`
	All   bool     `json:",omitempty"`
	// IfRequired leaves out the nodes that are not known to require a reboot.
	IfRequired bool `json:",omitempty"`
	// AllowManagerOutage permits the reboot of a manager in a cluster with one or two managers.
	AllowManagerOutage bool `json:",omitempty"`
}

// UpgradeRequest asks to install a release on all nodes. The client verifies the release's signature.
type UpgradeRequest struct {
	MaintenanceOptions
	Version string
	// DataFormat is the highest format of a data directory that the release reads.
	DataFormat int
	// Checksums has the SHA-256 checksum of each archive and package, by file name.
	Checksums map[string]string
	// Parallelism is the number of workers in a batch. 0 selects the default.
	Parallelism    int  `json:",omitempty"`
	AllowDowngrade bool `json:",omitempty"`
}

// MaintenancePlan says what a run is going to do.
type MaintenancePlan struct {
	// RunID is empty after a dry run, and if there is nothing to do.
	RunID string `json:",omitempty"`
	// Nodes lists the nodes in their order.
	Nodes    []PlannedNode
	Skipped  []SkippedNode `json:",omitempty"`
	Warnings []string      `json:",omitempty"`
}

// PlannedNode is a node that a run is going to upgrade or reboot.
type PlannedNode struct {
	NodeID  string
	Node    string
	Role    swarm.NodeRole
	Version string // the version that the node runs now
	// File is the file of the release that the node needs. Staged is set if the node already has it.
	File          string         `json:",omitempty"`
	Staged        bool           `json:",omitempty"`
	Interruptions []Interruption `json:",omitempty"`
}

// SkippedNode is a node that a run leaves out.
type SkippedNode struct {
	Node   string
	Reason string
}

// Interruption names a service with tasks that cannot move away from a node that reboots.
type Interruption struct {
	Service string
	Reason  string
	// Remaining is the number of the service's tasks that keep running. With 0, the service is unavailable.
	Remaining int
}
