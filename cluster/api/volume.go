package api

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Volume is a named Docker volume that has a home node (primary): the one node on which the volume of this
// name holds the data. Tasks that mount the volume run on that node. Other volumes are not tracked in the
// store, and each node has its own independent volume, as in Swarm.
type Volume struct {
	Meta
	Name string
	Type DataType `json:",omitempty"`
	// Labels are the Docker volume's labels, which include its settings; see ReadVolumeSettings.
	Labels map[string]string `json:",omitempty"`
	// Declared has the labels of the volume's last declaration. Labels differ from them where a user has set them directly.
	Declared map[string]string `json:"SpecLabels,omitempty"`
	// Services lists the IDs of the services that mount the volume. Tasks of any other service wait until
	// their service is added to the list.
	Services []string    `json:",omitempty"`
	State    VolumeState `json:",omitempty"`
	// LastMounts says where services mount the volume. It keeps its value when the last service is removed.
	LastMounts []LastMount `json:",omitempty"`
	// LastWriters says how each service has last written the volume, also if the service is stopped or removed.
	LastWriters []LastWriter `json:",omitempty"`
	// Problem explains why the volume is stuck in its current state or in the current phase of its operation.
	Problem string `json:",omitempty"`
	// ProblemReason is the reason for Problem, if it has one. SetProblem sets both.
	ProblemReason *Reason `json:",omitempty"`
	// Home is the ID of the node that has the volume's data. It is empty until a home node is chosen, and in
	// that case the first task's node becomes the home node.
	Home string `json:",omitempty"`
	// HomeHardware is the Machine.Hardware of the home node. It is kept here so that it is still known after the
	// node was removed, when it distinguishes the same machine under a new node ID from a clone.
	HomeHardware string `json:",omitempty"`
	// HomeBoot is the Machine.Boot of the home node. It identifies the machine after its network interfaces have changed.
	HomeBoot string `json:",omitempty"`
	// HomeRemovedAt is when a home node was last removed without --force. The failover delay counts from then.
	HomeRemovedAt time.Time `json:",omitzero"`
	// Created is true once the volume exists in Docker Engine on its home node. From then on, a missing
	// volume is an error.
	Created bool `json:",omitempty"`
	// Data identifies the generation of the data that the home node should have. Identified is true once the
	// home node has stored that identity.
	Data       DataIdentity `json:",omitzero"`
	Identified bool         `json:",omitempty"`
	// Lost explains why the home node no longer has the volume's data. It is empty if the data is present.
	Lost string `json:",omitempty"`
	// RepairedAt is when the volume was last restored, or its lost data became available again, which clears the Lost field.
	// Tasks that failed before that time are restarted without waiting for their restart backoff.
	RepairedAt time.Time `json:",omitzero"`
	// Prunable is true if "docker volume prune" would remove the volume once no container uses it, according
	// to the latest report from the volume's home node (primary).
	Prunable bool `json:",omitempty"`
	// Unverified is true while this record may be out of date, for example after the cluster was restored
	// from a backup. No task starts and no data is deleted until the nodes have reported which data they
	// have.
	Unverified bool `json:",omitempty"`
	// Awaited is true while the volume's data has yet to come from a backup. No task starts until a restore has
	// arrived, or a user has chosen other data.
	Awaited bool `json:",omitempty"`
	// RestoredBy is the VolumeOperation.Restoration of the last restore that has arrived.
	RestoredBy string `json:",omitempty"`
	// Conflict lists conflicting versions of the volume's data. Tasks do not run until a user chooses one of
	// the versions.
	Conflict []FoundData `json:",omitempty"`
	// Purge is true if a user asked to delete the data of a removed volume permanently, instead of moving it to the trash.
	Purge bool `json:",omitempty"`
	// Fresh is true from the end of a move, failover or restore until a task runs with the new data.
	Fresh bool `json:",omitempty"`
	// Notice describes where the data came from, if a failover or restore reverted the volume to older data.
	Notice       string       `json:",omitempty"`
	FailedOverAt time.Time    `json:",omitzero"`  // FailedOverAt is when a volume replica was last promoted.
	Bytes        uint64       `json:",omitempty"` // Bytes is the volume's size at the time of the last replication or backup.
	Copies       []VolumeCopy `json:",omitempty"`
	Former       []FormerHome `json:",omitempty"`
	// HostPath is the directory or file of a volume of type DataHostPath. It is also set for a named volume in the
	// state VolumeShared that actually has separate data on each node; see VolumeHostPath.
	HostPath string `json:",omitempty"`
	// Elsewhere lists, by name, the services that use a host path on other nodes than its home node. The value is the ID of
	// the node on which the service stays, or "" if the service's placement rules decide.
	Elsewhere map[string]string `json:",omitempty"`
	// Content and Left are set for host paths.
	Content PathContent `json:",omitzero"`
	Left    LeftPath    `json:",omitzero"`
	// Logs is true for a host path that all its writers mount as a log directory; see VolumeMount.HoldsLogs.
	Logs bool `json:",omitempty"`
	// Hostnames lists the hostnames of the tasks that write the data. Later tasks get the same hostnames.
	Hostnames []DataHostname `json:",omitempty"`
	// FormerHostnames has the hostnames for the entries of Former. Use AddFormer and HostnamesOf.
	FormerHostnames []FormerHostnames `json:",omitempty"`
	// Operation is the operation in progress. Outcome is the result of the previous operation.
	Operation *VolumeOperation `json:",omitempty"`
	Outcome   *VolumeOutcome   `json:",omitempty"`
	// OutcomeNotes has the parts of the outcome's text with their codes. Read them with AllOutcomeNotes.
	OutcomeNotes []Note `json:",omitempty"`
	// Backup is the backup record for the default target. It is nil if the volume has never been backed up.
	Backup *VolumeBackup `json:",omitempty"`
	// OtherBackups holds the backup records for additional targets.
	OtherBackups []VolumeBackup `json:",omitempty"`
	// Stranded says why a highly available volume cannot leave its home node, which is drained or about to reboot.
	Stranded string `json:",omitempty"`
	// TriedTargets lists the nodes to which such a volume has tried to move, the latest last.
	TriedTargets []string `json:",omitempty"`
	// Files is set for the type DataProjectFiles.
	Files WrittenFiles `json:",omitzero"`
}

