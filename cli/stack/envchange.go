package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

func runEnvSet(ctx context.Context, cli *command.CLI, in command.Input) error {
	change := api.VariableChange{Set: map[string]secret.Value{}}
	var typed []string
	for _, arg := range in.Args {
		name, value, hasValue := strings.Cut(arg, "=")
		switch {
		case hasValue:
			change.Set[name] = secret.New(value)
		case in.Bool("generate"):
			change.Generate = append(change.Generate, name)
		default:
			typed = append(typed, name)
		}
	}
	switch {
	case in.Bool("generate") && len(change.Generate) == 0:
		return errors.New("--generate needs a NAME without a value")
	case len(typed) > 0 && len(in.Args) > 1: // The error does not quote the argument, which may be a value.
		return errors.New("each argument must be NAME=VALUE; only a single NAME takes its value from standard input")
	}
	stack, err := envStack(ctx, cli, in)
	if err != nil {
		return err
	}
	if len(typed) > 0 {
		if change.Set[typed[0]], err = readValue(cli, typed[0]); err != nil {
			return err
		}
	}
	return changeVariables(ctx, cli, in, stack, change)
}

// readValue reads the value of a variable from standard input, without the line breaks at its end. A terminal does not show it.
func readValue(cli *command.CLI, name string) (secret.Value, error) {
	var value []byte
	var err error
	if cli.ReadsTerminal() {
		value, err = cli.AskHidden("Value of " + name + ": ")
	} else if value, err = cli.ReadFrom("-"); err == nil {
		value, err = userfile.Text("stdin", value)
	}
	if err != nil {
		return secret.Value{}, err
	}
	text := strings.TrimRight(string(value), "\r\n")
	if text == "" {
		return secret.Value{}, fmt.Errorf("no value was given for %s: to set an empty value, write %[1]s=", name)
	}
	return secret.New(text), nil
}

func runEnvRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	stack, err := envStack(ctx, cli, in)
	if err != nil {
		return err
	}
	return changeVariables(ctx, cli, in, stack, api.VariableChange{Remove: slices.Compact(slices.Sorted(slices.Values(in.Args)))})
}

func runEnvImport(ctx context.Context, cli *command.CLI, in command.Input) error {
	file := in.Args[0]
	content, err := cli.ReadFrom(file)
	if err != nil {
		return err
	}
	values, warnings, err := compose.ImportEnvFile(file, content, keysFor(cli, in))
	if err != nil {
		return err
	}
	warn(cli, warnings...)
	if len(values) == 0 {
		return fmt.Errorf("%s has no variables to import", file)
	}
	stack, err := envStack(ctx, cli, in)
	if err != nil {
		return err
	}
	return changeVariables(ctx, cli, in, stack, api.VariableChange{Set: secret.MapValues(values, secret.New)})
}

// changeVariables stores a change, and waits for the deployment that applies it.
func changeVariables(ctx context.Context, cli *command.CLI, in command.Input, stack string, change api.VariableChange) error {
	for name, value := range change.Set {
		if !utf8.ValidString(value.Reveal()) { // JSON would replace the invalid bytes.
			return fmt.Errorf("the value of variable %s is not text: put binary data into a secret", name)
		}
	}
	change.NoDeploy = in.Bool("no-deploy")
	if in.Bool("previews") && !in.Bool("dry-run") { // The client has nothing to deploy.
		result, err := cli.Cluster().ChangeVariables(ctx, stack, change)
		if err == nil && !in.Bool("quiet") {
			fmt.Fprintln(cli.Out, describeChange(stack, change, result.Changed))
		}
		return err
	}
	out := newPrinter(cli, in)
	deployer := out.deployer()
	if in.Bool("dry-run") {
		return showVariablePlan(ctx, cli, deployer, stack, change)
	}
	deployer.OnEvent = func(e events.Event) {
		if stored, ok := e.(deploy.VariablesChanged); ok && !out.quiet {
			fmt.Fprintln(cli.Out, describeChange(stack, change, stored.Changed))
		}
		out.show(e)
	}
	options := deploy.Options{Detach: in.Bool("detach"), Timeout: flags.Get[time.Duration](in.Set, "timeout")}
	options.OnlyNewWarnings = true
	out.useScreen(in, stack)
	result, err := deployer.ChangeVariables(ctx, stack, change, options)
	if err := out.finishWithEndpoints(ctx, err); err != nil || result.Git == nil || options.Detach {
		return err
	}
	return command.InterruptAfter(ctx, options.Timeout, func(ctx context.Context) error {
		return awaitCommit(ctx, cli, *result.Git, out.quiet)
	})
}

// describeChange says which variables have changed.
func describeChange(stack string, change api.VariableChange, changed []string) string {
	var parts []string
	add := func(what string, names []string, hasChanged bool) {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(changed, name) != hasChanged })
		if len(names) > 0 {
			parts = append(parts, what+" "+strings.Join(names, ", "))
		}
	}
	set := slices.Sorted(maps.Keys(change.Set))
	add("set", set, true)
	add("generated", change.Generate, true)
	add("removed", change.Remove, true)
	add("kept", slices.Concat(set, change.Generate), false)
	if of, isForPreviews := strings.CutSuffix(stack, api.AllPreviews); isForPreviews {
		return fmt.Sprintf("Variables for the previews of stack %s: %s", of, strings.Join(parts, "; "))
	}
	return fmt.Sprintf("Variables of stack %s: %s", stack, strings.Join(parts, "; "))
}

func showVariablePlan(ctx context.Context, cli *command.CLI, deployer deploy.Deployer, stack string, change api.VariableChange) error {
	planned, err := deployer.PlanVariables(ctx, stack, change)
	if err != nil {
		return err
	}
	warn(cli, planned.Warnings...)
	if err := cli.WarnOnce(ctx, planned.Questions); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, describeChange(stack, change, planned.Changed)+" (dry run)")
	if planned.Plan == nil {
		return nil
	}
	if err := cli.PrintMarked(changesPage(planned.Plan, "").String()); err != nil || planned.Plan.Refused() == nil {
		return err
	}
	return command.ExitError{Code: command.ExitFailed}
}
