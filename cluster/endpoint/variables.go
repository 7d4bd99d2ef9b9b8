package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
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
)
