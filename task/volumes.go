package task

// Volume is a named volume of an engine.
type Volume struct {
	Name string
	// Dir has its data, if Driver is "".
	Dir string
	// Driver is set if that keeps the data elsewhere; see api.DriverKeepsData.
	Driver string
	// HostPath is set with Driver if the data is on this node; see api.VolumeHostPath.
	HostPath string
	Labels   map[string]string
	// Prunable is set if "docker volume prune" removes the volume once no container has it.
	Prunable bool
}

// VolumeUser is a running container that mounts a volume.
type VolumeUser struct {
	ID, Name string
	TaskID   string // "" if it is no task
	PID      int
	Writes   bool // it is not paused, and its mount is not read-only
}
