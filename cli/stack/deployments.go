package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/suggest"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func deploymentCommands() []command.Spec {
	return []command.Spec{
		{
			Name: "deployments", Args: "STACK", Usage: "List the last deployments of a stack", Arity: command.One, Run: runDeployments,
			Flags:    flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag()},
			Examples: deploymentsExamples,
		},
		{
			Name: "watch", Args: "STACK", Usage: "Show the log of a deployment, and wait for its result", Arity: command.One, Run: runWatch,
			Flags: flags.Set{
				flags.Text("deployment", "", `ID of the deployment, as shown by "stack deployments"`).WithDefault("the last one"),
				flags.Bool("quiet", "q", "Suppress progress output"),
			},
			Examples: watchExamples,
		},
		{
			Name: "cancel", Args: "STACK", Usage: "Cancel the running deployment or build of a stack, and return to the previous release",
			Arity: command.One, Run: runCancel,
			Flags: flags.Set{
				flags.Bool("detach", "d", "Exit immediately instead of waiting for the rollback"),
				flags.Bool("quiet", "q", "Suppress progress output"),
			},
			Examples: cancelExamples,
		},
	}
}

// stackDeployments returns the deployments of the stack that a command names, the newest first. There is at least one.
func stackDeployments(ctx context.Context, cli *command.CLI, in command.Input) ([]api.DeploymentStatus, error) {
	if err := validStacks(in.Args); err != nil {
		return nil, err
	}
	name := in.Args[0]
	all, err := cli.Cluster().Deployments(ctx, name)
	if err == nil && len(all) == 0 {
		err = suggest.UnknownStack(name, fmt.Errorf("stack %s has no stored deployments: see 'shoal stack ls' and 'shoal stack history %[1]s'", name))
	}
	return all, err
}

func runDeployments(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := stackDeployments(ctx, cli, in)
	if err != nil {
		return err
	}
	return cli.PrintTable(deploymentsTable(all, in.Bool("no-trunc")), in.Text("format"))
}

// shortID is the length of a deployment's ID in a list.
const shortID = 12

func deploymentsTable(all []api.DeploymentStatus, full bool) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Created": "CREATED", "Time": "TIME", "Who": "WHO", "Source": "SOURCE", "Commit": "COMMIT", "Phase": "PHASE",
			"Result": "RESULT", "Release": "RELEASE", "Problem": "PROBLEM",
		},
		Default:  "{{.ID}}\t{{.Created}}\t{{.Who}}\t{{.Source}}\t{{.Commit}}\t{{.Phase}}\t{{.Result}}\t{{.Release}}\t{{.Problem}}",
		Optional: []string{"Who", "Commit"}, Wrapped: "Problem",
	}
	for _, d := range all {
		id, source, problem, release := d.ID, describeSource(d.Source, d.RollbackTo), d.Problem, ""
		if !full {
			id, source, problem = id[:min(len(id), shortID)], shortDigests(source), format.Shorten(problem, 80)
		}
		if d.Release != 0 {
			release = fmt.Sprint(d.Release)
		}
		t.Rows = append(t.Rows, format.Row{
			"ID": id, "Created": units.HumanDuration(time.Since(d.Time)) + " ago", "Time": d.Time.Format(time.RFC3339),
			"Who": d.Who, "Source": source, "Commit": describeCheckout(d.Checkout, full), "Phase": string(d.Phase),
			"Result": string(d.Result), "Release": release, "Problem": problem,
			"Raw": format.Raw{
				"ID": d.ID, "Release": d.Release, "ReturnedTo": d.ReturnedTo, "CreatedAt": format.Timestamp(d.Time), "Checkout": d.Checkout,
			},
		})
	}
	return t
}

func runWatch(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := stackDeployments(ctx, cli, in)
	if err != nil {
		return err
	}
	prefix := in.Text("deployment")
	all = slices.DeleteFunc(all, func(d api.DeploymentStatus) bool { return !strings.HasPrefix(d.ID, prefix) })
	if len(all) == 0 || len(all) > 1 && prefix != "" {
		return fmt.Errorf("--deployment %s: matches %d deployments of stack %s: see 'shoal stack deployments %[3]s'", prefix, len(all), in.Args[0])
	}
	out := newPrinter(cli, in)
	return out.result(out.deployer().Watch(ctx, all[0]))
}

func runCancel(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := validStacks(in.Args); err != nil {
		return err
	}
	out := newPrinter(cli, in)
	out.useScreen(in, in.Args[0])
	return out.finish(ctx, out.deployer().Cancel(ctx, in.Args[0], deploy.Options{Detach: in.Bool("detach")}))
}
