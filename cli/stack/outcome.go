package stack

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// outcome is what --format prints for a deployment or a rollback.
type outcome struct {
	Stack  string
	Result api.ReleaseResult
	// Release is the release that the command has made, or 0. Running is the release that the stack runs afterwards.
	Release, Running uint64
	// Services names the services that the plan has changed.
	Services []string
	URLs     []string
	Error    string

	// hasChanges is set if the plan changes any object, and hasBegun if the plan was accepted.
	hasChanges, hasBegun bool
	isDetached           bool
}

func (o *outcome) record(event events.Event) {
	switch e := event.(type) {
	case deploy.Applying:
		o.hasBegun, o.hasChanges = true, !e.Plan.Empty()
		for _, op := range e.Plan.Steps {
			if op.Kind == api.KindService && outcomes[planner.Verb(op.Verb)] != "" && !slices.Contains(o.Services, op.Name) {
				o.Services = append(o.Services, op.Name)
			}
		}
	case events.Entry:
		if e.Type == api.EventReleased && e.Release.Reverts == "" {
			o.Release = e.Release.Number
		}
	case deploy.Detached:
		o.isDetached = true
	}
}

// resultOf returns the result of a deployment that has begun, and has returned err.
func resultOf(err error) api.ReleaseResult {
	rollout, isRollout := errors.AsType[*events.RolloutError](err)
	switch code := api.ReasonOf(err).Code; {
	case err == nil:
		return api.ReleaseSucceeded
	case isRollout:
		return rollout.Result
	case code == api.ReasonCanceled:
		return api.ReleaseCanceled
	case code == api.ReasonSuperseded:
		return api.ReleaseSuperseded
	}
	return api.ReleaseFailed
}

// withOutcome calls run, and prints the outcome if the command has --format. A dry run prints its plan instead.
func withOutcome(ctx context.Context, cli *command.CLI, in command.Input, run func(*outcome) error) error {
	o := &outcome{Services: []string{}, URLs: []string{}}
	if in.Bool("dry-run") {
		return run(o)
	}
	return cli.WithResult(in, func() error { return run(o) }, func(err error) any {
		switch {
		case err != nil && !o.hasBegun:
			o.Result = api.ReleaseRefused
		case o.isDetached && (err == nil || errors.Is(err, command.ErrInterrupted)):
			o.Result = api.ReleaseConverging
		case o.Result == "":
			o.Result = resultOf(err)
		}
		if err != nil {
			o.Error = cli.Explain(cli.Decrypted.Error(err))
		}
		o.addState(ctx, cli)
		return o
	})
}

// addState adds what runs now, as far as the cluster answers and the user may read it.
func (o *outcome) addState(ctx context.Context, cli *command.CLI) {
	if o.Stack == "" {
		return
	}
	if history, err := cli.Cluster().Releases(ctx, o.Stack); err == nil && len(history) > 0 {
		o.Running = history[0].Running()
	}
	services, err := stackServices(ctx, cli, o.Stack)
	if err != nil {
		return
	}
	routes, err := cli.Cluster().HTTPRoutes(ctx)
	if err != nil {
		return
	}
	for _, s := range services {
		for _, r := range routes {
			if r.Service == s.Spec.Name {
				o.URLs = append(o.URLs, slices.DeleteFunc(routeURLs(r), func(url string) bool { return !strings.HasPrefix(url, "http") })...)
			}
		}
	}
	slices.Sort(o.URLs)
	o.URLs = slices.Compact(o.URLs)
}

// finish is printer.result for a command that may use a screen. There, a failure also says what runs now.
func (p *printer) finish(ctx context.Context, err error) error {
	p.outcome.Result = resultOf(err)
	p.outcome.isDetached = p.outcome.isDetached || p.detach
	if p.screen == nil {
		return p.result(err)
	}
	if drawErr := p.screen.close(err); p.err == nil {
		p.err = drawErr
	}
	stack := p.screen.services.stack
	rollout, isRollout := errors.AsType[*events.RolloutError](err)
	switch {
	case err == nil || ctx.Err() != nil:
	case isRollout && rollout.Result != api.ReleaseTimedOut:
		rollout.Next = strings.TrimSpace(rollout.Next+"\n"+describeRunning(ctx, p.cli, stack)) + "\nFull log: shoal stack watch " + stack
	case p.screen.hasFailedBuild:
		err = fmt.Errorf("%w\nNo service was changed: fix the build, and deploy again.\n%s", err, describeRunning(ctx, p.cli, stack))
	}
	return p.result(err)
}

// finishWithEndpoints is finish for the commands that print the URLs of the stack only on a screen.
func (p *printer) finishWithEndpoints(ctx context.Context, err error) error {
	if err := p.finish(ctx, err); err != nil || p.screen == nil || !p.outcome.hasBegun {
		return err
	}
	return printEndpoints(ctx, p.cli, p.screen.services.stack, p.stackState())
}

// stackState completes the sentence "Stack NAME is". A screen has no other line that says that nothing has changed.
func (p *printer) stackState() string {
	if p.screen != nil && !p.outcome.hasChanges && p.outcome.Release == 0 {
		return "up to date"
	}
	return "up"
}

// describeRunning says which release a stack runs, and how many tasks of each service. It returns "" if that is unknown.
func describeRunning(ctx context.Context, cli *command.CLI, stack string) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	history, err := cli.Cluster().Releases(ctx, stack)
	if err != nil || len(history) == 0 {
		return ""
	}
	text := "Running now: " + decide.DescribeState(history, history[0].Number)
	overview, err := cli.Cluster().Overview(ctx, endpoint.ServiceFilter{})
	if err != nil {
		return text
	}
	var tasks []string
	for _, s := range overview.Services {
		if s.Stack == stack && !strings.HasSuffix(s.Mode, "job") {
			tasks = append(tasks, fmt.Sprintf("%s %d/%d", strings.TrimPrefix(s.Name, stack+"_"), s.Running, s.Desired))
		}
	}
	if len(tasks) == 0 {
		return text
	}
	slices.Sort(tasks)
	return text + " (" + strings.Join(tasks, ", ") + ")"
}
