package releasetest

// These constants describe the last release of shoal. Its nodes and clients must work in one cluster with those of
// this version.
const (
	LastCommit = "4af6d0c0423e67d0878231ae79cadda38aeafbdb"
	LastNumber = "0.5.0"
)
