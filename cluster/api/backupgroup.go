package api

import "slices"

// A backup is requested for one volume. The other data of the volume's group is read during the same pause. Each member
// of the group keeps its own repository, so that every release can restore it.

// BackupScope says which data a backup or restore covers. In a request, the default is ScopeGroup. A stored schedule
// without a scope covers only its volume.
type BackupScope string

// These are the scopes of backups and restores.
const (
	ScopeGroup  BackupScope = "group"  // the volume, and all data that its services use with it
	ScopeVolume BackupScope = "volume" // only the volume
)

// Includes reports whether a volume's plan covers another member of the volume's group.
func (p *BackupPlan) Includes(name string) bool {
	return p.Scope == ScopeGroup && !slices.Contains(p.Exclude, name)
}

// BackupMember is data that a backup job saves together with the job's volume, at the same target.
type BackupMember struct {
	Volume JobVolume
	// Plan has the member's passphrase, and says how many backups to keep and whether to verify them.
	Plan BackupPlan
	// Scheduled is true if the backup also stands for the member's own schedule.
	Scheduled bool `json:",omitempty"`
}

// MemberResult is the result of a backup job for a BackupMember.
type MemberResult struct {
	Name       string
	Error      string           `json:",omitempty"` // Error is set if the member was not saved.
	Snapshot   VolumeSnapshot   `json:",omitzero"`
	Repository RepositoryReport `json:",omitzero"`
	Warnings   []string         `json:",omitempty"`
}

// PauseStep is a step of a joint pause, in which the containers of several nodes are paused at the same time. The backup
// job on a node and the leader's JobPauseStep wait for each other at each step.
type PauseStep string

// These are the steps of a joint pause, in their order.
const (
	PauseStarted  PauseStep = "started"  // The job has its locks, and has run the pre-backup commands.
	PauseGathered PauseStep = "gathered" // The node has stored most of its changes.
	PauseCatchUp  PauseStep = "catch-up" // All nodes have done so, and the node reads the changes since then.
	PauseReady    PauseStep = "ready"    // Only the pause is left.
	PauseFreeze   PauseStep = "freeze"   // The node may pause its containers.
	PauseFrozen   PauseStep = "frozen"   // The node's containers are paused.
	PauseResume   PauseStep = "resume"   // All nodes have paused their containers, and the node has read its data.
)