// LastWriter records how a service has written a volume.
type LastWriter struct {
	Service string
	// Alone is set if the service ran one task, and no other writer had the same image and command.
	Alone bool `json:",omitempty"`
	// HadTwin is set if there has ever been such a writer. Two such services stop and start one after the other.
	HadTwin bool `json:",omitempty"`
}

// NewVolume returns the record of a volume that has just been declared, and whose data has yet to be located.
func NewVolume(name string, labels map[string]string) *Volume {
	v := &Volume{Meta: Meta{ID: NewID()}, Name: name, State: VolumeLocating}
	v.Declare(labels)
	return v
}

// Kind implements Object.
func (*Volume) Kind() Kind { return KindVolume }

// Settings returns the settings parsed from the volume's labels.
func (v *Volume) Settings() VolumeSettings {
	s, _ := ReadVolumeSettings(v.Labels) // An unknown or invalid label leaves its setting at the default.
	return s
}

// Declare replaces the volume's declared labels. A label that a user has set directly stays until its declaration changes.
func (v *Volume) Declare(declared map[string]string) {
	labels := map[string]string{}
	for name, value := range v.Labels {
		_, was := v.Declared[name]
		if _, is := declared[name]; is || !was {
			labels[name] = value
		}
	}
	for name, value := range declared {
		if old, was := v.Declared[name]; !was || old != value {
			labels[name] = value
		}
	}
	v.Labels, v.Declared = labels, declared
}

// CopyOn returns the volume replica that the given node has or is assigned to receive.
func (v *Volume) CopyOn(nodeID string) (VolumeCopy, bool) {
	i := slices.IndexFunc(v.Copies, func(c VolumeCopy) bool { return c.NodeID == nodeID })
	if i < 0 {
		return VolumeCopy{}, false
	}
	return v.Copies[i], true
}

