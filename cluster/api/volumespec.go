package api

// VolumeSpec declares what a whole project needs from a named volume. A deployment stores these declarations before it
// writes any service, so that they apply whichever service mounts the volume first.
type VolumeSpec struct {
	Name string
	// HasHome says whether a new volume gets a home node. HomeLabel and the cluster's VolumeHomesLabel take precedence.
	HasHome bool `json:",omitempty"`
	// Group decides which node that is. It is empty for a Compose project, whose services have the DataGroupLabel.
	Group DataGroup `json:",omitzero"`
}
