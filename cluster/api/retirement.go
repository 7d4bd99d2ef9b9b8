package api

// HeldData is something that the cluster keeps on a node, and would lose together with that node.
type HeldData struct {
	Kind HeldKind
	// Name is the name of the volume, the image, or the stack of a restore point.
	Name string `json:",omitempty"`
	// Description names the data in a message, such as "the replica of volume shop_data".
	Description string
	// IsLastCopy is true if no other node is known to have the data.
	IsLastCopy bool `json:",omitempty"`
	// Obstacle says why the data cannot move to another node. It is empty if waiting or "shoal volume move" moves the data.
	Obstacle string `json:",omitempty"`
	// Problem says why the last attempt to move the data has failed. The leader tries again.
	Problem string `json:",omitempty"`
}

// HeldKind is the kind of HeldData.
type HeldKind string

// The values of HeldKind.
const (
	HeldVolume       HeldKind = "volume" // The node is the home node of a volume, or of written project files.
	HeldHostPath     HeldKind = "host path"
	HeldReplica      HeldKind = "volume replica"
	HeldSetAside     HeldKind = "set-aside data"
	HeldRestorePoint HeldKind = "restore point"
	HeldBuiltImage   HeldKind = "image"
	HeldLocalData    HeldKind = "local data" // A service has written to a bind mount, or to a volume without a home node.
)

// RetireRequest asks the leader to demote a drained node, to make it leave, and to remove it.
type RetireRequest struct {
	// DryRun only checks that the node's data could move. The node need not be drained.
	DryRun bool `json:",omitempty"`
	// Force gives up the data that cannot move.
	Force bool `json:",omitempty"`
}

// PointPermission is a node's request to the leader to confirm that another node, From, may send it a part of a restore point.
type PointPermission struct{ Point, Volume, From string }
