package stack

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

func releaseCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "history", Args: "STACK", Usage: "List the releases of a stack, and what each changed", Arity: command.One, Run: runHistory,
			Flags: flags.Set{flags.Text("format", "", format.Usage), flags.Bool("no-trunc", "", "Do not truncate output")},
		},
		{
			Name: "rollback", Args: "STACK", Usage: "Return the services, configs and secrets of a stack to an earlier release",
			Flags: rollbackFlags(), Arity: command.One, Run: runRollback,
		},
	}
}

func releasesPath(stack string) string { return "/shoal/stacks/" + url.PathEscape(stack) + "/releases" }

// recordWithin limits how long the history can delay a deployment, before and after it.
const recordWithin = 15 * time.Second

// openRelease is a deployment that the cluster has been told of. No failure to do so fails the deployment.
type openRelease struct {
	*deployment
	report        api.Deployment
	detach, quiet bool
	unknown       bool // the managers keep no releases
}

// beginRelease tells the cluster that the stack is about to change.
func (d *deployment) beginRelease(ctx context.Context, in command.Input) *openRelease {
	r := &openRelease{
		deployment: d, detach: in.Bool("detach"), quiet: in.Bool("quiet"),
		report: api.Deployment{ID: api.NewID(), Source: d.stack.Source, Result: api.ReleaseDeploying},
	}
	_, err := r.send(ctx)
	r.unknown = errdefs.IsNotFound(err)
	return r
}

func (r *openRelease) send(ctx context.Context) (made api.Release, err error) {
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	err = r.Ask(ctx, http.MethodPost, releasesPath(r.stack.Name), r.report, &made)
	return made, err
}

// end has the cluster keep the stack as a release if it has changed, and returns the result of the deployment.
func (r *openRelease) end(ctx context.Context, result error) error {
	if r.unknown {
		return result
	}
	r.report.Result, r.report.After = releaseResult(result, r.detach, ctx.Err() != nil), dependencies(r.stack)
	if result != nil {
		r.report.Problem, _, _ = strings.Cut(r.Decrypted.Error(result).Error(), "\n") // the other lines have logs
	}
	made, err := r.send(context.WithoutCancel(ctx)) // also after Ctrl-C
	switch {
	case err != nil && result == nil:
		r.Warn([]string{"this deployment is not in the history of the stack: " + r.Explain(err)})
	case made.Number != 0 && !r.quiet:
		fmt.Fprintf(r.Out, "Release %d of stack %s: %s\n", made.Number, r.stack.Name, made.Result)
	}
	return result
}

// withdraw ends a rollback that has no plan. As a failure, it would keep the next one from going back.
func (r *openRelease) withdraw(ctx context.Context) {
	if !r.unknown {
		r.report.Result = api.ReleaseUnfinished
		_, _ = r.send(context.WithoutCancel(ctx)) // otherwise, the leader ends it
	}
}

// refusalWithin limits how long a cluster that does not answer delays the error of a deployment.
const refusalWithin = 3 * time.Second

// notBegun returns the error of a deployment that has failed before beginRelease, and tells the cluster if it can:
// "stack deploy || stack rollback" must not take back the release before. stack is "" if its name is unknown.
func notBegun(ctx context.Context, cli *command.CLI, stack string, err error) error {
	if stack != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refusalWithin)
		defer cancel()
		_ = cli.Ask(ctx, http.MethodPost, releasesPath(stack), api.Deployment{ID: api.NewID(), Result: api.ReleaseRefused}, nil)
	}
	return err
}

// namedStack returns the stack that the command line of stack deploy names; "" if it names none.
func namedStack(in command.Input) string {
	names := in.Args
	if isArtifact(names[0]) {
		names = names[1:]
	}
	switch {
	case len(names) != 1 || validStacks(names) != nil:
		return ""
	case in.Changed("preview"):
		return api.PreviewStack(names[0], in.Text("preview"))
	}
	return names[0]
}

// releaseResult returns what the history says of a deployment that ended with an error, or with none.
func releaseResult(err error, detached, interrupted bool) api.ReleaseResult {
	var exit command.ExitError
	errors.As(err, &exit)
	switch {
	case err == nil && (detached || interrupted):
		return api.ReleaseConverging
	case err == nil:
		return api.ReleaseSucceeded
	case interrupted:
		return api.ReleaseUnfinished
	case exit.Code == command.ExitRolledBack:
		return api.ReleaseRolledBack
	case exit.Code == command.ExitUnplaceable:
		return api.ReleaseUnplaceable
	case exit.Code == command.ExitTimedOut:
		return api.ReleaseTimedOut
	}
	return api.ReleaseFailed
}

// dependencies returns the depends_on of all services, by their names in the cluster.
func dependencies(stack *compose.Stack) map[string][]api.Dependency {
	names, out := map[string]string{}, map[string][]api.Dependency{}
	for _, s := range stack.Services {
		names[s.Key] = s.Spec.Name
	}
	for _, s := range stack.Services {
		var list []api.Dependency
		for _, d := range s.After {
			if name := names[d.Key]; name != "" && d.Condition != compose.Applied { // that order held for this deployment alone
				list = append(list, api.Dependency{Service: name, Condition: string(d.Condition), Optional: d.Optional})
			}
		}
		out[s.Spec.Name] = list
	}
	return out
}

// forget has the cluster remove what it keeps of a stack whose services were removed: its releases, and the rest of a
// preview. It reports whether the stack is one. If this fails, the leader does the same later.
func forget(ctx context.Context, cli *command.CLI, stack string) (preview bool) {
	var answer struct{ Preview bool }
	if err := cli.Ask(ctx, http.MethodDelete, releasesPath(stack), nil, &answer); err == nil && answer.Preview {
		fmt.Fprintf(cli.Out, "Removing preview %s with its volumes\n", stack)
	}
	return answer.Preview
}

// olderManagers explains the answer of a leader that lacks a route.
func olderManagers(err error, what string) error {
	if errdefs.IsNotFound(err) {
		return fmt.Errorf("a manager runs an older version of shoal, which knows no %s: upgrade the managers first", what)
	}
	return err
}
