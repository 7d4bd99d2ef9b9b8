package api

import "time"

// FeatureVolumes: the daemon knows volumes with a home. A manager without it cannot read them.
const FeatureVolumes Feature = "volumes"

// VolumeFacts is what a node finds of a volume in its engine.
type VolumeFacts struct {
	Exists  bool   `json:",omitempty"`
	HasData bool   `json:",omitempty"` // it is not empty
	Driver  string `json:",omitempty"` // set if DriverKeepsData
	// HostPath is set with Driver if the data is on the node; see VolumeHostPath.
	HostPath string `json:",omitempty"`
	// Labels are those of the engine's volume.
	Labels map[string]string `json:",omitempty"`
	// Others are the names of running containers with the volume that are no tasks.
	Others []string `json:",omitempty"`
	Bytes  *uint64  `json:",omitempty"` // nil if it was not measured in time
	// Data is the identity that is stored next to the data.
	Data DataIdentity `json:",omitzero"`
	// Prunable is set if "docker volume prune" removes the volume once no container has it.
	Prunable bool `json:",omitempty"`
	// Lost says why the volume no longer has the data that it had. Exists and HasData are then false.
	Lost string `json:",omitempty"`
	// Mounted is set if a disk is mounted on the volume's directory, which can then not be exchanged for other data.
	Mounted bool `json:",omitempty"`
	// Replica is set if the node has a replica of the volume.
	Replica *ReplicaFacts `json:",omitempty"`
}

// NodeVolumes is the answer of a node about some volumes.
type NodeVolumes struct {
	Volumes map[string]VolumeFacts `json:",omitempty"` // those that exist, by name
	Free    uint64                 // bytes on the file system of the engine's volumes
	// Owners tells apart how engines map the users of containers to those of the host.
	Owners string `json:",omitempty"`
	// Trash and Aside are only part of an inventory, which is the answer to a question without names. Aside
	// lists the volumes with data that was set aside; see AsideName.
	Trash []TrashEntry `json:",omitempty"`
	Aside []string     `json:",omitempty"`
}

// VolumeAnswers are those of the nodes that have answered, by their IDs.
type VolumeAnswers map[string]NodeVolumes

// Of returns what each node has found of one volume.
func (a VolumeAnswers) Of(name string) map[string]VolumeFacts {
	out := make(map[string]VolumeFacts, len(a))
	for nodeID, n := range a {
		out[nodeID] = n.Volumes[name]
	}
	return out
}

// VolumeJob is work with volumes that the leader gives a node. Every job can be repeated.
type VolumeJob struct {
	Kind    JobKind
	Volumes []JobVolume
	// Version names the data that a job sends, restores, or makes the volume. Without one, a copy gets
	// a new one, and any will do to become the volume.
	Version string `json:",omitempty"`
	// To and ToAddr are the node that gets a copy.
	To     string `json:",omitempty"`
	ToAddr string `json:",omitempty"`
	Limit  uint64 `json:",omitempty"`
	Pause  bool   `json:",omitempty"` // containers pause while the last changes are read
	Final  bool   `json:",omitempty"` // no container may use the volumes
	// Guarded is set for a transfer that must not replace a replica with far less data.
	Guarded bool `json:",omitempty"`
	// SkipUnsupported lets a transfer leave out, with a warning, what it cannot copy. A move must not.
	SkipUnsupported bool `json:",omitempty"`
	// BeginsGeneration is set for JobKeepAsCopy if the volume's present generation began with this very data.
	BeginsGeneration bool `json:",omitempty"`
	// Until is part of the name of what the job sets aside; see AsideName.
	Until time.Time `json:",omitzero"`
	// Restored is set if what becomes the volume was restored, not copied.
	Restored bool `json:",omitempty"`
	// Undelete names the engine's volume whose data becomes the volume; see VolumeOperation.
	Undelete string `json:",omitempty"`
	// Purge deletes data at once, instead of moving it to the trash. Reason says why it goes there.
	Purge  bool   `json:",omitempty"`
	Reason string `json:",omitempty"`

	Backup    *BackupPlan `json:",omitempty"`
	ClusterID string      `json:",omitempty"`
	Source    string      `json:",omitempty"` // see VolumeOperation
	Snapshot  string      `json:",omitempty"`
	TakeOver  bool        `json:",omitempty"`
	// ConfirmPrune and Partial are those of VolumeOperation.
	ConfirmPrune bool `json:",omitempty"`
	Partial      bool `json:",omitempty"`
	// Remove has the IDs of the backups to remove, and RemoveLast allows that no whole backup remains.
	Remove     []string `json:",omitempty"`
	RemoveLast bool     `json:",omitempty"`
}

