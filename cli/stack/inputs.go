package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

// useCluster makes load complete the files with the stack's variables, and with the values of its last release.
func (f *stackFiles) useCluster(ctx context.Context, in command.Input) {
	isDryRun := f.onlyPlans || slices.Contains(in.Names(), "dry-run") && in.Bool("dry-run")
	f.input.Cluster = func(stack string) (inputs *compose.ClusterInputs) {
		if f.ahead != nil {
			defer f.ahead.start()()
		}
		// Mistakes in the files are reported first, also without a cluster.
		deployer := deploy.Deployer{Cluster: f.cli.Cluster()}
		if of := api.AsPreview(stack).PreviewOf; of != "" && in.Changed("preview") {
			f.preview = &deploy.Preview{Of: of, Name: in.Text("preview"), WithData: in.Bool("with-data")}
		}
		if f.preview != nil {
			inputs, f.withheld, f.clusterErr = deployer.PreviewInputs(ctx, *f.preview)
		} else {
			inputs, f.clusterErr = deployer.Inputs(ctx, stack)
		}
		if inputs != nil && isDryRun {
			f.leaveOutDeniedValues(inputs)
		}
		return inputs
	}
	f.checksEnvironment = isDryRun || slices.Contains(in.Names(), "yes")
	if slices.Contains(in.Names(), "yes") && !in.Bool("dry-run") {
		f.confirm = func(questions []api.Question) error { return f.cli.AskOrWarn(ctx, in, questions) }
	}
}

// leaveOutDeniedValues gives a dry run to a role that may not get the cluster's values. The plan then has only the values of
// this machine.
func (f *stackFiles) leaveOutDeniedValues(inputs *compose.ClusterInputs) {
	fetch := inputs.Fetch
	// The empty request tells a role that gets no value from a role that is denied one value, as its deployment would be.
	isReader := sync.OnceValue(func() bool {
		if _, err := fetch(api.InputRequest{}); !errdefs.IsPermissionDenied(err) {
			return false
		}
		warn(f.cli, "your role may not deploy, so this plan leaves out the variables and env files that the cluster stores: "+
			"it can show changes that a deployment would not make")
		return true
	})
	inputs.Fetch = func(request api.InputRequest) (api.InputValues, error) {
		values, err := fetch(request)
		if !errdefs.IsPermissionDenied(err) || !isReader() {
			return values, err
		}
		for _, path := range request.EnvFiles {
			values.EnvFiles = append(values.EnvFiles, api.EnvFile{Path: path})
		}
		return values, nil
	}
}

// useClusterForCommit is useCluster for the deployment of a git commit, whose questions no person can answer.
func (f *stackFiles) useClusterForCommit(ctx context.Context, job api.GitJob) {
	f.useCluster(ctx, command.Input{})
	all := f.input.Cluster
	f.input.Cluster = func(stack string) *compose.ClusterInputs {
		inputs := all(stack)
		if inputs != nil {
			inputs.Variables = slices.DeleteFunc(inputs.Variables, func(name string) bool { return slices.Contains(job.IgnoredVariables, name) })
		}
		return inputs
	}
	f.confirm = func(questions []api.Question) error { return api.RefuseUnanswered(questions...) }
}

// confirmInputs asks the questions about the values that a project has got from the cluster so far.
func (f *stackFiles) confirmInputs(ctx context.Context, project *compose.Project) error {
	if err := project.CheckEnvironment(); err != nil && f.checksEnvironment {
		return err
	}
	if f.confirm != nil {
		return f.confirm(project.Questions())
	}
	return f.cli.WarnOnce(ctx, project.Questions())
}

// printNotes says which values of a stack come from the cluster.
func (p *printer) printNotes(stack *compose.Stack) {
	for _, note := range stack.Notes {
		if !p.quiet {
			fmt.Fprintln(p.cli.Out, capitalized(note))
		}
	}
}

func capitalized(note string) string { return strings.ToUpper(note[:1]) + note[1:] }
