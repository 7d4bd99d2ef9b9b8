package api

import "time"

// VolumeStatus is the status of a volume as it is reported to clients. Nodes and services are identified by name.
type VolumeStatus struct {
	Name     string
	Stack    string            `json:",omitempty"`
	Labels   map[string]string `json:",omitempty"`
	Services []string
	// LastMounts says where services mount the volume, or have last mounted it.
	LastMounts []LastMount `json:",omitempty"`
	// PerNode is set if the volume has no home node (primary), so each node has its own separate volume with
	// this name.
	PerNode bool   `json:",omitempty"`
	Node    string `json:",omitempty"` // the name of the volume's home node (primary)
	NodeID  string `json:",omitempty"`
	// State is one word, such as "ready" or "moving". Problem describes what is wrong with the volume, if anything.
	State   string
	Problem string `json:",omitempty"`
	// ProblemReason is the reason for Problem, if it has one.
	ProblemReason *Reason `json:",omitempty"`
	// where the data came from, if a failover or restore reverted the volume to older data
	Notice       string    `json:",omitempty"`
	Bytes        *uint64   `json:",omitempty"` // the volume's size; nil if unknown
	FailedOverAt time.Time `json:",omitzero"`
	// Prunable is set if "docker volume prune" on the volume's home node would remove the volume while no
	// container uses it.
	Prunable bool `json:",omitempty"`
	// WantedCopies is the desired number of nodes that have the volume's data, including the home node (primary).
	WantedCopies int
	CopyEvery    time.Duration    `json:",omitempty"`
	Copies       []CopyStatus     `json:",omitempty"`
	Former       []FormerStatus   `json:",omitempty"`
	Operation    *OperationStatus `json:",omitempty"`
	Outcome      *VolumeOutcome   `json:",omitempty"`
	OutcomeNotes []Note           `json:",omitempty"` // Use AllOutcomeNotes to read this field.
	Backup       *BackupStatus    `json:",omitempty"`
	Backups      []BackupStatus   `json:",omitempty"` // Backups has all targets, starting with Backup.
	// FullBackupAt is the time of the volume's newest snapshot in a full backup.
	FullBackupAt time.Time `json:",omitzero"`
	// Starting is set from the end of a move, failover or restore until a task runs with the data.
	Starting  bool      `json:",omitempty"`
	CreatedAt time.Time `json:",omitzero"`
	// Warnings describes data that users may expect to be in the volume, but that is not in the volume's
	// replicas and backups.
	Warnings []string `json:",omitempty"`
	// Type is empty for a named volume. HostPath is set if the type is DataHostPath.
	Type     DataType `json:",omitempty"`
	HostPath string   `json:",omitempty"`
	// Unwritten is true for a host path that its services can leave, because another node has the same content.
	Unwritten bool `json:",omitempty"`
	// Logs is true for a host path that holds only logs, and so keeps no service on its node.
	Logs bool `json:",omitempty"`
	// HA is true if the volume, or a volume that is replicated together with it, has HALabel.
	HA bool `json:",omitempty"`
	// MovesOnDrain is true if a drain of the home node would now move the volume to another node automatically.
	MovesOnDrain bool `json:",omitempty"`
	// Failover is set if the home node is down, and the volume can continue on another node, but only at a user's command.
	Failover *FailoverOffer `json:",omitempty"`
}

// FailoverOffer describes a failover that waits for a user's decision.
type FailoverOffer struct {
	Node string // the name of the node whose data would be used
	// Loss says which writes the failover would lose.
	Loss string
	// Command starts the failover of the volume, and of all volumes that are used together with it.
	Command string
}

// Values of VolumeStatus.State that need a user's attention.
const (
	VolumeStateMissing  = "missing"  // the volume's home node (primary) has lost the data
	VolumeStateConflict = "conflict" // a user must choose which node's data to keep
	VolumeStateHung     = "hung"     // the volume's file system does not respond on its home node
	VolumeStateAwaited  = "awaited"  // the data has yet to be restored from a backup
)

// CopyStatus is the status of a volume replica as it is reported to clients.
type CopyStatus struct {
	Node string
	// when the home node (primary) had the data that this volume replica holds; zero until the replica is complete
	At      time.Time `json:",omitzero"`
	Down    bool      `json:",omitempty"`
	Warning string    `json:",omitempty"` // what the last completed transfer to the volume replica skipped
	Problem string    `json:",omitempty"`
	// Lag is the span of writes that a failover to this volume replica may lose. Slow explains a large lag, if the reason
	// is known. Both are set only for a complete replica of a highly available volume.
	Lag  time.Duration `json:",omitempty"`
	Slow string        `json:",omitempty"`
}

// FormerStatus describes old volume data that a node has kept but that the cluster no longer uses.
type FormerStatus struct {
	Node   string
	Volume string // the name of the volume that holds the data in the node's container engine
	// when the cluster stopped using this data; a node that was cut off from the cluster may have written to it later
	Until time.Time
}

// OperationStatus is the status of a volume operation as it is reported to clients.
type OperationStatus struct {
	ID    string
	Kind  OperationKind
	Phase OperationPhase
	Node  string `json:",omitempty"` // the node that will become the volume's home node (primary)
	Bytes uint64 `json:",omitempty"` // the number of bytes transferred in the current phase
}

// VolumeMove is a request to move volumes to another home node (primary).
type VolumeMove struct {
	Names []string
	Node  string `json:",omitempty"` // the destination node; "" to choose the best node automatically
	All   bool   `json:",omitempty"` // if true, also move all volumes that must move together with the named volumes
	Limit uint64 `json:",omitempty"`
	// Force allows a failover even though the volume's home node (primary) has not failed. It also allows a
	// move that loses the data in an anonymous volume created for the image (ImageVolume), or that leaves a host path behind.
	Force bool `json:",omitempty"`
	// DryRun checks a failover and returns what it would replace, but changes nothing. A move refuses it.
	DryRun bool `json:",omitempty"`
}

// VolumeChange changes the settings of a volume.
type VolumeChange struct {
	AddLabels    map[string]string `json:",omitempty"`
	RemoveLabels []string          `json:",omitempty"`
	// Home names a node whose data becomes the volume's data, which makes that node the home node (primary).
	// With Force, this is allowed even if the node has no data for the volume.
	Home  string `json:",omitempty"`
	Force bool   `json:",omitempty"`
	// NoSchedule stops scheduled backups. If ScheduleTarget is set, only the schedule for the backup target
	// with that URL is removed. Otherwise all schedules are removed.
	NoSchedule     bool   `json:",omitempty"`
	ScheduleTarget string `json:",omitempty"`
	// Trust allows services with any privileges to use what the tasks of limited roles have written to project files.
	Trust bool `json:",omitempty"`
	// DryRun checks a change with a Home, but changes nothing.
	DryRun bool `json:",omitempty"`
}

// Started is the response to a request that starts a volume operation.
type Started struct {
	ID       string
	Volumes  []string
	Node     string   `json:",omitempty"`
	Warnings []string `json:",omitempty"`
	// Replacements has each volume to which a restore, an undelete or a failover gives other data.
	Replacements []VolumeReplacement `json:",omitempty"`
}

// VolumeReplacement says which data a volume gets, and where the data is that it has now.
type VolumeReplacement struct {
	Volume string
	// With describes the new data, such as "backup 3-1f2e".
	With string
	// OldNode is the name of the node that sets the present data aside. It is empty if the volume has no data.
	OldNode string `json:",omitempty"`
}
