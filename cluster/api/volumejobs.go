package api

import "time"

// VolumeFacts describes the state of a volume in one node's container engine.
type VolumeFacts struct {
	Exists  bool   `json:",omitempty"`
	HasData bool   `json:",omitempty"` // true if the volume is not empty
	Driver  string `json:",omitempty"` // the volume driver; set only if DriverKeepsData returns true for the volume
	// HostPath is set together with Driver if the driver stores the data at a path on the node; see VolumeHostPath.
	HostPath string `json:",omitempty"`
	// Labels holds the labels of the volume in the container engine.
	Labels map[string]string `json:",omitempty"`
	// Others lists the names of running standalone containers (not tasks) that mount the volume.
	Others []string `json:",omitempty"`
	Bytes  *uint64  `json:",omitempty"` // the volume's size; nil if it could not be measured in time
	// Data is the identity of the volume's data, which is stored on the node next to the data.
	Data DataIdentity `json:",omitzero"`
	// Prunable is set if "docker volume prune" would remove the volume once no container uses it.
	Prunable bool `json:",omitempty"`
	// Lost is the reason why the volume has lost its data. If Lost is set, Exists is false, and HasData is true
	// only for a host path.
	Lost string `json:",omitempty"`
	// Mounted is set if a disk is mounted on the volume's directory. The directory then cannot be swapped for
	// a directory with other data.
	Mounted bool `json:",omitempty"`
	// Hung is set if the file system of a volume, or of its replica, does not respond. Nothing else is known then, and
	// Exists and HasData are set as a precaution. Hung is never set for a host path.
	Hung bool `json:",omitempty"`
	// Replica is set if the node has a replica of the volume.
	Replica *ReplicaFacts `json:",omitempty"`
	// Network is set for a host path on a network file system. Special is set for a socket, a pipe or a device.
	Network bool `json:",omitempty"`
	Special bool `json:",omitempty"`
	// Modified is the last change of a host path, or of an entry directly in it.
	Modified time.Time `json:",omitzero"`
	// Digest identifies the names and contents of the files in a host path. It is empty if the path is large or unreadable.
	// A missing path has the digest of an empty directory.
	Digest string `json:",omitempty"`
	// ExpiresAt is set for data that was set aside and equals the data that replaced it.
	ExpiresAt time.Time `json:",omitzero"`
}

// NodeVolumes is a node's response to a query about volumes.
type NodeVolumes struct {
	Volumes map[string]VolumeFacts `json:",omitempty"` // the queried volumes that exist on the node, by name
	Free    uint64                 // free bytes on the file system that holds the container engine's volumes
	// Reserve is the part of Free that volume replicas and moves must leave free.
	Reserve uint64 `json:",omitempty"`
	// Owners identifies how the container engine maps container users to host users, so that nodes with
	// different mappings can be distinguished.
	Owners string `json:",omitempty"`
	// TrashBytes is the part of Free that the trash still occupies.
	TrashBytes uint64 `json:",omitempty"`
	// Trash and Aside are set only in a full inventory, which is the response to a query that names no
	// volumes. Aside lists the volumes whose data was set aside under another name; see AsideName.
	Trash []TrashEntry `json:",omitempty"`
	Aside []string     `json:",omitempty"`
}

// VolumeAnswers holds the responses to a volume query, keyed by the IDs of the nodes that responded.
type VolumeAnswers map[string]NodeVolumes

// Of returns the state of one volume on each node that responded and could read it, keyed by node ID.
func (a VolumeAnswers) Of(name string) map[string]VolumeFacts {
	out := make(map[string]VolumeFacts, len(a))
	for nodeID, n := range a {
		if f := n.Volumes[name]; !f.Hung {
			out[nodeID] = f
		}
	}
	return out
}

