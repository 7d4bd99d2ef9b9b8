package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"

	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/service/deploy"
)

// scriptLeader runs submitted deployments against a mock API, as the leader does against its own API.
type scriptLeader struct {
	cluster *client.Client
	// results has an api.DeploymentUpdate for the ID of each deployment.
	results sync.Map
}

// withDeployments adds the endpoints for deployments to the mock API that is served on a socket.
func withDeployments(mock http.Handler, socket string) http.Handler {
	leader := &scriptLeader{cluster: client.NewUnix(socket)}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /shoal/stacks/{name}/deployments", leader.submit)
	mux.HandleFunc("GET /shoal/deployments/{id}", func(w http.ResponseWriter, r *http.Request) {
		if result, ok := leader.results.Load(r.PathValue("id")); ok {
			_ = json.NewEncoder(w).Encode(result)
			return
		}
		mock.ServeHTTP(w, r)
	})
	mux.Handle("/", mock)
	return mux
}

// submit answers when the deployment has ended.
func (l *scriptLeader) submit(w http.ResponseWriter, r *http.Request) {
	var log eventList
	job := deploy.Job{Stack: r.PathValue("name"), Journal: &log, IsLastAttempt: true}
	if err := json.NewDecoder(r.Body).Decode(&job.Request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	outcome, err := deploy.Deployer{Cluster: l.cluster}.Run(r.Context(), job)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	status := api.DeploymentStatus{ID: job.Request.ID, Stack: job.Stack, Phase: api.DeploymentFinished, Result: outcome.Result}
	l.results.Store(status.ID, api.DeploymentUpdate{Status: status, Events: log, Error: outcome.Error})
	_ = json.NewEncoder(w).Encode(status)
}

// eventList is a deploy.Journal without checkpoints.
type eventList []api.DeploymentEvent

func (l *eventList) Log(event api.DeploymentEvent) { *l = append(*l, event) }

func (*eventList) Save(context.Context, api.DeploymentPhase, []byte) error { return nil }

// defaultAnswers has the responses to the requests of every deployment, for scripts that have no file for them. The keys
// are patterns for filepath.Match.
var defaultAnswers = map[string]string{
	"POST /shoal/objects/preview":     "[]",
	"POST /shoal/stacks/*/releases":   "{}",
	"GET /shoal/stacks/*/deployments": "[]",
	"GET /shoal/stacks/*/inputs":      "{}",
	"GET /shoal/content":              "{}",
	"GET /shoal/volumes":              "[]",
}
