// Package alert implements the commands that manage alert receivers.
package alert

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// Commands returns the subcommands of "shoal notify".
func Commands() []command.Spec {
	add := flags.Set{
		flags.Text("name", "", "Name of the receiver (default: the receiver's type)"),
		flags.Text("title", "", `Name of this cluster in alert messages (default "shoal")`),
		secretFlag(),
		flags.List("to", "", "Email address, or ID of the Matrix room"),
		flags.Text("from", "", "Email address of the sender (default: the user name in the URL)"),
		flags.List("stack", "", "Send only the alerts about this stack; * is a wildcard"),
		flags.List("kind", "", `Send only this kind of alert, such as crash-loop, or "deployed" for successful deployments; * is a wildcard (default: all problems)`),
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
			Name: "rotate", Args: "RECEIVER [URL]", Usage: "Replace the URL or the secret of an alert receiver",
			Flags: flags.Set{secretFlag()}, Arity: command.Arity{Min: 1, Max: 2}, Run: runRotate,
			Examples: rotateExamples,
		},
		{
			Name: "alerts", Usage: "List the firing and the past alerts",
			Flags: flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag()}, Arity: command.None, Run: runAlerts,
			Examples: alertsExamples,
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
	r.Stacks, r.Kinds = splitCommas(in.List("stack")), splitCommas(in.List("kind"))
	r.Every = flags.Get[time.Duration](in.Set, "every")
	switch {
	case !in.Changed("every"):
	case r.Type != api.ReceiverHeartbeat:
		return fmt.Errorf("--every %s: only a receiver of type heartbeat has an interval", r.Every)
	case r.Every == 0:
		return errors.New(`--every 0: must be an interval such as 1m; to stop the heartbeat, remove the receiver with "shoal notify rm"`)
	}
	var err error
	if r.Secret, err = readSecret(cli, in); err != nil {
		return err
	}
	added, err := manage.AddReceiver(ctx, cli.Cluster(), r)
	if err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, added.Name)
	return nil
}

func splitCommas(lists []string) (values []string) {
	for _, list := range lists {
		values = append(values, strings.Split(list, ",")...)
	}
	return values
}

func secretFlag() *flags.Flag {
	return flags.Text("secret-file", "", `File with the token, the password, or the key that signs a webhook; "-" for stdin`)
}

// readSecret returns the content of --secret-file, or the zero value without that flag.
func readSecret(cli *command.CLI, in command.Input) (secret.Value, error) {
	if !in.Changed("secret-file") {
		return secret.Value{}, nil
	}
	path := in.Text("secret-file")
	text, err := cli.ReadUpTo(path, bounded.MaxFile)
	if err == nil {
		text, err = userfile.Text(path, text)
	}
	if err != nil {
		return secret.Value{}, fmt.Errorf("--secret-file: %w", err)
	}
	value := secret.New(strings.TrimRight(string(text), "\r\n"))
	if value.IsZero() {
		return value, fmt.Errorf("--secret-file %s is empty", path)
	}
	return value, nil
}

func runRotate(ctx context.Context, cli *command.CLI, in command.Input) error {
	value, err := readSecret(cli, in)
	if err != nil {
		return err
	}
	r := api.ReceiverRotation{Secret: value}
	if len(in.Args) > 1 {
		r.URL = secret.New(strings.TrimSpace(in.Args[1]))
	}
	return cli.Each(in.Args[:1], func(name string) error {
		return cli.Cluster().RotateAlertReceiver(ctx, name, r)
	})
}

func runAlerts(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := cli.Cluster().Alerts(ctx)
	if err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{
			"State": "STATE", "Kind": "KIND", "Name": "NAME", "Since": "SINCE", "Until": "RESOLVED",
			"Summary": "SUMMARY", "Reason": "REASON",
		},
		Default: "{{.State}}\t{{.Kind}}\t{{.Name}}\t{{.Since}}\t{{.Until}}\t{{.Reason}}",
		Wrapped: "Reason",
	}
	add := func(state string, a api.Alert, until time.Time) {
		t.Rows = append(t.Rows, format.Row{
			"State": state, "Kind": a.Kind, "Name": a.Name, "Since": format.Ago(a.Since), "Until": format.Ago(until),
			"Summary": a.Summary, "Reason": a.Reason,
			"Raw": format.Raw{"StartedAt": format.Timestamp(a.Since), "ResolvedAt": format.Timestamp(until)},
		})
	}
	for _, a := range all.Firing {
		add("firing", a, time.Time{})
	}
	for _, r := range all.Past {
		add("resolved", r.Alert, r.Until)
	}
	return cli.PrintTable(t, in.Text("format"))
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := cli.Cluster().AlertReceivers(ctx)
	if err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{
			"Name":   "NAME",
			"Type":   "TYPE",
			"Host":   "HOST",
			"To":     "TO",
			"Open":   "OPEN ALERTS",
			"Sent":   "LAST MESSAGE",
			"Error":  "ERROR",
			"Every":  "EVERY",
			"Stacks": "STACKS",
			"Kinds":  "KINDS",
		},
		Default:  "{{.Name}}\t{{.Type}}\t{{.Host}}\t{{.Open}}\t{{.Sent}}\t{{.Error}}",
		Optional: []string{"Host"}, Wrapped: "Error",
	}
	if slices.ContainsFunc(all, api.ReceiverSummary.HasLimits) {
		t.Default = strings.Replace(t.Default, "{{.Open}}", "{{.Stacks}}\t{{.Kinds}}\t{{.Open}}", 1)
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
		row["Stacks"], row["Kinds"] = strings.Join(r.Stacks, ","), strings.Join(r.Kinds, ",")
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
