package api

import "encoding/json"

// DataGroupLabel is the service label that holds a DataGroup as JSON. The services of a Compose project are created one
// after another, so the leader could not otherwise know the whole group when it places the first task.
const DataGroupLabel = "com.shoal.data-group"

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

// DataGroupOf returns the group in a service's labels. It returns the zero value if the label is missing or invalid.
func DataGroupOf(labels map[string]string) DataGroup {
	value := labels[DataGroupLabel]
	if value == "" {
		return DataGroup{}
	}
	var group DataGroup
	if json.Unmarshal([]byte(value), &group) != nil || group.isTooLarge() {
		return DataGroup{}
	}
	return group
}

// DataGroup returns the group with which a service's data gets its first home node.
func (s *Service) DataGroup() DataGroup {
	if len(s.DeclaredGroup.Data) > 0 && !s.DeclaredGroup.isTooLarge() && s.Spec.Labels[DataGroupLabel] == "" {
		return s.DeclaredGroup
	}
	return DataGroupOf(s.Spec.Labels)
}

func (g DataGroup) isTooLarge() bool {
	return len(g.Data) > MaxGroupData || len(g.Constraints) > MaxGroupData
}