// VolumeJob is an operation on volumes that the leader asks a node to perform. Every job can safely be repeated.
type VolumeJob struct {
	Kind    JobKind
	Volumes []JobVolume
	// Version identifies the version of the data that the job sends, restores or activates as the volume. If
	// Version is empty, a job that sends a volume replica assigns a new version, and a job that activates
	// data accepts any version.
	Version string `json:",omitempty"`
	// To and ToAddr are the ID and address of the node that receives the volume replica.
	To     string `json:",omitempty"`
	ToAddr string `json:",omitempty"`
	Limit  uint64 `json:",omitempty"`
	Pause  bool   `json:",omitempty"` // if true, containers are paused while the last changes are read
	Final  bool   `json:",omitempty"` // if true, no container may be using the volumes
	// Continuous makes a JobSend repeat its transfer for about this long, as often as the limits for pauses allow.
	Continuous time.Duration `json:",omitempty"`
	// Guarded is set for a transfer that must keep the data of a volume replica in the trash if the source has
	// much less data than the replica.
	Guarded bool `json:",omitempty"`
	// SkipUnsupported lets a transfer skip files that it cannot copy, with a warning. It must not be set when
	// a volume is moved.
	SkipUnsupported bool `json:",omitempty"`
	// BeginsGeneration applies to a job that turns a former home node's volume into a volume replica
	// (JobKeepAsCopy). It is set if the current generation of the volume's data started from exactly the data
	// on that node.
	BeginsGeneration bool `json:",omitempty"`
	// Until is the timestamp in the name under which the job sets data aside; see AsideName.
	Until time.Time `json:",omitzero"`
	// Restored is set if the data that becomes the volume was restored from a backup instead of replicated.
	Restored bool `json:",omitempty"`
	// Discard moves the data that an activation replaces to the trash, instead of setting it aside.
	Discard bool `json:",omitempty"`
	// Undelete is the name of the Docker volume that holds deleted data to recover. The job restores the
	// volume from that data instead of from a backup.
	Undelete string `json:",omitempty"`
	// Purge deletes data immediately instead of moving it to the trash. Reason says why data is moved to the trash.
	Purge  bool   `json:",omitempty"`
	Reason string `json:",omitempty"`

	Backup    *BackupPlan `json:",omitempty"`
	ClusterID string      `json:",omitempty"`
	Source    string      `json:",omitempty"` // the name that the volume had when it was backed up
	Snapshot  string      `json:",omitempty"`
	TakeOver  bool        `json:",omitempty"`
	// At is BackupRequest.At, for JobListBackup. It needs Version07.
	At time.Time `json:",omitzero"`
	// History describes the cluster's history of backups.
	History string `json:",omitempty"`
	// ConfirmPrune confirms that the volume is meant to have less data or different data than in earlier
	// backups. Partial allows a restore to skip damaged files.
	ConfirmPrune bool `json:",omitempty"`
	Partial      bool `json:",omitempty"`
	// Remove lists the IDs of the backups to remove. RemoveLast allows the removal even if no complete backup
	// would remain.
	Remove     []string `json:",omitempty"`
	RemoveLast bool     `json:",omitempty"`
	// With lists further data that a backup saves during the same pause.
	With []BackupMember `json:",omitempty"`
	// Without names the members that belong in the backup, but cannot be saved.
	Without []string `json:",omitempty"`
	// Groups splits the names in Volumes, With and Without into the groups that are restored together. If it is empty,
	// all of them are one group. It needs Version07.
	Groups [][]string `json:",omitempty"`
	// JointPause is the ID of a pause that a backup shares with the backups of other nodes. It needs Version07.
	JointPause string `json:",omitempty"`
	// PauseStep is the step of the JointPause that a JobPauseStep takes.
	PauseStep PauseStep `json:",omitempty"`
	// Point is the ID of a restore point. A backup with a Point returns once the volumes were read, and the node stores
	// the data afterwards.
	Point string `json:",omitempty"`
	// PointBytes is the size of all the point's volumes on the node, or 0 if it is not known.
	PointBytes uint64 `json:",omitempty"`
	// PointPause, if set, replaces the node's limit for the pause of a restore point.
	PointPause time.Duration `json:",omitempty"`
	// PointDelay is how long the node waits between reading and storing a point, so that new tasks get the processors.
	PointDelay time.Duration `json:",omitempty"`
	// PointOfReplaced says that a restore is about to replace the volumes, and that nothing writes to them until then. The
	// node may then answer at once, and read the replaced data afterwards.
	PointOfReplaced bool `json:",omitempty"`
	// ReplacedBy is FormerHome.ReplacedBy, for JobSetAside.
	ReplacedBy string `json:",omitempty"`
}

