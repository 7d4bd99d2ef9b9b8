package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for the deployments that the leader runs.
var (
	AnnounceDeployment = declare[None, Announcement, Announced](Spec{
		Name:       "AnnounceDeployment",
		Summary:    "returns the number that orders a deployment or rollback, which the client has yet to build and plan",
		Method:     http.MethodPost,
		Path:       "/shoal/stacks/{name}/announcements",
		Rights:     May(access.Update, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
	DeploymentAttempts = declare[None, None, map[string]api.Origin](Spec{
		Name:    "DeploymentAttempts",
		Summary: "returns the folders of the last day's deployments that are running or have failed without a release, by stack",
		Method:  http.MethodGet,
		Path:    "/shoal/deployment-attempts",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	SubmitDeployment = declare[None, api.DeploymentRequest, api.DeploymentStatus](Spec{
		Name:       "SubmitDeployment",
		Summary:    "stores a deployment or rollback of a stack, which the leader then runs with the caller's rights",
		Method:     http.MethodPost,
		Path:       "/shoal/stacks/{name}/deployments",
		Rights:     Rights{Rule: SomeObjects, Verb: access.Update, OrVerb: access.Create, Kind: access.Services},
		RunsOn:     Leader,
		Repeatable: true,
	})
	PlanDeployment = declare[None, api.DeploymentRequest, api.DeploymentPlan](Spec{
		Name:       "PlanDeployment",
		Summary:    "returns what a deployment or rollback of a stack would do, without changing anything",
		Method:     http.MethodPost,
		Path:       "/shoal/stacks/{name}/deployments/preview",
		Rights:     May(access.Read, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
	Deployments = declare[None, None, []api.DeploymentStatus](Spec{
		Name:    "Deployments",
		Summary: "lists the last deployments of a stack, the newest first",
		Method:  http.MethodGet,
		Path:    "/shoal/stacks/{name}/deployments",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	DeploymentEvents = declare[DeploymentEventsParams, None, api.DeploymentUpdate](Spec{
		Name:    "DeploymentEvents",
		Summary: "returns the status and the log of a deployment",
		Method:  http.MethodGet,
		Path:    "/shoal/deployments/{id}",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	CancelDeployment = declare[None, None, api.DeploymentStatus](Spec{
		Name:    "CancelDeployment",
		Summary: "cancels the deployment of a stack that is in progress, and returns the stack to the previous release",
		Method:  http.MethodPost,
		Path:    "/shoal/stacks/{name}/cancel",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
)

// Announcement is the request body of AnnounceDeployment.
type Announcement struct {
	IsRollback bool `json:",omitempty"`
	// From is the folder that is deployed, if there is one.
	From api.Origin `json:",omitzero"`
}

// Announced is the response body of AnnounceDeployment.
type Announced struct {
	// Number is the value for api.DeploymentHeader and api.DeploymentRequest.Number.
	Number uint64
}

// oldestDeployer is the oldest client that may deploy Compose files. The client converts the files, and decides which ports
// and networks are safe. Before a deployment changes anything, it begins its preview environment, plans or promotes an
// image, or calls an endpoint that only earlier releases have.
const oldestDeployer = api.Version07

// DeploymentEventsParams are the parameters of DeploymentEvents.
type DeploymentEventsParams struct {
	// After leaves out the events up to this position.
	After string `query:"after"`
	// Wait delays the response until there is an event or the deployment has ended, for ten seconds at most.
	Wait bool `query:"wait"`
}
