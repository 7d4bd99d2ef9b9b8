// Package mockleader lets a mock of the API plan deployments, and send their writes. It does not wait for services, and
// reverts nothing: the tests in internal/httpapi have the real executor.
package mockleader

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// runner adds deployments to a mock API.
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

func (l *runner) handle(answer func(cluster, planner.Input) (any, error)) http.HandlerFunc {
	serve := func(r *http.Request) (any, error) {
		var request api.DeploymentRequest
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			return nil, err
		}
		in, err := planner.InputOf(r.PathValue("name"), &request)
		if err != nil {
			return nil, err
		}
		k, err := newCluster(r.Context(), l.mock)
		if err != nil {
			return nil, err
		}
		return answer(k, in)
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

func plan(k cluster, in planner.Input) (any, error) {
	made, err := k.plan(in, planner.ForDryRun)
	if err != nil {
		return nil, err
	}
	made.Index = k.index(in.Stack.Name)
	return made.Describe(), nil
}

// submit answers when it has sent the writes of a deployment.
func (l *runner) submit(k cluster, in planner.Input) (any, error) {
	if want := in.Options.IfIndex; want != nil && *want != k.index(in.Stack.Name) {
		return nil, errdefs.ErrFailedPrecondition.WithMessage("the cluster has changed since the plan was made")
	}
	made, err := k.plan(in, planner.ForPinning)
	if err == nil {
		err = made.Refused()
	}
	if err != nil {
		return nil, err
	}
	var update api.DeploymentUpdate
	update.Status = api.DeploymentStatus{ID: in.ID, Stack: in.Stack.Name, Phase: api.DeploymentFinished, Result: api.ReleaseSucceeded}
	for _, op := range made.Operations {
		if !op.Verb.Changes() {
			if op.Service != nil {
				update.Events = append(update.Events, api.DeploymentEvent{Type: api.EventUnchanged, Name: op.Name, ID: op.ID})
			}
			continue
		}
		update.Events = append(update.Events, api.DeploymentEvent(events.Writing(op.Verb, op.StackObject)))
		if err := k.write(op, made.IDs); err != nil {
			update.Status.Result, update.Error = api.ReleaseFailed, &api.DeploymentError{Message: err.Error()}
			break
		}
	}
	l.results.Store(in.ID, update)
	return update.Status, nil
}
