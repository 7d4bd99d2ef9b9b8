// Package alert has the commands for those who are told when something is wrong.
package alert

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
	"shoal/internal/secret"
)

const base = "/shoal/receivers"

// Commands are those of "shoal notify".
func Commands() []command.Spec {
	add := flags.Set{
		flags.Text("name", "", "Name of the receiver (default its type)"),
		flags.Text("title", "", `What messages call this cluster (default "shoal")`),
		flags.Text("secret-file", "", `File with the token, the password, or the key that signs a webhook; "-" for stdin`),
		flags.List("to", "", "Email address, or ID of the Matrix room"),
		flags.Text("from", "", "Email address of the sender (default the user in the URL)"),
		flags.Span("every", "Time between two pings of a heartbeat (default 1m)"),
		flags.Bool("no-test", "", "Add it even if it accepts no test message now"),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), flags.Bool("quiet", "q", "Only display names")}
	return []command.Spec{
		{
			Name:  "add",
			Args:  "slack|discord|teams|matrix|ntfy|email|webhook|heartbeat URL",
			Usage: "Add a receiver of alerts, or an outside monitor that gets a heartbeat",
			Flags: add,
			Arity: command.Two,
			Run:   runAdd,
		},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List receivers", Flags: list, Arity: command.None, Run: runList},
		{Name: "test", Args: "[RECEIVER...]", Usage: "Send a test message to some receivers, or to all", Arity: command.AnyNumber, Run: runTest},
		{Name: "rm", Aliases: []string{"remove"}, Args: "RECEIVER [RECEIVER...]", Usage: "Remove one or more receivers", Arity: command.AtLeastOne, Run: runRemove},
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
	case r.Type != api.ReceiverHeartbeat: // an older manager would ignore the flag
		return fmt.Errorf("--every %s: only a receiver of type heartbeat has an interval", r.Every)
	case r.Every == 0:
		return errors.New(`--every 0: must be an interval such as 1m; "shoal notify rm" stops a heartbeat`)
	}
	if path := in.Text("secret-file"); in.Changed("secret-file") {
		read := command.ReadText
		if path == "-" {
			read = cli.ReadFrom
		}
		text, err := read(path)
		if err != nil {
			return fmt.Errorf("--secret-file: %w", err)
		}
		r.Secret = secret.New(strings.TrimRight(string(text), "\r\n"))
		if r.Secret.IsZero() {
			return fmt.Errorf("--secret-file %s is empty", path)
		}
	}
	var added api.ReceiverSummary
	if err := cli.Ask(ctx, http.MethodPost, base, r, &added); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, added.Name)
	return nil
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	var all []api.ReceiverSummary
	if err := cli.Ask(ctx, http.MethodGet, base, nil, &all); err != nil {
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
		Default: "{{.Name}}\t{{.Type}}\t{{.Host}}\t{{.Open}}\t{{.Sent}}\t{{.Error}}",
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
	return t.Write(cli.Out, command.ListFormat(in, "{{.Name}}"))
}

func runTest(ctx context.Context, cli *command.CLI, in command.Input) error {
	names := in.Args
	if len(names) == 0 {
		var all []api.ReceiverSummary
		if err := cli.Ask(ctx, http.MethodGet, base, nil, &all); err != nil {
			return err
		}
		for _, r := range all {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		return errors.New(`there is no receiver: "shoal notify add" adds one`)
	}
	return cli.Each(names, func(name string) error {
		return cli.Ask(ctx, http.MethodPost, base+"/"+url.PathEscape(name)+"/test", nil, nil)
	})
}

func runRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Remove(ctx, base+"/", in.Args)
}
