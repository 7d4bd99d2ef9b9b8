package releasetest

// These constants describe the last release of shoal. Its nodes and clients must work in one cluster with those of
// this version.
const (
	LastCommit = "55738a48954f14b3c7c39d5da15afa776059f8d6"
	LastNumber = "0.6.0"
)

// TooOldCommit is the release before the last one. Its running nodes cannot share a cluster with this version.
const TooOldCommit = "4af6d0c0423e67d0878231ae79cadda38aeafbdb"
