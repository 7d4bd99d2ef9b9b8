// Package alert implements the commands that manage alert receivers.
package alert

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cluster/api"
	"shoal/cluster/lib/bounded"
	"shoal/cluster/lib/format"
	"shoal/cluster/lib/secret"
	"shoal/cluster/lib/userfile"
)

// Commands returns the subcommands of "shoal notify".
func Commands() []command.Spec {
	add := flags.Set{
		flags.Text("name", "", "Name of the receiver (default: the receiver's type)"),
		flags.Text("title", "", `Name of this cluster in alert messages (default "shoal")`),
		flags.Text("secret-file", "", `File with the token, the password, or the key that signs a webhook; "-" for stdin`),
		flags.List("to", "", "Email address, or ID of the Matrix room"),
		flags.Text("from", "", "Email address of the sender (default: the user name in the URL)"),
		flags.Span("every", "Interval between heartbeat pings (default 1m)"),
		flags.Bool("no-test", "", "Add the receiver even if it cannot accept a test message now"),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display names")}
	return []command.Spec{
		{
			Name:     "add",
			Args:     "slack|discord|teams|matrix|ntfy|email|webhook|heartbeat URL",
			Usage:    "Add an alert receiver, or an external monitor that receives heartbeat pings",
			Flags:    add,
			Arity:    command.Two,
			Run:      runAdd,
			Examples: addExamples,
		},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List alert receivers", Flags: list, Arity: command.None, Run: runList, Examples: listExamples},
		{
			Name: "test", Args: "[RECEIVER...]", Usage: "Send a test message to the given alert receivers, or to all receivers",
			Arity: command.AnyNumber, Run: runTest,
			Examples: testExamples,
		},
		{
			Name:     "rm",
			Aliases:  []string{"remove"},
			Args:     "RECEIVER [RECEIVER...]",
			Usage:    "Remove one or more alert receivers",
			Arity:    command.AtLeastOne,
			Run:      runRemove,
			Examples: removeExamples,
		},
	}
}

func runAdd(ctx context.Context, cli *command.CLI, in command.Input) error {
	r := api.ReceiverRequest{NoTest: in.Bool("no-test"), ReceiverSpec: api.ReceiverSpec{
		Type: api.ReceiverType(strings.ToLower(in.Args[0])), URL: secret.New(strings.TrimSpace(in.Args[1])),
		Name: in.Text("name"), Title: in.Text("title"), To: in.List("to"), From: in.Text("from"),
	}}
	r.Every = flags.Get[time.Duration](in.Set, "every")
	switch {
	case !in.Changed("every"):
	// The client checks this because a manager that runs an older version would ignore the flag.
	case r.Type != api.ReceiverHeartbeat:
		return fmt.Errorf("--every %s: only a receiver of type heartbeat has an interval", r.Every)
	case r.Every == 0:
		return errors.New(`--every 0: must be an interval such as 1m; to stop the heartbeat, remove the receiver with "shoal notify rm"`)
	}
	if path := in.Text("secret-file"); in.Changed("secret-file") {
		text, err := cli.ReadUpTo(path, bounded.MaxFile)
		if err == nil {
			text, err = userfile.Text(path, text)
		}
		if err != nil {
			return fmt.Errorf("--secret-file: %w", err)
		}
		r.Secret = secret.New(strings.TrimRight(string(text), "\r\n"))
		if r.Secret.IsZero() {
			return fmt.Errorf("--secret-file %s is empty", path)
		}
	}
	added, err := cli.Cluster().AddAlertReceiver(ctx, r)
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, added.Name)
	return nil
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := cli.Cluster().AlertReceivers(ctx)
	if err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{
			"Name":  "NAME",
			"Type":  "TYPE",
			"Host":  "HOST",
			"To":    "TO",
			"Open":  "OPEN ALERTS",
			"Sent":  "LAST MESSAGE",
			"Error": "ERROR",
			"Every": "EVERY",
		},
		Default:  "{{.Name}}\t{{.Type}}\t{{.Host}}\t{{.Open}}\t{{.Sent}}\t{{.Error}}",
		Optional: []string{"Host"}, Wrapped: "Error",
	}
	for _, r := range all {
		row := format.Row{
			"Name":  r.Name,
			"Type":  string(r.Type),
			"Host":  r.Host,
			"To":    strings.Join(r.To, ","),
			"Open":  r.Open,
			"Sent":  format.Ago(r.SentAt),
			"Error": r.Problem,
			"Raw": format.Raw{
				"Open": r.Open, "Waiting": r.Waiting, "SentAt": format.Timestamp(r.SentAt), "EverySeconds": format.If(r.Every > 0, r.Every.Seconds()),
			},
		}
		row["Every"] = ""
		if r.Every > 0 {
			row["Every"] = r.Every.String()
		}
		if r.Problem != "" && r.Waiting > 0 {
			row["Error"] = fmt.Sprintf("%d waiting: %s", r.Waiting, r.Problem)
		}
		t.Rows = append(t.Rows, row)
	}
	return cli.PrintTable(t, command.ListFormat(in, "{{.Name}}"))
}

func runTest(ctx context.Context, cli *command.CLI, in command.Input) error {
	names := in.Args
	if len(names) == 0 {
		all, err := cli.Cluster().AlertReceivers(ctx)
		if err != nil {
			return err
		}
		for _, r := range all {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		return errors.New(`there are no alert receivers: add one with "shoal notify add"`)
	}
	return cli.Each(names, func(name string) error {
		return cli.Cluster().TestAlertReceiver(ctx, name)
	})
}

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveAlertReceiver)
}
