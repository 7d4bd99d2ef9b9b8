package stack

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/internal/api"
)

func rollbackFlags() flags.Set {
	return flags.Set{
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the stack services to converge"),
		flags.Bool("quiet", "q", "Suppress progress output"),
		flags.Duration("timeout", "Stop waiting after this time, with exit code 4").WithDefault("none"),
		flags.Var("to", "", "release", `The release to return to, as "stack history" numbers it`, releaseNumber).WithDefault("the last one that worked"),
	}
}

func releaseNumber(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, errors.New(`must be the number of a release: see "shoal stack history"`)
	}
	return n, nil
}

// rollback is a deployment whose services the cluster takes from a release.
type rollback struct {
	*deployment
	plan    api.Rollback
	changes map[string]bool // by the names of the services
}

func runRollback(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	r := rollback{deployment: newDeployment(cli, &compose.Stack{Name: in.Args[0]}, in), changes: map[string]bool{}}
	r.warnIfFollowed(ctx)
	release := r.beginRelease(ctx, in) // first, as the default depends on what has happened since the last release
	path := fmt.Sprintf("%s?to=%d", r.path(), flags.Get[uint64](in.Set, "to"))
	if err := cli.Ask(ctx, http.MethodGet, path, nil, &r.plan); err != nil {
		release.withdraw(ctx)
		return olderManagers(err, "releases")
	}
	release.report.RollbackTo = r.plan.To.Number
	_, _ = release.send(ctx) // for the history, in case this client is lost
	if err := r.prepare(ctx); err != nil {
		return release.end(ctx, err)
	}
	w := watch{
		deployment: r.deployment, applyWith: r.restore, quiet: in.Bool("quiet"), detach: in.Bool("detach"),
		timeout: flags.Get[time.Duration](in.Set, "timeout"),
	}
	return release.end(ctx, w.run(ctx))
}

func (r *rollback) path() string {
	return "/shoal/stacks/" + url.PathEscape(r.stack.Name) + "/rollback"
}

// prepare checks the rollback, removes the services that were added since, and brings back what the others need.
func (r *rollback) prepare(ctx context.Context) error {
	gone, err := r.read(ctx)
	if err != nil {
		return err
	}
	if err := r.check(ctx, gone); err != nil {
		return fmt.Errorf("stack %s cannot return to release %d, and nothing was changed:\n%w", r.stack.Name, r.plan.To.Number, err)
	}
	fmt.Fprintf(r.Out, "Rolling back stack %s to release %d\n", r.stack.Name, r.plan.To.Number)
	if err := removeParts(ctx, r.CLI, parts{services: gone}); err != nil {
		return err
	}
	if err := r.createNetworks(ctx); err != nil {
		return err
	}
	for _, f := range r.plan.Files {
		fmt.Fprintf(r.Out, "Returning %s %s to version %d\n", f.Kind, f.Name, f.Version)
		if _, err := r.step(ctx, f.Kind, f.Name); err != nil {
			return err
		}
	}
	return nil
}

// read makes a stack of the plan, and returns the services that have to go.
func (r *rollback) read(ctx context.Context) (gone []swarm.Service, err error) {
	key := func(name string) string {
		if key, ok := strings.CutPrefix(name, r.stack.Name+"_"); ok {
			return key
		}
		return "/" + name // made by hand: web must differ from shop_web
	}
	for _, s := range r.plan.Services {
		r.changes[s.Spec.Name] = s.Changes
	}
	for _, s := range r.plan.Services {
		service := compose.Service{Key: key(s.Spec.Name), Spec: s.Spec}
		for _, d := range s.After {
			if _, ok := r.changes[d.Service]; ok { // otherwise, it had been removed by hand
				service.After = append(service.After, compose.Dependency{Key: key(d.Service), Condition: compose.Condition(d.Condition), Optional: d.Optional})
			}
		}
		r.stack.Services = append(r.stack.Services, service)
	}
	for _, n := range r.plan.Networks {
		r.stack.Networks = append(r.stack.Networks, compose.Network{Name: n.Name, Options: n.CreateOptions})
	}
	r.created.Networks = r.plan.Networks

	services, err := r.Client.ServiceList(ctx, swarm.ServiceListOptions{Filters: ofStack(r.stack.Name)})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(services, func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	for _, s := range services {
		if slices.Contains(r.plan.Remove, s.Spec.Name) {
			gone = append(gone, s)
		} else {
			r.had[s.Spec.Name] = s
		}
	}
	r.order()
	tasks, err := r.Client.TaskList(ctx, swarm.TaskListOptions{Filters: ofStack(r.stack.Name)})
	for _, t := range tasks {
		r.failed[t.ID] = api.Terminal(t.Status.State)
	}
	return gone, err
}

// check returns what the cluster would refuse: rights, quotas, policies and ports may have changed since. It
// prints the warnings, such as that a volume loses its replicas.
func (r *rollback) check(ctx context.Context, gone []swarm.Service) error {
	order, err := r.stack.Order()
	if err != nil {
		return err
	}
	var wishes []api.PreviewRequest
	for _, s := range gone {
		wishes = append(wishes, removal(s))
	}
	for _, s := range order {
		if r.changes[s.Spec.Name] {
			wishes = append(wishes, api.PreviewRequest{ID: r.had[s.Spec.Name].ID, Spec: s.Spec})
		}
	}
	previews, err := r.previews(ctx, wishes)
	if err != nil {
		return err
	}
	for i, p := range previews {
		if p.Refused != "" {
			err = errors.Join(err, fmt.Errorf("service %s: %s", wishes[i].Spec.Name, p.Refused))
		}
	}
	if err != nil {
		return err
	}
	for i, p := range previews {
		for _, warning := range p.Warnings {
			r.Warn([]string{fmt.Sprintf("service %s: %s", wishes[i].Spec.Name, warning)})
		}
	}
	return nil
}

// restore has the cluster return a service to the release.
func (r *rollback) restore(ctx context.Context, s compose.Service) (applied, error) {
	name := s.Spec.Name
	had, exists := r.had[name]
	switch {
	case !exists:
		fmt.Fprintln(r.Out, "Creating service", name)
	case r.changes[name]:
		fmt.Fprintf(r.Out, "Updating service %s (id: %s)\n", name, had.ID)
	default:
		fmt.Fprintf(r.Out, "Updating service %s (id: %s): nothing to change\n", name, had.ID)
		return applied{id: had.ID, before: had.UpdateStatus}, nil
	}
	id, err := r.step(ctx, api.KindService, name)
	return applied{id: id, changed: true, before: had.UpdateStatus}, err
}

func (r *rollback) step(ctx context.Context, kind api.Kind, name string) (id string, err error) {
	var done struct{ ID string }
	if err := r.Ask(ctx, http.MethodPost, r.path(), api.RollbackStep{To: r.plan.To.Number, Kind: kind, Name: name}, &done); err != nil {
		return "", fmt.Errorf("failed to roll back %s %s: %w", kind, name, err)
	}
	return done.ID, nil
}
