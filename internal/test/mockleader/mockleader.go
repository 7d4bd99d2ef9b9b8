// Package mockleader lets a mock of the API plan and run deployments.
package mockleader

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/executor"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// runner plans and runs deployments against a mock API, as the leader does against its own state.
type runner struct {
	mock http.Handler
	// results has an api.DeploymentUpdate for the ID of each deployment.
	results sync.Map
}

// WithDeployments adds the endpoints for deployments to a mock API.
func WithDeployments(mock http.Handler) http.Handler {
	leader := &runner{mock: mock}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+endpoint.PlanDeployment.Path, leader.handle(plan))
	mux.HandleFunc("POST "+endpoint.SubmitDeployment.Path, leader.handle(leader.submit))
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

func (l *runner) handle(answer func(context.Context, *cluster, planner.Input) (any, error)) http.HandlerFunc {
	serve := func(r *http.Request) (any, error) {
		var request api.DeploymentRequest
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			return nil, err
		}
		in, err := planner.InputOf(r.PathValue("name"), &request)
		if err != nil {
			return nil, err
		}
		k, err := newCluster(l.mock, in.Stack.Name)
		if err != nil {
			return nil, err
		}
		return answer(r.Context(), k, in)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		response, err := serve(r)
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			w.WriteHeader(errhttp.ToHTTP(err))
			response = api.ErrorResponse{Message: strings.TrimPrefix(err.Error(), "Error response from daemon: ")}
		}
		_ = json.NewEncoder(w).Encode(response)
	}
}

func plan(ctx context.Context, k *cluster, in planner.Input) (any, error) {
	return planner.DryRun(ctx, k, in)
}

// submit answers when the deployment has ended. It abandons a deployment whose submitter has stopped waiting.
func (l *runner) submit(ctx context.Context, k *cluster, in planner.Input) (_ any, err error) {
	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	log := eventList{abandon: abandon}
	job := executor.Job{Stack: in.Stack.Name, Request: *in.DeploymentRequest, Journal: &log, IsLastAttempt: true}
	if in.RollbackTo == 0 {
		if job.Request, err = planner.Pin(ctx, k, in); err != nil {
			return nil, err
		}
	}
	outcome, err := executor.Run(ctx, k, job)
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	status := api.DeploymentStatus{ID: job.Request.ID, Stack: job.Stack, Phase: api.DeploymentFinished, Result: outcome.Result}
	l.results.Store(status.ID, api.DeploymentUpdate{Status: status, Events: log.events, Error: outcome.Error})
	return status, nil
}

// eventList is an executor.Journal without checkpoints and history.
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

func (*eventList) RevertTarget() decide.RevertTarget { return decide.RevertTarget{} }

func (*eventList) BeginRevert(context.Context, api.ReleaseEnding) error { return nil }
