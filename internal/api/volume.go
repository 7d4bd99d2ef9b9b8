package api

import (
	"slices"
	"strings"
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
	// Data identifies the generation of data that the home should have. Identified is set once the home has
	// stored that identity.
	Data       DataIdentity `json:",omitzero"`
	Identified bool         `json:",omitempty"`
	// Lost says why the home no longer has the data; "" if it has.
	Lost string `json:",omitempty"`
	// RepairedAt is when Lost was last cleared. Tasks that failed before then do not wait for their backoff.
	RepairedAt time.Time `json:",omitzero"`
	// Prunable is what the home has last reported; see VolumeFacts.
	Prunable bool `json:",omitempty"`
	// Unverified is set while this record may be out of date, such as after a restore of the cluster. No task
	// starts and no data is deleted until the nodes have reported what they have.
	Unverified bool `json:",omitempty"`
	// Conflict lists the sets of data that a user has to choose from. Tasks do not run until then.
	Conflict []FoundData `json:",omitempty"`
	// Purge is set if a user has asked for the removal, so the data does not go to the trash.
	Purge bool `json:",omitempty"`
	// Fresh is set from the end of a move, failover or restore until a task runs with the data.
	Fresh bool `json:",omitempty"`
	// Notice says where the data is from, if a failover or a restore has set it back in time.
	Notice       string       `json:",omitempty"`
	FailedOverAt time.Time    `json:",omitzero"`  // when a copy last took its place
	Bytes        uint64       `json:",omitempty"` // at the last copy or backup
	Copies       []VolumeCopy `json:",omitempty"`
	Former       []FormerHome `json:",omitempty"`
	// HostPath is set in VolumeShared if the engine's volume is not shared, but local; see VolumeHostPath.
	HostPath string `json:",omitempty"`
	// Operation is the one under way, and Outcome how the last one ended.
	Operation *VolumeOperation `json:",omitempty"`
	Outcome   *VolumeOutcome   `json:",omitempty"`
	Backup    *VolumeBackup    `json:",omitempty"` // of the default target; nil if there has been none
	// OtherBackups are the records of further targets.
	OtherBackups []VolumeBackup `json:",omitempty"`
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

// Some values of Volume.Lost.
const (
	VolumeRemoved    = "it was removed from the engine"
	VolumeRecreated  = "it was removed from the engine, and an empty volume of the same name was created"
	VolumeUnmounted  = "the disk that was mounted on its directory is not mounted"
	VolumeHidden     = "the disk that was missing is mounted again, and hides newer data (a running task may have written to that disk since)"
	VolumeEmptied    = "its directory was emptied (if that is normal for this volume, give it the label " + ShrinkLabel + "=true)"
	VolumeRolledBack = "the node has an older generation of the data, as after a rollback of its disk to a snapshot"
)

// VolumeGoneMarker is part of every message from VolumeMissing, also in release fffd74c.
const VolumeGoneMarker = " is gone from its home "

// VolumeMissing says that the home of a volume has lost its data, and why.
func VolumeMissing(name, node, why string) string {
	return "volume " + name + VolumeGoneMarker + node + ": " + why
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
	// Warning says what the last complete transfer has left out.
	Warning string `json:",omitempty"`
	// Shrunk is set if the node has refused the last transfer because the volume is now empty or far smaller.
	Shrunk bool `json:",omitempty"`
	// Frozen is set from the first refusal of a shrunk volume, this one or one that is replicated with it, until a
	// transfer succeeds. Such a replica may be weeks old, whatever the last transfer has failed with.
	Frozen bool `json:",omitempty"`
	// OnDisk is set if a disk is mounted on the volume's directory on that node. The replica cannot be promoted then.
	OnDisk bool `json:",omitempty"`
	// Unwanted is set if the copy is to be deleted.
	Unwanted bool `json:",omitempty"`
}

// AwaitsConfirmation reports whether the replica refuses transfers because this volume has shrunk, or another
// one that is replicated with it.
func (c VolumeCopy) AwaitsConfirmation() bool { return strings.Contains(c.Problem, ShrunkMarker) }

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
	return volume + asideInfix + until.UTC().Format(asideTimeFormat)
}

const asideInfix, asideTimeFormat = ".until-", "20060102-150405"

// ParseAsideName is the inverse of AsideName; ok is false for any other name.
func ParseAsideName(name string) (volume string, until time.Time, ok bool) {
	i := strings.LastIndex(name, asideInfix)
	if i < 0 {
		return "", time.Time{}, false
	}
	until, err := time.Parse(asideTimeFormat, name[i+len(asideInfix):])
	return name[:i], until, err == nil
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
	// Data is the identity that the volume has once its data has arrived.
	Data DataIdentity `json:",omitzero"`
	// Undelete names the engine's volume that a restore takes its data from, instead of a backup.
	Undelete string `json:",omitempty"`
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
	// ConfirmPrune is set for a backup with which a person accepts that the volume has less data, or other data.
	ConfirmPrune bool `json:",omitempty"`
	// Partial is set for a restore that may leave out damaged files.
	Partial bool `json:",omitempty"`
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
