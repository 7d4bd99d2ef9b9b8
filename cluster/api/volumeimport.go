package api

// VolumeImport describes a new volume that gets its first content from a client. It is the first frame of the stream. A
// tar archive follows, whose top entry is the directory ProjectArchiveRoot.
type VolumeImport struct {
	// Labels are the labels that services give the volume. They include its stack.
	Labels map[string]string
	// Nodes lists the names of the preferred home nodes. Constraints are placement constraints that the home node must meet.
	Nodes       []string `json:",omitempty"`
	Constraints []string `json:",omitempty"`
	// Bytes is the total size of the files.
	Bytes uint64 `json:",omitempty"`
}
