package api

import (
	"errors"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// KindRestorePoint is the kind of RestorePoint. Package service/stacks/pointapi reads and writes it.
const KindRestorePoint Kind = "restore-point"

const (
	// RestorePointsLabel on any service of a stack has the stack's PointPolicy. On a volume, the value "never" leaves
	// the volume out of restore points.
	RestorePointsLabel = SettingPrefix + "restore-points"
	// RestoringDataLabel marks a service that a rollback has stopped in order to replace the stack's data. The value is
	// the ID of that deployment.
	RestoringDataLabel = "com.shoal.restoring-data"

	// MaxAutoPoint is the most data, in bytes, that a restore point with PointsAuto may have, unless it precedes a migration.
	MaxAutoPoint = 5_000_000_000
	// KeptPoints is the number of restore points that a stack keeps. The last point that a successful
	// deployment has made stays in addition.
	KeptPoints = 3

	// PointsVolume is the Docker volume in which a node keeps the backup repositories of its restore points.
	PointsVolume = "shoal-restore-points"
)

// PointPolicy says whether a deployment makes a restore point before it runs a migration or changes an image.
type PointPolicy string

// The values of PointPolicy.
const (
	PointsAuto   PointPolicy = "auto"   // A point is made if that is cheap, or if a Compose project migrates its data.
	PointsAlways PointPolicy = "always" // The deployment fails without a point.
	PointsNever  PointPolicy = "never"
)

// ParsePointPolicy reads the value of RestorePointsLabel or of a flag.
func ParsePointPolicy(value string) (PointPolicy, error) {
	switch p := PointPolicy(value); p {
	case PointsAuto, PointsAlways, PointsNever:
		return p, nil
	}
	return "", errors.New("must be auto, always or never")
}

// RestorePoint is the data of a stack at one moment for each group of volumes. The data stays on the nodes.
type RestorePoint struct {
	Meta
	Stack string
	// Release is the number of the release that has written the data. It is 0 for a point that only fills a preview.
	Release   uint64 `json:",omitempty"`
	ReleaseID string `json:",omitempty"`
	// Deployment is the ID of the deployment that has made the point.
	Deployment string
	State      PointState
	Volumes    []PointVolume `json:",omitempty"`
	// LeftOut describes the stack's data that the point does not have.
	LeftOut []string `json:",omitempty"`
	// ReadBy is the ID of the deployment that is restoring the point.
	ReadBy string `json:",omitempty"`
	// OneOff is set if the point was made for a one-off command, and no deployment has adopted it.
	OneOff bool `json:",omitempty"`
	// Spare lists the parts that a move may have put or left on another node than the one in Volumes.
	Spare []PointVolume `json:",omitempty"`
	// MoveProblem says why the last attempt to move a part off a drained node has failed.
	MoveProblem string `json:",omitempty"`
}

// Kind implements Object.
func (*RestorePoint) Kind() Kind { return KindRestorePoint }

// PointState is the state of a RestorePoint.
type PointState string

// The states of a restore point, in their order.
const (
	PointReading  PointState = "reading" // The nodes are reading the volumes.
	PointStoring  PointState = "storing" // The nodes have the data, and write it to their repositories in the background.
	PointComplete PointState = "complete"
	PointRemoving PointState = "removing"
)

// PointVolume is the part of a restore point that belongs to one volume.
type PointVolume struct {
	Name   string
	NodeID string
	At     time.Time `json:",omitzero"`
	Bytes  uint64    `json:",omitempty"`
	// Paused is how long the volume's containers were paused.
	Paused time.Duration `json:",omitempty"`
	// Snapshot is the ID of the backup in the node's repository. It is set once the point is complete.
	Snapshot string `json:",omitempty"`
}

// PointStatus is a RestorePoint as returned to API clients.
type PointStatus struct {
	ID      string
	Release uint64
	// Time is the earliest moment at which one of the volumes was read. A rollback undoes the writes since then.
	Time    time.Time
	Volumes []string
	Bytes   uint64
	// Paused is the longest time for which containers were paused.
	Paused  time.Duration `json:",omitempty"`
	LeftOut []string      `json:",omitempty"`
	// Storing is true while the nodes are still writing the point to their disks. A rollback waits for that.
	Storing bool `json:",omitempty"`
	// Problem says why the point cannot be restored at the moment.
	Problem string `json:",omitempty"`
	// Warnings describes what else a rollback to this point changes.
	Warnings []string `json:",omitempty"`
}

// PointRequest asks for a restore point of a stack. A repeated request of a deployment returns the same point.
type PointRequest struct {
	// Deployment is the ID of the stack's deployment that is in progress.
	Deployment string
	Policy     PointPolicy
	Purpose    PointPurpose `json:",omitempty"`
	// Volumes names the volumes of the original stack that a preview environment wants.
	Volumes []string `json:",omitempty"`
	// IsForMigration demands a point of any size, which has all data that needs one.
	IsForMigration bool `json:",omitempty"`
	// Needs has the needs of the services that the stack is about to get, by the name of the volume or host path. If it
	// is nil, the present services decide.
	Needs map[string]PointNeed `json:",omitzero"`
}

// PointNeed says whether some data belongs in the restore points of a stack. The highest need of its mounts applies.
type PointNeed int

// The values of PointNeed.
const (
	NeedUnwritten PointNeed = iota // No service of the stack writes the data.
	NeedExcluded                   // No point has the data, and no rollback changes it.
	NeedOptional                   // A point has the data if that is possible.
	NeedRequired                   // A point without the data cannot be restored.
)

// PointPurpose says why a deployment makes a restore point.
type PointPurpose string

// The values of PointPurpose.
const (
	PointForDeployment PointPurpose = ""
	PointForUndo       PointPurpose = "undo"    // The point has the data that the deployment is about to replace.
	PointForPreview    PointPurpose = "preview" // The point has data of the original stack, and only fills the preview.
	PointForOneOff     PointPurpose = "one-off" // A one-off command runs a new image. It needs no Deployment.
	// PointForBuild makes no point. The nodes begin to read the data during a build, so that the deployment's point takes
	// less time. It needs no Deployment.
	PointForBuild PointPurpose = "build"
)

// PointResult is the answer to a PointRequest. Point and Skipped are empty if the stack has no data.
type PointResult struct {
	Point *PointStatus `json:",omitempty"`
	// Skipped says why no point was made.
	Skipped string `json:",omitempty"`
	// LeftOut describes the stack's data that no point can have.
	LeftOut []string `json:",omitempty"`
}

// NodePoint is the part of a restore point that a node has for one volume.
type NodePoint struct {
	ID, Volume string
	// Snapshot is the ID of the backup. It is empty while the node is still storing the data.
	Snapshot string `json:",omitempty"`
}

// PointsPlan returns the plan for the repository in the PointsVolume of the node that runs a job. Its key is no secret,
// because the volumes are on the same disk without encryption.
func PointsPlan() *BackupPlan {
	return &BackupPlan{Target: BackupTarget{URL: PointsVolume}, Passphrase: secret.New(PointsVolume), RandomKey: true}
}

// IsForPoints reports whether the plan is a PointsPlan.
func (p *BackupPlan) IsForPoints() bool { return p.Target.URL == PointsVolume }
