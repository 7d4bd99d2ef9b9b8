package api

import "github.com/docker/docker/api/types/swarm"

// Part is the part of a service that a label belongs to. PartTasks and PartExposure together are the service's
// workload: what the service runs. Package service/rules/specs has the value, and the operations that copy it.
type Part int

const (
	// PartService has the labels that say how a service is operated, such as autoscaling, and the user's own labels.
	// They stay as they are when a service gets another workload.
	PartService Part = iota
	// PartTasks has the labels that belong with the task template. A canary has its own.
	PartTasks
	// PartExposure has the labels that belong with the published ports. A canary uses those of its service.
	PartExposure
)

// PartOf returns the part of a service that a label belongs to.
func PartOf(label string) Part {
	if ConcernsHTTP(label) {
		return PartExposure
	}
	for i := range KnownSettings {
		s := &KnownSettings[i]
		if s.Label != label {
			continue
		}
		if s.Tasks == Replaced {
			return PartTasks
		}
		return s.Part
	}
	return PartService
}

// AdoptedSettings holds the settings of a workload that can change without a new revision, because running tasks
// adopt them.
type AdoptedSettings struct {
	EndpointSpec *swarm.EndpointSpec `json:",omitempty"`
	Labels       map[string]string   `json:",omitempty"` // Labels has all labels of PartTasks and PartExposure.
	// Scope has the access restrictions of the caller who wrote these settings; see Revision.Scope.
	Scope *Scope `json:",omitempty"`
}
