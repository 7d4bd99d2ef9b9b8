package api

import "fmt"

// DataNotice begins the warning of a task that has started with earlier data.
const DataNotice = "started with earlier data: "

// TaskVolume is a volume with a home that a task mounts.
type TaskVolume struct {
	Name string
	// Expected is set if the node must have the volume: the task does not start with an empty one.
	Expected bool `json:",omitempty"`
	// Arriving is set if its data comes after the task's container was created.
	Arriving bool   `json:",omitempty"`
	Notice   string `json:",omitempty"` // see Volume
	// Data and Identified are those of the Volume.
	Data       DataIdentity `json:",omitzero"`
	Identified bool         `json:",omitempty"`
	// MayShrink is set if the volume may be empty although it had data; see ShrinkLabel.
	MayShrink bool `json:",omitempty"`
	// Valued is set if the volume has replicas or backups, so that it must not be emptied even by its task.
	Valued bool `json:",omitempty"`
	// OneWriter is set if the task must not start while a task that it replaces may still write the volume.
	OneWriter bool `json:",omitempty"`
}

// OneWriterPrefix begins the error text of a task that waits for the last writer of its volume to stop.
const OneWriterPrefix = "one writer: "

// WaitsForWriter returns that text.
func WaitsForWriter(volume, taskID string) string {
	return fmt.Sprintf("%swaits until task %.12s has stopped writing volume %s", OneWriterPrefix, taskID, volume)
}
