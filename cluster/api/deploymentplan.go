package api

import (
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// DeploymentPlan is what the leader would do for a DeploymentRequest.
type DeploymentPlan struct {
	// Lookups lists the images about which the client must ask their registries. If it is set, the other fields are empty,
	// and the client repeats its request with the answers.
	Lookups []string `json:",omitempty"`
	// Problems name the missing and invalid objects that prevent a plan. If it is set, the other fields are empty.
	Problems []PlanProblem `json:",omitempty"`

	// Index identifies the state that the plan is based on; see DeploymentOptions.IfIndex.
	Index uint64
	// ImageFacts is what the leader has read about images. The client submits it with the stack, so that the deployment gets the
	// specs of this plan even if a registry no longer answers.
	ImageFacts ImageFacts `json:",omitzero"`
	// Changes describes the plan for people, and Steps lists what the leader does, in order.
	Changes []PlannedChange `json:",omitempty"`
	Steps   []PlannedStep   `json:",omitempty"`
	// Refusals are the reasons why the cluster would refuse the deployment.
	Refusals []PlanProblem `json:",omitempty"`
	// Questions are for the user. A submission needs their IDs in DeploymentRequest.Answered: Kind, a space, and Subject.
	Questions []Question `json:",omitempty"`
	// Notes are about the whole stack, and are shown by a dry run.
	Notes []string `json:",omitempty"`
	// Warnings are about this deployment. FileWarnings apply until the stack's files change.
	Warnings     []string `json:",omitempty"`
	FileWarnings []string `json:",omitempty"`
	// Existing names the services that the stack has. Orphans are those that the files do not define, and that keep running.
	Existing []string `json:",omitempty"`
	Orphans  []string `json:",omitempty"`
}

// PlanProblem says what is wrong with an object of a stack. A client finds the object's position in its files.
type PlanProblem struct {
	Kind Kind
	Name string
	Text string
}

// PlannedChange describes what a deployment would do to one object.
type PlannedChange struct {
	Kind, Name, Action string
	// Differences has the field names of the API, and Fields those of a stack file.
	Differences []Difference `json:",omitempty"`
	Fields      []Difference `json:",omitempty"`
	Notes       []string     `json:",omitempty"`
	Preview     *Preview     `json:",omitempty"`
	// IsLeftover is set for a service that the files do not define, and that the deployment keeps.
	IsLeftover bool `json:",omitempty"`
}

// Difference is a change to one field of a service. Old or New is empty if the field is not set on that side.
type Difference struct {
	Field string
	Old   string `json:",omitempty"`
	New   string `json:",omitempty"`
}

// IsVariable reports whether the field is an environment variable.
func (d Difference) IsVariable() bool {
	return strings.HasPrefix(d.Field, "environment") || strings.HasPrefix(d.Field, "TaskTemplate.ContainerSpec.Env[")
}

// Edited returns the difference after edit has replaced each value that is set.
func (d Difference) Edited(edit func(value string) string) Difference {
	for _, value := range []*string{&d.Old, &d.New} {
		if *value != "" {
			*value = edit(*value)
		}
	}
	return d
}

func (d Difference) String() string {
	switch {
	case d.Old == "":
		return fmt.Sprintf("+ %s: %s", d.Field, d.New)
	case d.New == "":
		return fmt.Sprintf("- %s: %s", d.Field, d.Old)
	}
	return fmt.Sprintf("~ %s: %s > %s", d.Field, d.Old, d.New)
}

// PlannedStep is one step of a DeploymentPlan.
type PlannedStep struct {
	Verb string
	StackObject
	// ProjectPath is set for a secret that holds project files.
	ProjectPath string `json:",omitempty"`
	// Spec is the spec that a service gets.
	Spec *swarm.ServiceSpec `json:",omitempty"`
}

// StackObject identifies a network, secret, config or service of a stack. ID is empty if the object does not exist yet.
type StackObject struct {
	Kind     Kind
	Name, ID string
}

// ImageFacts are answers of registries and engines that a plan depends on.
type ImageFacts struct {
	// Volumes has the paths of the VOLUME instructions of each image.
	Volumes map[string][]string `json:",omitempty"`
	// Same says whether all nodes run the same image for two references. Its keys are the two references, with a space between them.
	Same map[string]bool `json:",omitempty"`
}
