package api

import "time"

// VolumeStatus is what clients see of a volume. Nodes and services have their names.
type VolumeStatus struct {
	Name     string
	Stack    string            `json:",omitempty"`
	Labels   map[string]string `json:",omitempty"`
	Services []string
	// PerNode is set if the volume has no home, and each node has its own.
	PerNode bool   `json:",omitempty"`
	Node    string `json:",omitempty"` // its home
	NodeID  string `json:",omitempty"`
	// State is one word, such as "ready" or "moving", and Problem what is wrong.
	State        string
	Problem      string    `json:",omitempty"`
	Notice       string    `json:",omitempty"` // see Volume
	Bytes        *uint64   `json:",omitempty"` // nil if unknown
	FailedOverAt time.Time `json:",omitzero"`
	// Prunable is set if "docker volume prune" on its home removes it while no container has it.
	Prunable bool `json:",omitempty"`
	// WantedCopies counts its home, too.
	WantedCopies int
	CopyEvery    time.Duration    `json:",omitempty"`
	Copies       []CopyStatus     `json:",omitempty"`
	Former       []FormerStatus   `json:",omitempty"`
	Operation    *OperationStatus `json:",omitempty"`
	Outcome      *VolumeOutcome   `json:",omitempty"`
	Backup       *BackupStatus    `json:",omitempty"`
	Backups      []BackupStatus   `json:",omitempty"` // see AllBackups
	// Starting is set from the end of a move, failover or restore until a task runs with the data.
	Starting  bool      `json:",omitempty"`
	CreatedAt time.Time `json:",omitzero"`
	// Warnings name data that users may expect in the volume, and that its replicas and backups do not have.
	Warnings []string `json:",omitempty"`
}

// Values of VolumeStatus.State that need a user's attention.
const (
	VolumeStateMissing  = "missing"  // the home has lost the data
	VolumeStateConflict = "conflict" // a user has to choose the data
)

// CopyStatus is what clients see of a copy.
type CopyStatus struct {
	Node    string
	At      time.Time `json:",omitzero"` // when its home had this data; zero until it is complete
	Down    bool      `json:",omitempty"`
	Shrunk  bool      `json:",omitempty"` // see VolumeCopy
	Warning string    `json:",omitempty"` // see VolumeCopy
	Problem string    `json:",omitempty"`
}

// FormerStatus is data that a node has kept, and that the cluster does not use.
type FormerStatus struct {
	Node   string
	Volume string    // its name in the node's engine
	Until  time.Time // of the cluster's use; a node that was cut off may have written more
}

// OperationStatus is what clients see of an operation.
type OperationStatus struct {
	ID    string
	Kind  OperationKind
	Phase OperationPhase
	Node  string `json:",omitempty"` // the next home
	Bytes uint64 `json:",omitempty"` // that this phase has transferred
}

// VolumeMove asks for volumes to get another home.
type VolumeMove struct {
	Names []string
	Node  string `json:",omitempty"` // "" for the best one
	All   bool   `json:",omitempty"` // whatever has to move with them does
	Limit uint64 `json:",omitempty"`
	// Force lets a failover go on although the home is not lost, and a move although it loses the data of
	// an ImageVolume.
	Force bool `json:",omitempty"`
}

// VolumeChange changes the settings of a volume.
type VolumeChange struct {
	AddLabels    map[string]string `json:",omitempty"`
	RemoveLabels []string          `json:",omitempty"`
	// Home makes what a node has the volume's data; with Force, also if it has none.
	Home  string `json:",omitempty"`
	Force bool   `json:",omitempty"`
	// NoSchedule ends the backups by a schedule: that of the target with the URL ScheduleTarget, or else all.
	NoSchedule     bool   `json:",omitempty"`
	ScheduleTarget string `json:",omitempty"`
}

// Started is the answer to a request that starts an operation.
type Started struct {
	ID       string
	Volumes  []string
	Node     string   `json:",omitempty"`
	Warnings []string `json:",omitempty"`
}
