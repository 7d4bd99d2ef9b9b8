package api

// VolumeSpec declares a named volume or a host path. writers.DeclareVolumes computes it from a whole project, so that it
// applies whichever service mounts the volume first.
type VolumeSpec struct {
	Name string
	// Labels include the volume's settings; see ReadVolumeSettings.
	Labels map[string]string `json:",omitempty"`
	// HasHome says whether a new volume gets a home node. HomeLabel and the cluster's VolumeHomesLabel take precedence.
	HasHome bool `json:",omitempty"`
	// Group decides which node that is. It is empty if only one service uses the data.
	Group DataGroup `json:",omitzero"`
}

// MaxGroupData limits the lists of a DataGroup, because each service of the group has a copy of them.
const MaxGroupData = 32

// DataGroup describes the services of a stack that are connected by data, directly or through a chain.
type DataGroup struct {
	// Data lists what the services write.
	Data []GroupData `json:",omitempty"`
	// Constraints are the placement constraints of all the services.
	Constraints []string `json:",omitempty"`
}

// GroupData names a Volume of a DataGroup.
type GroupData struct {
	Name     string
	HostPath string `json:",omitempty"`
}

// Limited returns the group with at most MaxGroupData entries in each list.
func (g DataGroup) Limited() DataGroup {
	return DataGroup{
		Data:        g.Data[:min(len(g.Data), MaxGroupData)],
		Constraints: g.Constraints[:min(len(g.Constraints), MaxGroupData)],
	}
}