// JobVolume is a volume that a job is about.
type JobVolume struct {
	Name   string
	Labels map[string]string `json:",omitempty"`
	// Data is the identity that the volume has, or gets by this job. A node gives up no data that it misses.
	Data DataIdentity `json:",omitzero"`
}

// JobKind is what a job does.
type JobKind string

// The kinds of jobs.
const (
	JobSend         JobKind = "send"          // bring the copy on another node up to date
	JobActivate     JobKind = "activate"      // make a copy, or what was restored, the volume
	JobDropCopy     JobKind = "drop-copy"     // delete a copy, or what was restored
	JobKeepAsCopy   JobKind = "keep"          // make the volume a copy
	JobSetAside     JobKind = "set-aside"     // give the volume's data another name
	JobDelete       JobKind = "delete"        // delete the volume
	JobBackup       JobKind = "backup"        // save the volume to a target
	JobRestore      JobKind = "restore"       // restore a backup beside the volume
	JobListBackup   JobKind = "list-backup"   // list what a target has of the volume
	JobRemoveBackup JobKind = "remove-backup" // remove backups from a target
	JobIdentify     JobKind = "identify"      // store the identity of the volume's data
)

// ShrunkMarker is part of the error of a transfer that was refused because a volume has shrunk. It
// follows the word "volume" and the name.
const ShrunkMarker = " has shrunk from "

// CopyPermission is what a node asks the leader before another one, From, writes its copy of a volume.
type CopyPermission struct{ Volume, From string }

// JobResult is what a job came to.
type JobResult struct {
	Bytes map[string]uint64 `json:",omitempty"` // the size of each volume
	Sent  uint64            `json:",omitempty"`
	// Age is how long ago the data that was sent or saved was read last. The clocks of nodes may differ.
	Age    time.Duration `json:",omitempty"`
	Paused time.Duration `json:",omitempty"`
	// Data is the identity that a volume has after JobIdentify.
	Data DataIdentity `json:",omitzero"`
	// Aside are the volumes of which data was set aside.
	Aside     []string         `json:",omitempty"`
	Snapshots []VolumeSnapshot `json:",omitempty"` // saved, restored or listed
	// Warnings are what a backup or a transfer has left out, although it is complete.
	Warnings []string `json:",omitempty"`
	// SSHHostKey is that of the target, which has to be the same from then on.
	SSHHostKey string `json:",omitempty"`
	// Repository is set by a job that has changed the backups. Older nodes do not set it.
	Repository *RepositoryReport `json:",omitempty"`
	// Missing says what a partial restore could not restore.
	Missing string `json:",omitempty"`
	// NothingToUndelete is set if the data that VolumeJob.Undelete names is gone, and the volume is unchanged.
	NothingToUndelete bool `json:",omitempty"`
}

// RepositoryReport is what a job has found and done at a backup target.
type RepositoryReport struct {
	ID      string
	Storage BackupStorage `json:",omitempty"`
	// Spelling is the index in BackupPlan.Spellings of the passphrase that opened the repository.
	Spelling int `json:",omitempty"`
	// Pruned is set if all backups and data that were to be removed are removed. PruneProblem is why that failed.
	Pruned       bool     `json:",omitempty"`
	PruneProblem string   `json:",omitempty"`
	Shrunk       string   `json:",omitempty"` // see VolumeBackup
	Removed      []string `json:",omitempty"` // IDs of backups
	Freed        uint64   `json:",omitempty"` // bytes
	Incomplete   bool     `json:",omitempty"` // see VolumeBackup
}
