package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The kinds in which managers store the inputs of deployments. Package service/stacks/variableapi reads and writes them.
const (
	KindStackVariables Kind = "variables"
	KindStackSources   Kind = "stack-sources"
)

// StackVariables holds the variables that users have set for a stack. It outlasts the stack's services, because a
// generated password must stay with the volume that it protects.
type StackVariables struct {
	Meta
	Stack     string
	Variables []Variable // Variables is sorted by name.
}

// Kind implements Object.
func (*StackVariables) Kind() Kind { return KindStackVariables }

// Variable is a variable for the Compose files of a stack.
type Variable struct {
	Name  string
	Value secret.Value `json:",omitzero"`
	SetAt time.Time    `json:",omitzero"`
	// Author has set the value.
	Author Author `json:",omitzero"`
	// FromGitFlag is true if --env or --set of "stack deploy --git" has set the variable. The next such command replaces it.
	FromGitFlag bool `json:",omitempty"`
	// Generated is true if any random value would do, so that each preview environment can get a value of its own.
	Generated bool `json:",omitempty"`
}

// AllPreviews follows the name of a stack in the name under which the variables for all its preview environments are stored.
const AllPreviews = PreviewSeparator + "*"

// CheckVariableName returns an error unless a stack can have a variable of this name.
func CheckVariableName(name string) error {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_"
	switch {
	case name == "" || len(name) > 255 || strings.Trim(name, letters+"0123456789") != "" || strings.Trim(name[:1], letters) != "":
		return fmt.Errorf("invalid variable name %.80q: must have 1 to 255 letters, digits and underscores, and not begin with a digit", name)
	case strings.HasPrefix(name, "COMPOSE_") || name == "PWD":
		return fmt.Errorf("variable %s cannot be stored, because it decides which files and services are deployed: "+
			"set it in .env or in the environment", name)
	}
	return nil
}

// FindVariable returns the variable with a name.
func FindVariable(list []Variable, name string) (Variable, bool) {
	if i := slices.IndexFunc(list, func(v Variable) bool { return v.Name == name }); i >= 0 {
		return list[i], true
	}
	return Variable{}, false
}

// WithoutGitFlags returns a copy of a list without the variables that have FromGitFlag.
func WithoutGitFlags(list []Variable) []Variable {
	return slices.DeleteFunc(slices.Clone(list), func(v Variable) bool { return v.FromGitFlag })
}

// ChangedVariables returns the sorted names of the variables that only one list has, or that have different values.
func ChangedVariables(was, is []Variable) (names []string) {
	for _, v := range slices.Concat(was, is) {
		before, had := FindVariable(was, v.Name)
		after, has := FindVariable(is, v.Name)
		if had != has || before.Value != after.Value {
			names = append(names, v.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Author describes the caller who has provided an input of deployments, with the privileges that the caller had in the stack.
type Author struct {
	Name string `json:",omitempty"`
	// ID is Rights.ID of the caller.
	ID string `json:",omitempty"`
	// Admin is true if the caller had all permissions, and AllStacks if the caller could deploy to every stack.
	Admin     bool     `json:",omitempty"`
	AllStacks bool     `json:",omitempty"`
	Allow     []string `json:",omitempty"`
}

// Covers reports whether an author has all the privileges of another. An input of this author then gains nothing from
// a deployment by the other.
func (a Author) Covers(other Author) bool {
	if a.Admin || other.Admin {
		return a.Admin
	}
	isMissing := func(privilege string) bool { return !slices.Contains(a.Allow, privilege) }
	return (a.AllStacks || !other.AllStacks) && !slices.ContainsFunc(other.Allow, isMissing)
}

// VariableStatus describes a variable of a stack. Only the endpoint RevealVariables sets Value.
type VariableStatus struct {
	Name  string
	Value secret.Value `json:",omitzero"`
	SetAt time.Time    `json:",omitzero"`
	SetBy string       `json:",omitempty"`
	State VariableState
}

// VariableState says whether the services of a stack have the value of a variable.
type VariableState string

// These are the states of a variable.
const (
	VariableDeployed VariableState = "deployed" // The last deployment has used this value.
	VariablePending  VariableState = "pending"  // The next deployment is the first that can use this value.
	VariableUnused   VariableState = "unused"   // The Compose files of the last deployment do not use the variable.
)

// VariableChange is a request to change the variables of a stack.
type VariableChange struct {
	Set map[string]secret.Value `json:",omitempty"`
	// Generate names the variables that get a random value, unless they have a value. All of them are marked as generated.
	Generate []string `json:",omitempty"`
	Remove   []string `json:",omitempty"`
	// NoDeploy only stores the change, so that it takes effect in the next deployment.
	NoDeploy bool `json:",omitempty"`
	// DryRun stores nothing.
	DryRun bool `json:",omitempty"`
}

// VariableResult is the response to a VariableChange.
type VariableResult struct {
	// Changed names the variables that were set to a new value or removed.
	Changed []string `json:",omitempty"`
	// Stack is the compose.Stack that the client must deploy to give the services the new values. It is empty if no
	// service changes.
	Stack json.RawMessage `json:",omitempty"`
	// Masked holds the earlier and the new values in the specs of that stack, which the client hides in its output.
	Masked []secret.Value `json:",omitempty"`
	// Git is set instead of Stack if the stack deploys from git. The leader deploys the commit again.
	Git       *GitStack  `json:",omitempty"`
	Questions []Question `json:",omitempty"`
	Warnings  []string   `json:",omitempty"`
}

// A deployment sends a reference as the data of a secret whose content the cluster already has, so that clients never
// get that content. The leader replaces the reference before it stores the secret.
const (
	variableReference = "\x1bshoal:variable:"
	// KeptSecretData stands for the data that the secret has now.
	KeptSecretData = "\x1bshoal:kept"
)

// VariableReference returns the data that stands for the value of a variable of the secret's stack.
func VariableReference(name string) []byte { return []byte(variableReference + name) }

// ReferencedVariable returns the name in a result of VariableReference.
func ReferencedVariable(data []byte) (name string, ok bool) {
	if len(data) < len(variableReference) || string(data[:len(variableReference)]) != variableReference {
		return "", false
	}
	return strings.TrimPrefix(string(data), variableReference), true
}

// StoppedByFileLabel marks a service whose Compose file has stopped it in an automatic deployment. A later automatic
// deployment may start such a service, but not a service that a person has stopped.
const StoppedByFileLabel = "com.shoal.stopped-by-file"
