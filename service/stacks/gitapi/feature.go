package gitapi

import (
	"context"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/git"
)

// Feature returns the API endpoints and the background job for deploying stacks from git. The caller need not
// set leader.Control, the handle to the cluster state, because the job sets it when it starts.
func Feature(leader Leader) feature.Feature {
	run := func(ctx context.Context, c *control.Control) error {
		bound := leader
		bound.Control = c
		return bound.Run(ctx)
	}
	return feature.Feature{
		Endpoints: []feature.Handler{
			feature.Show(endpoint.GitStacks, List),
			feature.Submit(endpoint.SetGitStack, Follow),
			feature.Handle(endpoint.UpdateGitStack, refusingPlainHTTP(Update)),
			feature.Handle(endpoint.PlanGitStack, refusingPlainHTTP(Plan)),
			feature.Find(endpoint.GitStack, Inspect),
			feature.Act(endpoint.RemoveGitStack, Unfollow),
		},
		Jobs: []feature.Job{{Name: "git deployments", Run: run}},
	}
}

type changeInput = feature.Input[endpoint.GitChangeParams, api.GitChange]

// refusingPlainHTTP returns a handler that refuses to send a secret unencrypted, unless the request allows that. A
// warning in the response would be too late. SetGitStack has no such check, because it has no parameter for that
// consent. Its callers must warn the user before they send the request.
func refusingPlainHTTP[Response any](
	answer func(context.Context, *control.Control, string, api.GitChange) (Response, error),
) func(context.Context, *control.Control, changeInput) (Response, error) {
	return func(ctx context.Context, c *control.Control, in changeInput) (none Response, err error) {
		if warning := git.PlainHTTPWarning(&in.Body.GitSpec); warning != "" && !in.Params.AllowHTTP {
			return none, control.Invalid("with these settings, %s: use an https:// URL, or add the parameter allow-http=true", warning)
		}
		return answer(ctx, c, in.Ref, in.Body)
	}
}