// JobVolume is a volume that a VolumeJob operates on.
type JobVolume struct {
	Name   string
	Labels map[string]string `json:",omitempty"`
	// Data is the identity that the volume's data has, or that this job assigns to it. A node refuses to hand
	// over a volume if it does not have the data with this identity.
	Data DataIdentity `json:",omitzero"`
	// HostPath is set for data of the type DataHostPath.
	HostPath string `json:",omitempty"`
	// Within is set if a restore also replaces a host path that contains HostPath. It is the outermost such path.
	Within string `json:",omitempty"`
	// Folder is the ProjectFolder for JobAdoptFiles.
	Folder string `json:",omitempty"`
	// Hostnames is stored with backups and in the trash, which outlive the volume's record.
	Hostnames []DataHostname `json:",omitempty"`
	// ScheduledTo is stored in the trash; see TrashEntry.
	ScheduledTo []string `json:",omitempty"`
	// From is the base or the segment that a JobSaveChanges continues.
	From string `json:",omitempty"`
}

// JobKind is the type of operation that a VolumeJob performs.
type JobKind string

// These are the kinds of volume jobs.
const (
	JobSend         JobKind = "send"          // update the volume replica on another node
	JobActivate     JobKind = "activate"      // turn a volume replica or restored data into the live volume
	JobDropCopy     JobKind = "drop-copy"     // delete a volume replica or restored data
	JobKeepAsCopy   JobKind = "keep"          // turn the live volume into a volume replica
	JobSetAside     JobKind = "set-aside"     // keep the volume's data under another name
	JobDelete       JobKind = "delete"        // delete the volume
	JobBackup       JobKind = "backup"        // back up the volume to a backup target
	JobRestore      JobKind = "restore"       // restore a backup next to the volume, without replacing the volume yet
	JobListBackup   JobKind = "list-backup"   // list the volume's backups at a backup target
	JobRemoveBackup JobKind = "remove-backup" // remove backups from a backup target
	JobIdentify     JobKind = "identify"      // store the identity of the volume's data
	JobAdoptFiles   JobKind = "adopt-files"   // turn a folder of written project files into the volume
	JobWatchPath    JobKind = "watch-path"    // wait until the digest of a host path is not the job's Version
	JobConfirmPath  JobKind = "confirm-path"  // accept that a host path is no longer on its former disk
	JobBackUpImage  JobKind = "backup-image"  // back up the image whose ID is the volume's name
	JobRestoreImage JobKind = "restore-image" // put an image from a backup into the node's content store
	JobListPoints   JobKind = "list-points"   // list the restore points of volumes, after the job's Point was stored or has failed
	JobPreparePoint JobKind = "prepare-point" // start the first pass of the next restore point
	JobPauseStep    JobKind = "pause-step"    // take a step of a joint pause together with the node's backup; needs Version07
	JobRemovePoint  JobKind = "remove-point"  // remove the job's Point of the volumes
	JobSendPoint    JobKind = "send-point"    // copy the job's Point of a volume to another node; needs Version07
)

// These jobs are about the last round, in which a home node that stops in order sends its last writes. They need Version07.
const (
	JobStandBy        JobKind = "stand-by"         // stay ready for a last round to the job's node, until the job is canceled
	JobAwaitLastRound JobKind = "await-last-round" // wait for the last round to the job's node, if the engine has stopped
)

// CopyPermission is a node's request to the leader to confirm that another node, From, may write to the
// requesting node's replica of a volume.
type CopyPermission struct{ Volume, From string }

