package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The endpoints for the variables of stacks, and for what a deployment needs to know about earlier deployments.
var (
	Variables = declare[None, None, []api.VariableStatus](Spec{
		Name:        "Variables",
		Summary:     "lists the variables of a stack, without their values",
		Method:      http.MethodGet,
		Path:        "/shoal/stacks/{name}/variables",
		Rights:      May(access.Read, access.Variables),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RevealVariables = declare[None, None, []api.VariableStatus](Spec{
		Name:    "RevealVariables",
		Summary: "lists the variables of a stack with their values, and records that in the audit log",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/variables/reveal",
		Rights:  May(access.Reveal, access.Variables),
		RunsOn:  Leader,
	})
	ChangeVariables = declare[None, api.VariableChange, api.VariableResult](Spec{
		Name:    "ChangeVariables",
		Summary: "sets and removes variables of a stack, and returns the services that the client must deploy",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/variables",
		Rights:  May(access.Update, access.Variables),
		RunsOn:  Leader,
	})
	StackInputs = declare[None, None, api.StackInputs](Spec{
		Name:    "StackInputs",
		Summary: "lists the variables, env files and secrets that the cluster can provide to a deployment of a stack",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/inputs",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	UseStackInputs = declare[None, api.InputRequest, api.InputValues](Spec{
		Name:    "UseStackInputs",
		Summary: "returns the variables and env files that a deployment writes into specs, and records that in the audit log",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/inputs",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	DryRunSources = declare[None, api.ComposeSources, []EnvFileChange](Spec{
		Name:    "DryRunSources",
		Summary: "names the variables that the env files of a deployment would change, without changing anything",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/sources/preview",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	DeployedValues = declare[None, None, PrivateValues](Spec{
		Name:    "DeployedValues",
		Summary: "lists the values of env files and variables that are in the specs of a stack, and that a dry run hides",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/deployed-values",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	ManualChanges = declare[None, None, []api.ManualChange](Spec{
		Name:    "ManualChanges",
		Summary: "lists the fields of a stack's services that were last changed outside a deployment",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/manual-changes",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
)

// PrivateValues holds values that are in the specs of services, but must not appear in a dry run.
type PrivateValues struct{ Values []secret.Value }

// EnvFileChange names the variables to which an env file gives other values than the last deployment did.
type EnvFileChange struct {
	Path      string
	Variables []string
	// IsNew is true if the last deployment took no values from the file.
	IsNew bool `json:",omitempty"`
}
