package compose

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/stack"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// checkEditedFiles refuses a restart that would not get edited files. With Docker Compose, a restart reads them.
func (p *project) checkEditedFiles(ctx context.Context, in command.Input, services []*deployed) error {
	services = filter(services, func(s *deployed) bool { return !p.isOrphan(s) && len(filesOf(s.Spec)) > 0 })
	if !p.hasFiles() || len(services) == 0 {
		return nil
	}
	plan := p.planSilently(ctx, in, services)
	if plan == nil {
		return nil
	}
	var edited []string
	for _, s := range services {
		edited = append(edited, editedFiles(plan, s.Spec)...)
	}
	slices.Sort(edited)
	if len(edited) == 0 {
		return nil
	}
	return fmt.Errorf(`nothing was restarted, because a restart does not send edited files to the nodes: to deploy %s, use "up -d" instead `+
		`of "restart"; "shoal service restart" restarts a service with the deployed files`, strings.Join(slices.Compact(edited), ", "))
}

// editedFiles returns the existing secrets and configs of a service whose content a plan changes. Project files have the
// name of their path.
func editedFiles(plan *deploy.Plan, spec swarm.ServiceSpec) (names []string) {
	used := slices.Concat(api.FileIDs(spec.TaskTemplate.ContainerSpec))
	for _, step := range plan.Steps {
		isReplaced := func(c api.PlannedChange) bool {
			return c.Kind == string(step.Kind) && c.Name == step.Name && c.Action == planner.Replace
		}
		if slices.Contains(used, step.ID) && slices.ContainsFunc(plan.Changes, isReplaced) {
			names = append(names, cmp.Or(step.ProjectPath, string(step.Kind)+" "+step.Name))
		}
	}
	return slices.Compact(names)
}

// planSilently returns the plan of "up" for some services, without builds and registries, or nil if there is no such plan.
func (p *project) planSilently(ctx context.Context, in command.Input, services []*deployed) (plan *deploy.Plan) {
	out, errs := p.cli.Out, p.cli.Err
	p.cli.Out, p.cli.Err = io.Discard, io.Discard
	defer func() { p.cli.Out, p.cli.Err = out, errs }()
	in = forStack(in, nil)
	for _, s := range services {
		in.Args = append(in.Args, s.key)
	}
	for _, flag := range []string{"dry-run", "no-build", "no-deps", "yes"} {
		in = withFlag(in, flag)
	}
	// The error is ignored, because a restart needs neither deployable files nor the right to deploy.
	_ = stack.Up(ctx, p.cli, in, stack.UpHooks{NoRelease: true, DeploysNothing: true, Edit: func(d stack.Deployment) (err error) {
		d.Options.ResolveImage, d.Options.RegistryAuth = planner.ResolveNever, nil
		d.Options.OneOff = true // The owners of the files in this checkout are not edits.
		plan, err = d.Deployer.Plan(ctx, d.Stack, d.Options)
		d.Stack.Services = nil
		return err
	}})
	return plan
}
