package endpoint

import (
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// The endpoints for services, tasks, secrets and configs.
var (
	ReplaceSecret = declare[ReplaceParams, swarm.ConfigSpec, Replacement](Spec{
		Name:       "ReplaceSecret",
		Summary:    "stores a new version of a secret and updates the services that use it",
		Method:     http.MethodPost,
		Path:       "/shoal/secrets/{id}/replace",
		Rights:     May(access.Update, access.Secrets),
		RunsOn:     Leader,
		Repeatable: true,
	})
	ReplaceConfig = declare[ReplaceParams, swarm.ConfigSpec, Replacement](Spec{
		Name:       "ReplaceConfig",
		Summary:    "stores a new version of a config and updates the services that use it",
		Method:     http.MethodPost,
		Path:       "/shoal/configs/{id}/replace",
		Rights:     May(access.Update, access.Configs),
		RunsOn:     Leader,
		Repeatable: true,
	})
	Explain = declare[ExplainParams, None, api.Explanation](Spec{
		Name:        "Explain",
		Summary:     "explains why a service or task is not running, or whether another service may connect to it",
		Method:      http.MethodGet,
		Path:        "/shoal/explain/{ref}",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RebalanceStatus = declare[None, None, api.Rebalance](Spec{
		Name:        "RebalanceStatus",
		Summary:     "lists the tasks that are moving to other nodes",
		Method:      http.MethodGet,
		Path:        "/shoal/rebalance",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	Rebalance = declare[RebalanceParams, None, api.Rebalance](Spec{
		Name:    "Rebalance",
		Summary: "moves tasks to the nodes that the scheduler would choose for them now",
		Method:  http.MethodPost,
		Path:    "/shoal/rebalance",
		Rights:  May(access.Update, access.Nodes),
		RunsOn:  Leader,
	})
	AccessLog = declare[AccessLogParams, None, Stream](Spec{
		Name:          "AccessLog",
		Summary:       "streams the HTTP access log of a service",
		Method:        http.MethodGet,
		Path:          "/shoal/services/{id}/access",
		Rights:        May(access.Read, access.Services),
		RunsOn:        Leader,
		ResponseMedia: MediaMultiplexed,
	})
	ServiceHistory = declare[None, None, []api.RevisionSummary](Spec{
		Name:        "ServiceHistory",
		Summary:     "lists the revisions of a service",
		Method:      http.MethodGet,
		Path:        "/shoal/services/{id}/history",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	JobRuns = declare[None, None, []api.RunSummary](Spec{
		Name:        "JobRuns",
		Summary:     "lists the recent runs of a scheduled job, newest first",
		Method:      http.MethodGet,
		Path:        "/shoal/services/{id}/runs",
		Rights:      May(access.Read, access.Services),
		RunsOn:      Leader,
		AllowsStale: true,
	})
	RunJob = declare[None, None, None](Spec{
		Name:    "RunJob",
		Summary: "starts a run of a job",
		Method:  http.MethodPost,
		Path:    "/shoal/services/{id}/run",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	PullForService = declare[None, PullRequest, PullResult](Spec{
		Name:       "PullForService",
		Summary:    "pulls an image on the node that has a service's data",
		Method:     http.MethodPost,
		Path:       "/shoal/services/{id}/pull",
		Rights:     May(access.Update, access.Services),
		RunsOn:     Leader,
		Repeatable: true,
	})
	CheckRunCommand = declare[None, None, None](Spec{
		Name:    "CheckRunCommand",
		Summary: "checks that a service exists and that the leader can run one-off commands",
		Method:  http.MethodGet,
		Path:    "/shoal/services/{id}/run-like",
		Rights:  May(access.Read, access.Services),
		RunsOn:  Leader,
	})
	RunCommand = declare[None, Stream, Stream](Spec{
		Name:          "RunCommand",
		Summary:       "runs a one-off command with the settings of a service; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/services/{id}/run-like",
		Rights:        May(access.Create, access.Services),
		RunsOn:        LeaderDuplex,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
	RollBackService = declare[ServiceRollbackParams, None, swarm.ServiceUpdateResponse](Spec{
		Name:    "RollBackService",
		Summary: "rolls a service back to a revision",
		Method:  http.MethodPost,
		Path:    "/shoal/services/{id}/rollback",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	PromoteCanary = declare[PromoteParams, None, swarm.ServiceUpdateResponse](Spec{
		Name:    "PromoteCanary",
		Summary: "applies the changes of a canary to its service",
		Method:  http.MethodPost,
		Path:    "/shoal/services/{id}/promote",
		Rights:  May(access.Update, access.Services),
		RunsOn:  Leader,
	})
	TaskOutput = declare[TaskOutputParams, None, Stream](Spec{
		Name:          "TaskOutput",
		Summary:       "streams the output of a task from its node",
		Method:        http.MethodGet,
		Path:          "/shoal/tasks/{id}/output",
		Rights:        May(access.Read, access.Services),
		RunsOn:        Leader,
		ResponseMedia: "application/octet-stream",
	})
	Exec = declare[None, Stream, Stream](Spec{
		Name:          "Exec",
		Summary:       "runs a command in a running task; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/tasks/{id}/exec",
		Rights:        May(access.Exec, access.Services),
		RunsOn:        LeaderDuplex,
		AllowsStale:   true,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
)

// Media types of streams.
const (
	MediaExec        = "application/vnd.shoal.exec"
	MediaMultiplexed = "application/vnd.docker.multiplexed-stream"
)

// ReplaceParams are the parameters of ReplaceSecret and ReplaceConfig.
type ReplaceParams struct {
	// Stay keeps the services in the secret's or config's own stack on the old version of the secret or
	// config, because a deployment is about to update these services anyway.
	Stay bool `query:"stay"`
	// DryRun returns the result without changing anything.
	DryRun bool `query:"dryRun"`
}

// Replacement is the new version of a secret or config.
type Replacement struct {
	ID      string
	Version uint64
	// Services has the names of the services that were updated to the new version.
	Services []string
}

// ExplainParams are the parameters of Explain.
type ExplainParams struct {
	// From names a client service. If From is set, the response explains whether that client can connect to
	// the service that is being explained.
	From string `query:"from"`
}

// RebalanceParams are the parameters of Rebalance.
type RebalanceParams struct {
	// Services has names or IDs of services; empty means all services.
	Services []string `query:"service"`
	// DryRun returns the task moves that a rebalance would make, without starting them.
	DryRun bool `query:"dryRun"`
}

// AccessLogParams are the parameters of AccessLog.
type AccessLogParams struct {
	// Format is common (the default), combined or json.
	Format string `query:"format"`
	// Tail is the number of lines to return from the end, or "all".
	Tail string `query:"tail"`
	// Since is a timestamp, or a duration before now.
	Since string `query:"since"`
	// Until is a timestamp, or a duration before now.
	Until string `query:"until"`
	// Follow keeps the response open for new lines.
	Follow bool `query:"follow"`
}

// ServiceRollbackParams are the parameters of RollBackService.
type ServiceRollbackParams struct {
	// Version is the version of the service that the client has read. It is required.
	Version string `query:"version"`
	// To is the number or name of the service revision to roll back to. It is required.
	To string `query:"to"`
}

// PromoteParams are the parameters of PromoteCanary.
type PromoteParams struct {
	// Canary is the name or ID of the canary service. It is required.
	Canary string `query:"canary"`
}

// TaskOutputParams are the parameters of TaskOutput.
type TaskOutputParams struct {
	// Stdout includes the standard output.
	Stdout bool `query:"stdout"`
	// Stderr includes the standard error.
	Stderr bool `query:"stderr"`
	// Timestamps adds a timestamp to each line.
	Timestamps bool `query:"timestamps"`
	// Details adds the attributes of the log driver to each line.
	Details bool `query:"details"`
	// Grep is a regular expression that lines must match.
	Grep string `query:"grep"`
	// Tail is the number of lines to return from the end, or "all".
	Tail string `query:"tail"`
	// Since is a timestamp, or a duration before now.
	Since string `query:"since"`
	// Until is a timestamp, or a duration before now.
	Until string `query:"until"`
	// Follow keeps the response open for new lines.
	Follow bool `query:"follow"`
}

// PullRequest is the request of PullForService.
type PullRequest struct {
	Image string
}

// PullResult is the response of PullForService.
type PullResult struct {
	// IsPulled is set if the node has the image now.
	IsPulled bool `json:",omitempty"`
	// Error says why the node cannot get the image.
	Error string `json:",omitempty"`
}
