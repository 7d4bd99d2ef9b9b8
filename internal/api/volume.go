package api

import (
	"fmt"
	"slices"
	"time"
)

// Volume is a named volume of the engines that has a home: the one node whose volume of this name has the
// data. Tasks that mount it run there. Other volumes are not stored: each node has its own, as in Swarm.
type Volume struct {
	Meta
	Name string
	// Labels are those of the engine's volume, with its settings; see ReadVolumeSettings. SpecLabels are
	// those that its services gave it last: only a change of these changes Labels, which users may set, too.
	Labels     map[string]string `json:",omitempty"`
	SpecLabels map[string]string `json:",omitempty"`
	// Services are the IDs of those that mount it. The tasks of any other one wait until it is listed.
	Services []string    `json:",omitempty"`
	State    VolumeState `json:",omitempty"`
	// Problem is why the volume stays in its state, or in the phase of its operation.
	Problem string `json:",omitempty"`
	// Home is the ID of the node with the data; "" while there is none, and then the first task chooses it.
	Home string `json:",omitempty"`
	// Created is set once the engine of its home has the volume. From then on, it must not be missing.
	Created bool `json:",omitempty"`
	// Fresh is set from the end of a move, failover or restore until a task runs with the data.
	Fresh bool `json:",omitempty"`
	// Notice says where the data is from, if a failover or a restore has set it back in time.
	Notice       string       `json:",omitempty"`
	FailedOverAt time.Time    `json:",omitzero"`  // when a copy last took its place
	Bytes        uint64       `json:",omitempty"` // at the last copy or backup
	Copies       []VolumeCopy `json:",omitempty"`
	Former       []FormerHome `json:",omitempty"`
	// Operation is the one under way, and Outcome how the last one ended.
	Operation *VolumeOperation `json:",omitempty"`
	Outcome   *VolumeOutcome   `json:",omitempty"`
	Backup    *VolumeBackup    `json:",omitempty"` // nil if there has been none
}

// Kind implements Object.
func (*Volume) Kind() Kind { return KindVolume }

// Settings returns what the volume's labels ask for.
func (v *Volume) Settings() VolumeSettings {
	s, _ := ReadVolumeSettings(v.Labels) // validated when they were set
	return s
}

// CopyOn returns the copy that a node has, or is to get.
func (v *Volume) CopyOn(nodeID string) (VolumeCopy, bool) {
	i := slices.IndexFunc(v.Copies, func(c VolumeCopy) bool { return c.NodeID == nodeID })
	if i < 0 {
		return VolumeCopy{}, false
	}
	return v.Copies[i], true
}

// VolumeMissing says that the home of a volume has lost it, and what to do.
func VolumeMissing(name, node string) string {
	return fmt.Sprintf("volume %s is gone from its home %s: if it has a copy, \"shoal volume failover --force\" brings it back, and \"restore\" if it has a backup; \"shoal volume update --force --home %[2]s %[1]s\" starts anew", name, node)
}

// VolumeState says whether tasks can use a volume.
type VolumeState string

// The states of a volume.
const (
	VolumeReady    VolumeState = ""
	VolumeLocating VolumeState = "locating" // the nodes are asked which of them has its data
	VolumeShared   VolumeState = "shared"   // its driver keeps the data elsewhere: it needs no home
	VolumeRemoving VolumeState = "removing"
)

// VolumeCopy is the copy of a volume on another node than its home.
type VolumeCopy struct {
	NodeID string
	// At is when its home had the data; zero until the first transfer is complete.
	At time.Time `json:",omitzero"`
	// TriedAt is when the last transfer ended, and Problem why it failed.
	TriedAt time.Time `json:",omitzero"`
	Problem string    `json:",omitempty"`
	// Failures counts those in a row that had another cause than a node that could not be reached.
	Failures int `json:",omitempty"`
	// Unwanted is set if the copy is to be deleted.
	Unwanted bool `json:",omitempty"`
}

// FormerHome is a node that had the data of a volume, which is not used any more.
type FormerHome struct {
	NodeID string
	Until  time.Time
	// Moved is set if the node has nothing that the new home lacks. Otherwise its data is never
	// deleted, but set aside.
	Moved bool `json:",omitempty"`
	// Aside is the engine's volume that has the data now; "" until the node has set it aside.
	Aside string `json:",omitempty"`
}

// AsideName returns the name of the engine's volume that gets the data which a node had until a time.
func AsideName(volume string, until time.Time) string {
	return volume + ".until-" + until.UTC().Format("20060102-150405")
}

// VolumeOperation is something that takes a while, and survives a change of leaders. Volumes that move
// together have the same.
type VolumeOperation struct {
	ID    string
	Kind  OperationKind
	Phase OperationPhase
	Since time.Time // when the phase began
	// From and To are the IDs of the home before and after it.
	From  string `json:",omitempty"`
	To    string `json:",omitempty"`
	Limit uint64 `json:",omitempty"` // bytes per second; 0 is no limit
	// Notice is that of the volume afterwards, and Sent counts the bytes of the earlier phases.
	Notice string `json:",omitempty"`
	Sent   uint64 `json:",omitempty"`
	// Backup is where a backup goes, or a restore comes from. Source and Snapshot choose what to restore:
	// the name that the volume had, and one of its backups; "" for the last.
	Backup   *BackupPlan `json:",omitempty"`
	Source   string      `json:",omitempty"`
	Snapshot string      `json:",omitempty"`
	TakeOver bool        `json:",omitempty"` // the target may be another cluster's
	// Scheduled is set for a backup that the volume's plan asks for.
	Scheduled bool `json:",omitempty"`
}

// OperationKind is what an operation does.
type OperationKind string

// The kinds of operations.
const (
	OperationMove     OperationKind = "move"
	OperationFailover OperationKind = "failover"
	OperationBackup   OperationKind = "backup"
	OperationRestore  OperationKind = "restore"
)

// OperationPhase is how far an operation is.
type OperationPhase string

// The phases of a move. A restore has no need to prepare, a failover only arrives, and a backup only copies.
const (
	PhaseCopying   OperationPhase = "copying"   // tasks go on
	PhasePreparing OperationPhase = "preparing" // their replacements get ready on the next home
	PhaseStopping  OperationPhase = "stopping"  // they stop, and the rest is copied
	PhaseArriving  OperationPhase = "arriving"  // the home has changed, and its copy becomes the volume
)

// VolumeOutcome is how an operation ended.
type VolumeOutcome struct {
	ID     string
	Kind   OperationKind
	At     time.Time
	Failed bool `json:",omitempty"`
	Text   string
}