// These are some of the reasons why a volume's home node (primary) no longer has the volume's data. They are
// stored in Volume.Lost.
const (
	VolumeRemoved    = "it was removed from the engine"
	VolumeRecreated  = "it was removed from the engine, and an empty volume of the same name was created"
	VolumeUnmounted  = "the disk that was mounted on its directory is not mounted"
	VolumeHidden     = "the disk that was missing is mounted again, and hides newer data (a running task may have written to that disk since)"
	VolumeRolledBack = "the node has an older generation of the data, as after a rollback of its disk to a snapshot"
)

// VolumeMissing returns the message that reports that a volume's home node has lost the data, including the reason.
func VolumeMissing(name, node, why string) string {
	return "volume " + name + " is gone from its home " + node + ": " + why
}

// VolumeState says whether tasks can use a volume.
type VolumeState string

// The states of a volume.
const (
	VolumeReady    VolumeState = ""
	VolumeLocating VolumeState = "locating" // The leader is asking the nodes which of them has the volume's data.
	VolumeShared   VolumeState = "shared"   // The volume's driver stores the data externally, so the volume needs no home node.
	VolumeRemoving VolumeState = "removing"
)

// SetProblem replaces the volume's problem and its reason, which may be nil.
func (v *Volume) SetProblem(text string, reason *Reason) { v.Problem, v.ProblemReason = text, reason }

// VolumeCopy is a volume replica: a copy of a volume on a node other than its home node.
type VolumeCopy struct {
	NodeID string
	// At is the point in time of the home node's data that the replica contains. It is zero until the first
	// transfer completes.
	At time.Time `json:",omitzero"`
	// TriedAt is when the last transfer ended. Problem is the error if that transfer failed.
	TriedAt time.Time `json:",omitzero"`
	Problem string    `json:",omitempty"`
	// Failures counts consecutive failed transfers, excluding failures caused by an unreachable node.
	Failures int `json:",omitempty"`
	// Warning describes what the last completed transfer skipped.
	Warning string `json:",omitempty"`
	// Shrunk is only read by package migration.
	Shrunk bool `json:",omitempty"`
	// Frozen becomes true when a transfer is first rejected because this volume, or a volume replicated
	// together with it, has shrunk. It stays true until a transfer succeeds. A frozen replica may be weeks
	// old, regardless of the error of the most recent transfer.
	Frozen bool `json:",omitempty"`
	// OnDisk is true if a disk is mounted on the volume's directory on the replica's node. Such a replica
	// cannot be promoted.
	OnDisk bool `json:",omitempty"`
	// NoRoom is true if the node does not have enough disk space for the replica, so another node should get it.
	NoRoom bool `json:",omitempty"`
	// Superseded is true if the volume has got other data since the last transfer, as from a restore. Only a user can
	// promote such a replica.
	Superseded bool `json:",omitempty"`
	// Unwanted is true if the volume replica should be deleted.
	Unwanted bool `json:",omitempty"`
	// Continuous is true if the last successful job returned a ReplicationReport. Lag and Slow are from that report.
	Continuous bool          `json:",omitempty"`
	Lag        time.Duration `json:",omitempty"`
	Slow       string        `json:",omitempty"`
	// HomeReadySince is the home node's ReadySince at the start of the last successful transfer. It is only tested for
	// equality: if the home node has another value now, the node may have started a writer after its last transfer.
	HomeReadySince time.Time `json:",omitzero"`
	// Final is true if the home node has stopped in order and has not been back since, so the replica has all its writes.
	Final bool `json:",omitempty"`
}

// FormerHome is a node that used to be a volume's home node and whose data is no longer in use.
type FormerHome struct {
	NodeID string
	Until  time.Time
	// Moved is true if the new home node has all of this node's data. Otherwise, this node's data is never
	// deleted, and is set aside in another volume instead.
	Moved bool `json:",omitempty"`
	// Aside is the name of the Docker volume that now holds the old data. It is empty until the node has set
	// the data aside.
	Aside string `json:",omitempty"`
	// ReplacedBy is the fingerprint of the volume replica that a failover has promoted in place of this data.
	ReplacedBy string `json:",omitempty"`
}

