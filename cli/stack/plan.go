package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

func planFlags() flags.Set {
	return fileFlags(
		secretCommandsFlag(),
		buildAllFlag(),
		previewFlag(),
		flags.Text("format", "", format.InspectUsage),
		flags.Bool("prune", "", "Plan to remove services that are no longer referenced"),
		flags.Var("resolve-image", "", "string", `Query the registry to resolve image digest and supported platforms ("always", "changed", "never")`, resolveMode).
			WithDefault(`"always"`),
		retryImagesFlag(),
		flags.Bool("with-registry-auth", "", "Use your registry credentials, as a deployment with this flag does"),
	)
}

func runPlan(ctx context.Context, cli *command.CLI, in command.Input) error {
	stack, options, err := loadStack(ctx, cli, in, true)
	if err != nil {
		return err
	}
	if err := requireManager(ctx, cli); err != nil {
		return err
	}
	if err := warnOfOtherOrigin(ctx, cli, stack); err != nil {
		return err
	}
	return showPlan(ctx, cli, in, stack, options, planPage)
}

// showPlan prints what deploying a stack would do. page makes the output if there is no --format.
func showPlan(
	ctx context.Context, cli *command.CLI, in command.Input, stack *compose.Stack, options deploy.Options, page func(*deploy.Plan) *format.Page,
) error {
	p, err := newPrinter(cli, in).deployer().Plan(ctx, stack, options)
	if err != nil {
		return err
	}
	warnOfUnchanged(ctx, cli, p)
	p.Redact(cli.Decrypted)
	if in.Changed("format") {
		err = format.One(cli.Out, in.Text("format"), outputOf(p))
	} else {
		err = cli.PrintMarked(page(p).String())
	}
	// The exit code is the one that the deployment would have, as far as it can be predicted.
	switch {
	case err != nil:
		return err
	case p.Refused() != nil:
		return command.ExitError{Code: command.ExitFailed}
	case p.Unplaceable():
		return command.ExitError{Code: command.ExitUnplaceable}
	}
	return nil
}

// planOutput is what --format prints for a plan.
type planOutput struct {
	Stack     string
	Index     uint64
	Changes   []changeOutput
	Questions []api.Question `json:",omitempty"`
	Notes     []string       `json:",omitempty"`
}

type changeOutput struct {
	Kind, Name, Action string
	Differences        []string     `json:",omitempty"`
	Notes              []string     `json:",omitempty"`
	Preview            *api.Preview `json:",omitempty"`
}

func outputOf(p *deploy.Plan) planOutput {
	out := planOutput{Stack: p.Stack, Index: p.Index, Questions: p.Questions, Notes: p.Notes}
	for _, c := range p.Changes {
		change := changeOutput{Kind: c.Kind, Name: c.Name, Action: c.Action, Notes: c.Notes, Preview: c.Preview}
		for _, d := range c.Differences {
			change.Differences = append(change.Differences, d.String())
		}
		out.Changes = append(out.Changes, change)
	}
	return out
}

var marks = map[string]string{planner.Unchanged: "=", planner.Create: "+", planner.InPlace: "~", planner.Replace: "!", planner.Remove: "-"}

func planPage(p *deploy.Plan) *format.Page {
	return changesPage(p, fmt.Sprintf("shoal stack deploy --if-index %d ... %s", p.Index, p.Stack))
}

// upPlanPage is like planPage, but names the flags of "shoal up".
func upPlanPage(p *deploy.Plan) *format.Page {
	for _, c := range p.Changes {
		if c.IsLeftover {
			c.Notes[0] = planner.LeftoverNote("--remove-orphans")
		}
	}
	return changesPage(p, fmt.Sprintf("shoal up --if-index %d ...", p.Index))
}

// changesPage describes a plan. deployCommand is the command that deploys the plan, if there is one.
func changesPage(p *deploy.Plan, deployCommand string) *format.Page {
	var out format.Page
	count := map[string]int{}
	for _, c := range p.Changes {
		count[c.Action]++
		text := fmt.Sprintf("%s %s %s", marks[c.Action], c.Kind, c.Name)
		switch c.Action {
		case planner.Replace:
			text += ": tasks are replaced"
		case planner.InPlace:
			text += ": changes in place"
		case planner.Remove:
			text += ": is removed"
		}
		out.Line("%s", text)
		for _, diff := range c.Fields {
			out.Line("    %s", diff)
		}
		for _, note := range c.Notes {
			out.Line("    %s", strings.TrimRight(strings.ReplaceAll(note, "\n", " "), " "))
		}
		for _, warning := range planner.WarningsOf(c.Preview) {
			out.Line("    warning: %s", warning)
		}
		if c.Preview != nil {
			writePreview(&out, *c.Preview)
		}
	}
	out.Line("")
	for _, note := range p.Notes {
		out.Line("%s", capitalized(note))
	}
	for _, q := range p.Questions {
		out.Line("needs confirmation: %s", q.Text)
	}
	out.Line("Create %d, change in place %d, replace %d, remove %d; %d unchanged.",
		count[planner.Create], count[planner.InPlace], count[planner.Replace], count[planner.Remove], count[planner.Unchanged])
	isRefused := slices.ContainsFunc(p.Changes, func(c api.PlannedChange) bool { return c.Preview != nil && c.Preview.Refused != "" })
	if !isRefused && deployCommand != "" {
		out.Line("To deploy only if the stack has not changed since this plan: %s", deployCommand)
	}
	return &out
}

func writePreview(p *format.Page, v api.Preview) {
	if v.Refused != "" {
		p.Line("    refused: %s", v.Refused)
		return
	}
	for _, volume := range v.Volumes {
		p.Line("    %s", volume)
	}
	for _, note := range api.NotesWith(v.CodedWarnings, api.ReasonBeforeCommand) {
		p.Line("    %s", note.Text)
	}
	if v.Starts != "" {
		p.Line("    starts %s", v.Starts)
	}
	if len(v.Nodes) > 0 {
		var list []string
		for _, node := range slices.Sorted(maps.Keys(v.Nodes)) {
			list = append(list, fmt.Sprintf("%d on %s", v.Nodes[node], node))
		}
		p.Line("    new tasks: %s", strings.Join(list, ", "))
	}
	if v.Waiting > 0 {
		p.Line("    %d %s could not be scheduled on any node: %s", v.Waiting, format.Plural(v.Waiting, "task"), v.Why)
	}
}
