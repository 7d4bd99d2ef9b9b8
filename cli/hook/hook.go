// Package hook has the commands for webhooks, which update a service or a stack when they are called.
package hook

import (
	"cmp"
	"context"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// Commands returns the subcommands of "shoal hook".
func Commands() []command.Spec {
	create := flags.Set{
		flags.Text("service", "", "Service to update to the newest image of its tag"),
		flags.Text("stack", "", "Stack to update to the newest commit of its git repository or, if it has no repository, to the newest images"),
		flags.Text("name", "", "Name of the webhook (defaults to the name of the service or stack)"),
		flags.Text("format", "", format.Usage),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display names")}
	return []command.Spec{
		{
			Name: "create", Usage: "Create a webhook URL and secret for a git host, a registry or curl to call",
			Flags: create, Arity: command.None, Run: runCreate,
			Examples: createExamples,
		},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List webhooks", Flags: list, Arity: command.None, Run: runList, Examples: listExamples},
		{
			Name: "rotate", Args: "HOOK", Usage: "Replace the secret of a webhook, and keep its URL",
			Flags: flags.Set{flags.Text("format", "", format.Usage)}, Arity: command.One, Run: runRotate,
			Examples: rotateExamples,
		},
		{
			Name: "rm", Aliases: []string{"remove"}, Args: "HOOK [HOOK...]", Usage: "Remove one or more webhooks", Arity: command.AtLeastOne, Run: runRemove,
			Examples: removeExamples,
		},
	}
}

func runCreate(ctx context.Context, cli *command.CLI, in command.Input) error {
	spec := api.HookSpec{Name: in.Text("name"), Service: in.Text("service"), Stack: in.Text("stack")}
	h, err := cli.Cluster().CreateWebhook(ctx, spec)
	if err != nil {
		return err
	}
	return showSecret(cli, in, h)
}

func runRotate(ctx context.Context, cli *command.CLI, in command.Input) error {
	h, err := cli.Cluster().RotateWebhook(ctx, in.Args[0])
	if err != nil {
		return err
	}
	return showSecret(cli, in, h)
}

func showSecret(cli *command.CLI, in command.Input, h api.HookSummary) error {
	if in.Changed("format") {
		t := table(cli, h)
		t.Headers["Secret"], t.Rows[0]["Secret"] = "SECRET", h.Secret
		return cli.PrintTable(t, in.Text("format"))
	}
	url := address(cli, h)
	var p format.Page
	p.Line("Address: %s", url)
	p.Line("Secret:  %s", h.Secret)
	p.Line("Name:    %s", h.Name)
	p.Line("")
	p.Line("The secret is not shown again. Use it as the webhook secret in GitHub, GitLab and Gitea, as the auth")
	p.Line("header in Harbor, or append ?token=SECRET to the URL in Docker Hub. To call the webhook and wait:")
	p.Line("")
	p.Line("    curl --fail-with-body -X POST -H 'Authorization: Bearer %s' '%s?wait'", h.Secret, url)
	if h.Host == "" {
		p.Line("")
		p.Line("Only managers with an open API port serve this URL, with a certificate that callers do not trust.")
		p.Line(`To serve the webhook on all nodes with a public certificate, use "shoal swarm update --ui HOST".`)
	}
	return p.Flush(cli.Out)
}

// address returns the URL of a webhook.
func address(cli *command.CLI, h api.HookSummary) string {
	manager, remote := strings.CutPrefix(cli.Host(), "tcp://")
	if !remote {
		manager = "MANAGER:" + command.DefaultAPIPort
	}
	return "https://" + cmp.Or(h.Host, manager) + api.HookPath(h.ID)
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := cli.Cluster().Webhooks(ctx)
	if err != nil {
		return err
	}
	return cli.PrintTable(table(cli, all...), command.ListFormat(in, "{{.Name}}"))
}

func table(cli *command.CLI, hooks ...api.HookSummary) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"Name": "NAME", "Updates": "UPDATES", "Address": "ADDRESS", "Called": "LAST CALL", "Creator": "CREATED BY", "Error": "ERROR",
		},
		Default:  "{{.Name}}\t{{.Updates}}\t{{.Address}}\t{{.Called}}\t{{.Creator}}\t{{.Error}}",
		Optional: []string{"Creator"}, Wrapped: "Error",
	}
	for _, h := range hooks {
		updates := "stack " + h.Stack
		if h.Service != "" {
			updates = "service " + h.Service
		}
		t.Rows = append(t.Rows, format.Row{
			"Name": h.Name, "Updates": updates, "Address": address(cli, h),
			"Called": format.Ago(h.CalledAt), "Creator": h.Creator, "Error": h.Problem,
			"Raw": format.Raw{"CalledAt": format.Timestamp(h.CalledAt)},
		})
	}
	return t
}

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveWebhook)
}