// FormerHostnames are the hostnames under which the data of a FormerHome was written. They are not part of FormerHome,
// because programs may compare that type with ==.
type FormerHostnames struct {
	NodeID    string
	Until     time.Time
	Hostnames []DataHostname
}

func (f FormerHostnames) isFor(h FormerHome) bool {
	return f.NodeID == h.NodeID && f.Until.Equal(h.Until)
}

// AddFormer records a former home node, whose data was written under the volume's present hostnames.
func (v *Volume) AddFormer(h FormerHome) {
	var kept []FormerHostnames
	for _, f := range v.FormerHostnames {
		if !f.isFor(h) && slices.ContainsFunc(v.Former, f.isFor) {
			kept = append(kept, f)
		}
	}
	if len(v.Hostnames) > 0 {
		kept = append(kept, FormerHostnames{NodeID: h.NodeID, Until: h.Until, Hostnames: v.Hostnames})
	}
	v.FormerHostnames = kept
	v.Former = append(slices.Clip(v.Former), h)
}

// HostnamesOf returns the hostnames under which the data of a former home node was written, if they are known.
func (v *Volume) HostnamesOf(h FormerHome) []DataHostname {
	for _, f := range v.FormerHostnames {
		if f.isFor(h) {
			return f.Hostnames
		}
	}
	return nil
}

// AsideName returns the name of the Docker volume in which a node sets aside the data that a volume had until
// the given time.
func AsideName(volume string, until time.Time) string {
	return volume + asideInfix + until.UTC().Format(asideTimeFormat)
}

const asideInfix, asideTimeFormat = ".until-", "20060102-150405"

// ParseAsideName is the inverse of AsideName; ok is false for any other name.
func ParseAsideName(name string) (volume string, until time.Time, ok bool) {
	volume, stamp, ok := strings.CutLast(name, asideInfix)
	if !ok {
		return "", time.Time{}, false
	}
	until, err := time.Parse(asideTimeFormat, stamp)
	return volume, until, err == nil
}

// VolumeOperation is a long-running operation on a volume, such as a move or a backup. It continues after a
// leader change. Volumes that move together share the same operation.
type VolumeOperation struct {
	ID    string
	Kind  OperationKind
	Phase OperationPhase
	Since time.Time // Since is when the current phase started.
	// From and To are the IDs of the volume's home node before and after the operation.
	From  string `json:",omitempty"`
	To    string `json:",omitempty"`
	Limit uint64 `json:",omitempty"` // Limit is the maximum transfer rate in bytes per second. 0 means no limit.
	// Data is the data identity that the volume will have once its data has been transferred.
	Data DataIdentity `json:",omitzero"`
	// Undelete is the name of the Docker volume from which a restore takes its data, instead of from a backup.
	Undelete string `json:",omitempty"`
	// Notice is the message about the origin of the data that is copied to Volume.Notice when the operation
	// finishes. Sent is the number of bytes transferred in earlier phases.
	Notice string `json:",omitempty"`
	Sent   uint64 `json:",omitempty"`
	// Incomplete is true if a restore has skipped damaged files. Read it with NoticeCode.
	Incomplete bool `json:",omitempty"`
	// Backup is the destination of a backup or the source of a restore. Source and Snapshot select what to
	// restore: Source is the name that the volume had when it was backed up, and Snapshot is one of its
	// backups, or empty for the latest backup.
	Backup   *BackupPlan `json:",omitempty"`
	Source   string      `json:",omitempty"`
	Snapshot string      `json:",omitempty"`
	TakeOver bool        `json:",omitempty"` // TakeOver allows using a backup target that belongs to another cluster.
	// Scheduled is true for a backup that was started by the volume's backup schedule.
	Scheduled bool `json:",omitempty"`
	// ConfirmPrune is true for a backup with which the user confirms that the volume is meant to have less
	// data or different data than before.
	ConfirmPrune bool `json:",omitempty"`
	// Partial is true for a restore that is allowed to skip damaged files.
	Partial bool `json:",omitempty"`
	// With names the other members of the group that a backup saves. They do not get an operation of their own.
	With []string `json:",omitempty"`
	// Implied is true if the volume is restored because the user has named another member of its group.
	Implied bool `json:",omitempty"`
	// Hostnames are the hostnames under which the data of a restore was written. They apply once the tasks stop.
	Hostnames []DataHostname `json:",omitempty"`
	// Restoration connects the restores that belong together, although they may be on several nodes.
	Restoration string `json:",omitempty"`
	// Held keeps a restore in the copying phase. Downloaded is set once its data is complete.
	Held       bool `json:",omitempty"`
	Downloaded bool `json:",omitempty"`
	// Discard moves the data that a restore replaces to the trash, instead of setting it aside.
	Discard bool `json:",omitempty"`
}

