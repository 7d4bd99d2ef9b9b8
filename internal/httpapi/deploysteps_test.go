package httpapi

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/stacks/executor"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// beforeStep passes a step of a deployment to the runner's hook, and records it if it is a write.
func (r *deploymentRunner) beforeStep(ctx context.Context, stack string, step executor.Step) {
	method, path, body := requestFor(r.node.store.View(), stack, step)
	if path == "" {
		return
	}
	request := write{method: method, path: path}
	if body != nil {
		raw, err := json.Marshal(body)
		if err != nil {
			r.t.Error(err)
		}
		request.body = string(raw)
	}
	if hook := r.hook.Load(); hook != nil {
		(*hook)(ctx, request)
	}
	if ctx.Err() == nil && method != http.MethodGet {
		r.recorder.add(request)
	}
}

// requestFor describes a step in the form of a request. The path is empty for the steps that no test looks at.
func requestFor(v *store.View, stack string, step executor.Step) (method, path string, body any) {
	objects := "/" + string(step.Kind) + "s/"
	switch {
	case step.Verb == access.Create:
		return http.MethodPost, objects + "create", step.Input
	case step.Kind == access.Nodes && step.Name == "":
		return http.MethodGet, "/nodes", nil
	}
	switch in := step.Input.(type) {
	case string:
		if step.Verb == access.Remove {
			return http.MethodDelete, objects + in, nil
		}
		return http.MethodPost, "/shoal" + objects + in + "/enable-ipv6", nil
	case swarm.ServiceSpec:
		if s, exists := v.Services.One(store.ByName, step.Name); exists {
			return http.MethodPost, objects + s.ID + "/update", in
		}
	case swarm.ConfigSpec:
		if f, exists := v.Files(api.Kind(step.Kind)).One(store.ByName, step.Name); exists {
			return http.MethodPost, "/shoal" + objects + f.ID + "/replace", in
		}
	case uint64:
		return http.MethodGet, "/shoal/stacks/" + stack + "/rollback", nil
	case releaseapi.RollbackStep:
		return http.MethodPost, "/shoal/stacks/" + stack + "/rollback", in
	case api.PointRequest:
		return http.MethodPost, "/shoal/stacks/" + stack + "/restore-points", in
	}
	return "", "", nil
}
