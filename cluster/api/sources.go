package api

import (
	"encoding/json"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// StackSources holds the sources of the last deployment of a stack.
type StackSources struct {
	Meta
	Stack   string
	Sources ComposeSources
	// Changed names the variables of the last change that needed a deployment, and ChangedFor is the Sequence of that
	// deployment. Its revert undoes the change.
	Changed    []string `json:",omitempty"`
	ChangedFor uint64   `json:",omitempty"`
}

// Kind implements Object.
func (*StackSources) Kind() Kind { return KindStackSources }

// MaxSources limits the size of ComposeSources as JSON, so that they fit into one transaction with the stack's variables.
const MaxSources = 256 << 10

// ComposeSources is what a deployment has read to convert its Compose files. The leader converts them again when a variable
// changes, and gives a later deployment the env files that its checkout does not have. Paths are relative to Dir, and
// have forward slashes.
type ComposeSources struct {
	Dir string `json:",omitempty"`
	// Compose is true for the semantics of Docker Compose.
	Compose bool `json:",omitempty"`
	// Files lists the Compose files in order: paths, "-" for standard input, or keys of Artifacts. It is empty if the
	// files were too large to keep.
	Files    []string `json:",omitempty"`
	Profiles []string `json:",omitempty"`
	// Texts holds the content of Files, and of the files that they include, extend or take labels from.
	Texts map[string]secret.Value `json:",omitempty"`
	// Artifacts is compose.Input.Artifacts as JSON.
	Artifacts json.RawMessage `json:",omitempty"`
	// EnvFiles holds the env files, decrypted. Of those for interpolation, a later file overrides an earlier file.
	EnvFiles []EnvFile `json:",omitempty"`
	// Env holds the variables that came from the environment of the command, or from its flags.
	Env map[string]secret.Value `json:",omitempty"`
	// DataFrom says where each secret got its data from, by the secret's key in the Compose files. It has no data.
	DataFrom map[string]string `json:",omitempty"`

	// NoFailureAction names the services that have an update_config without a failure_action. Their stored specs have
	// Docker's default, pause, which must not turn off the revert of a deployment.
	NoFailureAction []string `json:",omitempty"`

	// Uses names the variables that the files use, whether they are set or not. SecretOnly names other variables, which
	// only provide the content of secrets.
	Uses       []string `json:",omitempty"`
	SecretOnly []string `json:",omitempty"`
	// UsesAll is true if a service has the project's .env file as its env_file, and so gets every variable of the stack.
	UsesAll bool `json:",omitempty"`
	// Variables holds the stack's variables that the deployment has used. The leader adds the values of SecretOnly.
	Variables []Variable `json:",omitempty"`
	// Author has provided Texts and Env. The leader sets it.
	Author Author `json:",omitzero"`

	// Warnings holds the warnings about the files. ShownWarnings has the IDs of the warnings about services that this
	// deployment or an earlier one has shown. The next deployment repeats neither.
	Warnings      []string `json:",omitempty"`
	ShownWarnings []string `json:",omitempty"`
}

// Needs reports whether the result of the Compose files may depend on a variable.
func (s *ComposeSources) Needs(name string) bool {
	return s.UsesAll || slices.Contains(s.Uses, name) || slices.Contains(s.SecretOnly, name)
}

// EnvFile is a file with variables that a deployment has read.
type EnvFile struct {
	Path string
	// Text has only the lines that the deployment needed, unless a service names the file as its env_file.
	Text secret.Value `json:",omitzero"`
	// Interpolates is true if the file provides variables for the Compose files, as .env and --env-file do.
	Interpolates bool `json:",omitempty"`
	// OptionalFrom identifies the machine and the folder that have sent the file, if it is an env_file that no service requires.
	OptionalFrom string `json:",omitempty"`
	// Author has provided the text. The leader sets it.
	Author Author `json:",omitzero"`
}

// StackInputs lists what the cluster can provide to a deployment of a stack. It has no values.
type StackInputs struct {
	// Supported is false if the cluster version is too low to store variables and sources.
	Supported bool
	// Variables names the stack's variables.
	Variables []string `json:",omitempty"`
	// EnvFiles lists the env files of the last deployment, without their text.
	EnvFiles []EnvFile `json:",omitempty"`
	// DataFrom is ComposeSources.DataFrom of the last deployment, and Env has the names in its Env.
	DataFrom map[string]string `json:",omitempty"`
	Env      []string          `json:",omitempty"`
	// RemovedDataFrom is set in place of DataFrom after "down", which has removed the secrets.
	RemovedDataFrom map[string]string `json:",omitempty"`
}

// InputRequest names the StackInputs that a deployment needs.
type InputRequest struct {
	Variables []string `json:",omitempty"`
	EnvFiles  []string `json:",omitempty"`
}

// InputValues is the response to an InputRequest.
type InputValues struct {
	Variables []Variable `json:",omitempty"`
	EnvFiles  []EnvFile  `json:",omitempty"`
	// Earlier holds the values that these variables have in the services now, if they differ. A plan hides them.
	Earlier []secret.Value `json:",omitempty"`
	// Questions are about the inputs whose authors have fewer privileges than the caller.
	Questions []Question `json:",omitempty"`
}

// RenderJob asks the sandbox which services of a stack change with its variables.
type RenderJob struct {
	Stack   string
	Sources ComposeSources
	// Earlier has the sets of variables that the services may have been deployed with, first that of Sources.
	// Variables is the new set.
	Earlier   [][]Variable
	Variables []Variable
	// Services holds the current specs, with the names of networks instead of their IDs.
	Services []swarm.ServiceSpec
}

// RenderResult is the response to a RenderJob.
type RenderResult struct {
	// Stack is a compose.Stack with the services that change, and their dependencies. It may have no services.
	Stack json.RawMessage `json:",omitempty"`
	// Problem says why the variables cannot be deployed.
	Problem string `json:",omitempty"`
}