// OperationKind is the type of a volume operation.
type OperationKind string

// The kinds of operations.
const (
	OperationMove     OperationKind = "move"
	OperationFailover OperationKind = "failover"
	OperationBackup   OperationKind = "backup"
	OperationRestore  OperationKind = "restore"
)

// OperationPhase is the current phase of a volume operation.
type OperationPhase string

// These are the phases of a volume move. A restore skips the preparing phase, a failover has only the
// arriving phase, and a backup has only the copying phase.
const (
	PhaseCopying   OperationPhase = "copying"   // The data is copied while the tasks keep running.
	PhasePreparing OperationPhase = "preparing" // Replacement tasks are prepared on the new home node.
	PhaseStopping  OperationPhase = "stopping"  // The old tasks stop, and the remaining changes are copied.
	// The home node has changed, and the replica on the new home node is being turned into the volume.
	PhaseArriving OperationPhase = "arriving"
)

// VolumeOutcome is the result of a finished volume operation.
type VolumeOutcome struct {
	ID     string
	Kind   OperationKind
	At     time.Time
	Failed bool `json:",omitempty"`
	Text   string
	// ImpliedBackup is the ID of the backup that was restored, if the operation was Implied.
	ImpliedBackup string `json:",omitempty"`
	// SavedBackup is the ID of the backup that was saved.
	SavedBackup string `json:",omitempty"`
	// PartialGroup is true if a backup could not save all members of the volume's group.
	PartialGroup bool `json:",omitempty"`
}

// DataNotice starts the warning for a task that has started with older data. Programs use ReasonEarlierData.
const DataNotice = "started with earlier data: "

// TaskVolume describes a volume that a task mounts and that has a home node (primary).
type TaskVolume struct {
	Name string
	// HostPath is set for the host paths in the result of Task.PinnedData.
	HostPath string `json:",omitempty"`
	// Other is set instead of all other fields; see TaskData.
	Other *TaskData `json:",omitempty"`
	// Expected is true if the volume must already exist on the node. The task then does not start with a new,
	// empty volume.
	Expected bool `json:",omitempty"`
	// Arriving is true if the volume's data arrives on the node after the task's container has been created.
	Arriving bool `json:",omitempty"`
	// Notice describes where the volume's data came from, if a failover or restore reverted the volume to older data.
	Notice string `json:",omitempty"`
	// Data identifies the generation of the volume's data that the node should have. Identified is true once
	// the node has stored that identity. Both are copied from Volume.
	Data       DataIdentity `json:",omitzero"`
	Identified bool         `json:",omitempty"`
	// MayShrink and Valued are neither set nor read. Stored tasks may have them.
	MayShrink bool `json:",omitempty"`
	Valued    bool `json:",omitempty"`
	// OneWriter is true if the task must not start while the task that it replaces may still be writing to
	// the volume.
	OneWriter bool `json:",omitempty"`
}

// OneWriterPrefix is the prefix of the error message of a task that is waiting for the previous writer of its
// volume to stop.
const OneWriterPrefix = "one writer: "

// WaitsForWriter returns the error message of a task that is waiting for another task to stop writing to a volume.
func WaitsForWriter(volume, taskID string) string {
	return fmt.Sprintf("%swaits until task %.12s has stopped writing volume %s", OneWriterPrefix, taskID, volume)
}