// JobResult is the result of a VolumeJob.
type JobResult struct {
	Bytes map[string]uint64 `json:",omitempty"` // the size of each volume
	Sent  uint64            `json:",omitempty"`
	// Age is how long ago the job last read the data that it sent or backed up. It is a duration instead of a
	// time because the clocks of nodes may differ.
	Age    time.Duration `json:",omitempty"`
	Paused time.Duration `json:",omitempty"`
	// Data is the identity of the volume's data after JobIdentify.
	Data DataIdentity `json:",omitzero"`
	// Fingerprints identifies the content of each volume replica that an activation has promoted, by volume name.
	Fingerprints map[string]string `json:",omitempty"`
	// Aside lists the volumes whose data was set aside under another name.
	Aside     []string         `json:",omitempty"`
	Snapshots []VolumeSnapshot `json:",omitempty"` // the backups that the job saved, restored or listed
	// Warnings describes what a backup or transfer skipped, even though it finished successfully.
	Warnings []string `json:",omitempty"`
	// SSHHostKey is the SSH host key of the backup target. Later connections to the target must see the same key.
	SSHHostKey string `json:",omitempty"`
	// Repository is set by a job that changed the backups at a backup target.
	Repository *RepositoryReport `json:",omitempty"`
	// Missing says what a partial restore could not restore.
	Missing string `json:",omitempty"`
	// NothingToUndelete is set if the data named in VolumeJob.Undelete no longer exists. The volume is then
	// unchanged.
	NothingToUndelete bool `json:",omitempty"`
	// With has a result for each entry of VolumeJob.With.
	With []MemberResult `json:",omitempty"`
	// DataElsewhere is set after the backup of an empty volume. It names the other volumes of the same containers that have data.
	DataElsewhere []string `json:",omitempty"`
	// Points is the result of JobListPoints.
	Points []NodePoint `json:",omitempty"`
	// Replication is the result of a job with VolumeJob.Continuous.
	Replication *ReplicationReport `json:",omitempty"`
}

// ReplicationReport describes a period of continuous replication. In its JobResult, Age is the time since the replica
// was last known to have all writes, and Paused is the longest pause.
type ReplicationReport struct {
	Period time.Duration // how long the job ran
	Rounds int           `json:",omitempty"` // the number of completed transfers
	// Lag is the longest span of writes that a failover during the period would have lost. It is 0 for an idle volume.
	Lag time.Duration `json:",omitempty"`
	// Paused is the sum of all pauses.
	Paused time.Duration `json:",omitempty"`
	// InSync is set if the volumes had not changed since the last transfer when the job ended.
	InSync bool `json:",omitempty"`
	// Slow explains why transfers are less frequent than they could be. The text contains no changing numbers.
	Slow string `json:",omitempty"`
	// Problem is set while rounds keep failing, so that only periodic transfers with longer pauses update the replica.
	Problem string `json:",omitempty"`
}

// RepositoryReport describes what a job found and changed in the repository at a backup target.
type RepositoryReport struct {
	ID      string
	Storage BackupStorage `json:",omitempty"`
	// Spelling is the index in BackupPlan.Spellings of the passphrase that opened the repository.
	Spelling int `json:",omitempty"`
	// Pruned is set if all backups and data that were due for removal have been removed. Otherwise
	// PruneProblem says why the removal failed.
	Pruned       bool     `json:",omitempty"`
	PruneProblem string   `json:",omitempty"`
	Shrunk       string   `json:",omitempty"` // set while a backup is much smaller than earlier backups
	Removed      []string `json:",omitempty"` // the IDs of the removed backups
	Freed        uint64   `json:",omitempty"` // the number of bytes that were freed
	Incomplete   bool     `json:",omitempty"` // true if the last backup skipped some files
	// Full is set if a member of a group was not saved, probably because the target is full.
	Full bool `json:",omitempty"`
	// Origin and Emptied change between two backups if the volume was created again, or was emptied.
	Origin  string `json:",omitempty"`
	Emptied string `json:",omitempty"`
	// Changes is set by a JobSaveChanges.
	Changes ChangesReport `json:",omitzero"`
}
