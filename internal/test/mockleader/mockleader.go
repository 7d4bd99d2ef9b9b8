// Package mockleader lets a mock of the API run deployments.
package mockleader

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// runner runs submitted deployments against a mock API, as the leader does against its own API.
type runner struct {
	cluster *client.Client
	// results has an api.DeploymentUpdate for the ID of each deployment.
	results sync.Map
}

// WithDeployments adds the endpoints for deployments to a mock API.
func WithDeployments(mock http.Handler) http.Handler {
	leader := &runner{cluster: client.New("http://shoal", inprocess.Transport{Handler: mock})}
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

// submit answers when the deployment has ended. It abandons a deployment whose submitter has stopped waiting.
func (l *runner) submit(w http.ResponseWriter, r *http.Request) {
	ctx, abandon := context.WithCancel(r.Context())
	defer abandon()
	log := eventList{abandon: abandon}
	job := deploy.Job{Stack: r.PathValue("name"), Journal: &log, IsLastAttempt: true}
	if err := json.NewDecoder(r.Body).Decode(&job.Request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	outcome, err := deploy.Deployer{Cluster: l.cluster}.Run(ctx, job)
	if err != nil && ctx.Err() == nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	status := api.DeploymentStatus{ID: job.Request.ID, Stack: job.Stack, Phase: api.DeploymentFinished, Result: outcome.Result}
	l.results.Store(status.ID, api.DeploymentUpdate{Status: status, Events: log.events, Error: outcome.Error})
	_ = json.NewEncoder(w).Encode(status)
}

// eventList is a deploy.Journal without checkpoints.
type eventList struct {
	events  []api.DeploymentEvent
	abandon func()
}

func (l *eventList) Log(event api.DeploymentEvent) {
	l.events = append(l.events, event)
	if event.Type == api.EventStopWaiting {
		l.abandon()
	}
}

func (*eventList) Save(context.Context, api.DeploymentPhase, []byte) error { return nil }
