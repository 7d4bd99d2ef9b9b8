// Package hook has the commands for addresses that update a service or a stack.
package hook

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

const base = "/shoal/hooks"

// Commands are those of "shoal hook".
func Commands() []command.Spec {
	create := flags.Set{
		flags.Text("service", "", "Service that gets the newest image of its tag"),
		flags.Text("stack", "", "Stack that gets the newest commit of its repository, or else the newest images"),
		flags.Text("name", "", "Name of the hook (default that of the service or stack)"),
		flags.Text("format", "", format.Usage),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), flags.Bool("quiet", "q", "Only display names")}
	return []command.Spec{
		{Name: "create", Usage: "Create an address with a secret, for a repository, a registry or curl to call", Flags: create, Arity: command.None, Run: runCreate},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List hooks", Flags: list, Arity: command.None, Run: runList},
		{Name: "rm", Aliases: []string{"remove"}, Args: "HOOK [HOOK...]", Usage: "Remove one or more hooks", Arity: command.AtLeastOne, Run: runRemove},
	}
}

func runCreate(ctx context.Context, cli *command.CLI, in command.Input) error {
	var h api.HookSummary
	if err := cli.Ask(ctx, http.MethodPost, base, api.HookSpec{Name: in.Text("name"), Service: in.Text("service"), Stack: in.Text("stack")}, &h); err != nil {
		return err
	}
	if in.Changed("format") {
		t := table(cli, h)
		t.Headers["Secret"], t.Rows[0]["Secret"] = "SECRET", h.Secret
		return t.Write(cli.Out, in.Text("format"))
	}
	url := address(cli, h)
	var p format.Page
	p.Line("Address: %s", url)
	p.Line("Secret:  %s", h.Secret)
	p.Line("Name:    %s", h.Name)
	p.Line("")
	p.Line("The secret is not shown again. GitHub, GitLab and Gitea take it as the webhook's secret, Harbor as")
	p.Line("its auth header, and Docker Hub as ?token=SECRET after the address. To wait for the result:")
	p.Line("")
	p.Line("    curl --fail-with-body -X POST -H 'Authorization: Bearer %s' '%s?wait'", h.Secret, url)
	if h.Host == "" {
		p.Line("")
		p.Line("Only managers with --api-addr answer there, with a certificate that senders do not know. For an")
		p.Line(`address on all nodes, with a public certificate, use "shoal swarm update --ui HOST".`)
	}
	return p.Flush(cli.Out)
}

// address returns where a hook is called.
func address(cli *command.CLI, h api.HookSummary) string {
	manager, remote := strings.CutPrefix(cli.Host(), "tcp://")
	if !remote {
		manager = "MANAGER:" + command.DefaultAPIPort
	}
	return "https://" + cmp.Or(h.Host, manager) + api.HookPath(h.ID)
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	var all []api.HookSummary
	if err := cli.Ask(ctx, http.MethodGet, base, nil, &all); err != nil {
		return err
	}
	return table(cli, all...).Write(cli.Out, command.ListFormat(in, "{{.Name}}"))
}

func table(cli *command.CLI, hooks ...api.HookSummary) format.Table {
	t := format.Table{
		Headers: map[string]string{"Name": "NAME", "Updates": "UPDATES", "Address": "ADDRESS", "Called": "LAST CALL", "Creator": "CREATED BY", "Error": "ERROR"},
		Default: "{{.Name}}\t{{.Updates}}\t{{.Address}}\t{{.Called}}\t{{.Creator}}\t{{.Error}}",
	}
	for _, h := range hooks {
		updates := "stack " + h.Stack
		if h.Service != "" {
			updates = "service " + h.Service
		}
		t.Rows = append(t.Rows, format.Row{
			"Name": h.Name, "Updates": updates, "Address": address(cli, h),
			"Called": format.Ago(h.CalledAt), "Creator": h.Creator, "Error": h.Problem,
		})
	}
	return t
}

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Remove(ctx, base+"/", in.Args)
}
