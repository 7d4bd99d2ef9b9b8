package access

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// TokenCommands returns the subcommands of "shoal token".
func TokenCommands() []command.Spec {
	create := append(permissionFlags(), flags.Span("ttl", "Lifetime of the token, such as 90d or 12h; by default the token never expires"), secretFormatFlag())
	return []command.Spec{
		{
			Name:     "create",
			Args:     "NAME",
			Usage:    "Create a token and print its secret, which is shown only once",
			Flags:    create,
			Arity:    command.One,
			Run:      runTokenCreate,
			Examples: tokenCreateExamples,
		},
		{
			Name: "ls", Aliases: []string{"list"}, Usage: "List tokens and client certificates", Arity: command.None, Run: runTokenList,
			Flags:    flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display names")},
			Examples: tokenListExamples,
		},
		{
			Name: "update", Args: "NAME", Usage: "Change which privileges a token or client certificate may give to services", Arity: command.One, Run: runTokenUpdate,
			Flags: flags.Set{
				flags.List("allow-add", "", "Add a privilege, such as bind:/srv/data or capability:NET_ADMIN"),
				flags.List("allow-rm", "", "Remove a privilege"),
			},
			Examples: tokenUpdateExamples,
		},
		{
			Name:     "rm",
			Aliases:  []string{"remove"},
			Args:     "NAME [NAME...]",
			Usage:    "Revoke one or more tokens or client certificates",
			Arity:    command.AtLeastOne,
			Run:      runTokenRemove,
			Examples: tokenRemoveExamples,
		},
		{
			Name: "rotate", Args: "NAME", Usage: "Rotate a token's secret and reset its expiry", Arity: command.One, Run: runTokenRotate,
			Flags:    flags.Set{flags.Span("keep-old", "How long the old secret remains valid, such as 24h").WithDefault("0s"), secretFormatFlag()},
			Examples: tokenRotateExamples,
		},
	}
}

// permissionFlags returns the flags that set the permissions of a token or client certificate.
func permissionFlags() flags.Set {
	return flags.Set{
		flags.Text("role", "", "Role to grant: view, deploy, developer, admin, or a custom role (see shoal role)"),
		flags.List("stack", "", "Limit access to this stack; * is a wildcard"),
		flags.List("allow", "", "Privilege that the holder may give to services, such as bind:/srv/data or capability:NET_ADMIN"),
	}
}

func runTokenCreate(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Text("role") == "" {
		return fmt.Errorf("--role is missing: choose view (read everything), deploy (change services) or admin (full access)")
	}
	req := api.TokenRequest{
		Name: in.Args[0], Role: in.Text("role"), Stacks: in.List("stack"), Allow: in.List("allow"), Expiry: flags.Get[time.Duration](in.Set, "ttl"),
	}
	made, err := cli.Cluster().CreateToken(ctx, req)
	if err != nil {
		return err
	}
	return showSecret(ctx, cli, in, made)
}

// secretFormatFlag takes no template, because a template that fails would lose the secret.
func secretFormatFlag() *flags.Flag {
	return flags.Var("format", "", "string", `With "json", print the name, secret and expiry, and the API's URL`, flags.OneOf([]string{"json"}))
}

// createdToken is the object behind "token create --format json".
type createdToken struct {
	Name string
	api.TokenSecret
	// Host is the value for SHOAL_HOST. It is empty if the API port is closed.
	Host string
}

// showSecret prints a token's secret. Nothing else goes to stdout, so that scripts can capture the secret.
func showSecret(ctx context.Context, cli *command.CLI, in command.Input, made api.TokenSecret) error {
	// The secret must be printed even if this request fails, as it does after a token has rotated itself.
	host, hostErr := cli.APIAddr(ctx)
	if strings.HasPrefix(cli.Host(), "tcp://") {
		host = cli.Host()
	}
	if hostErr == nil && host == "" {
		host, hostErr = consoleAPIHost(ctx, cli)
	}
	if hostErr == nil && host == "" {
		defer fmt.Fprintf(cli.Err, "The API port is closed. To use the token from CI or another machine, run %s.\n", command.OpenAPICommand)
	}
	if in.Changed("format") {
		return json.NewEncoder(visible.Raw(cli.Out)).Encode(createdToken{Name: in.Args[0], TokenSecret: made, Host: host})
	}
	fmt.Fprintln(cli.Out, made.Secret)
	until := ""
	if !made.Expires.IsZero() {
		until = " The token is valid until " + made.Expires.Format(time.RFC3339) + "."
	}
	fmt.Fprintf(cli.Err, "\nThis secret cannot be shown again.%s Use it with SHOAL_TOKEN, or \"shoal login\".\n", until)
	return nil
}

// consoleAPIHost returns the URL of the API on the console's domain, or "" if the cluster does not serve it there.
func consoleAPIHost(ctx context.Context, cli *command.CLI) (string, error) {
	docker, err := cli.API()
	if err != nil {
		return "", err
	}
	settings, err := docker.SwarmInspect(ctx)
	if cluster := (&api.Cluster{Spec: settings.Spec}); err == nil && cluster.ServesAPIOnConsole() {
		return "tcp://" + cluster.Console() + ":443", nil
	}
	return "", err
}

func runTokenRotate(ctx context.Context, cli *command.CLI, in command.Input) error {
	q := endpoint.RotateTokenParams{KeepOld: flags.Get[time.Duration](in.Set, "keep-old").String()}
	made, err := cli.Cluster().RotateToken(ctx, in.Args[0], q)
	if err != nil {
		return err
	}
	return showSecret(ctx, cli, in, made)
}

func runTokenUpdate(ctx context.Context, cli *command.CLI, in command.Input) error {
	change := api.TokenChange{AddAllow: in.List("allow-add"), RemoveAllow: in.List("allow-rm")}
	if len(change.AddAllow)+len(change.RemoveAllow) == 0 {
		return errors.New("nothing to change: give --allow-add or --allow-rm")
	}
	return cli.Cluster().UpdateToken(ctx, in.Args[0], change)
}

func runTokenRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.RemoveEach(ctx, in.Args, cli.Cluster().RemoveToken)
}

func runTokenList(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().Tokens(ctx)
	if err != nil {
		return err
	}
	t := tokenTable(found, time.Now())
	return cli.PrintTable(t, command.ListFormat(in, "{{.Name}}"))
}

func tokenTable(found []api.TokenSummary, now time.Time) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Name": "NAME", "Type": "TYPE", "Role": "ROLE", "Stacks": "STACKS", "Allow": "ALLOW", "CreatedAt": "CREATED", "Expires": "EXPIRES",
		},
		Default:  "{{.Name}}\t{{.Type}}\t{{.Role}}\t{{.Stacks}}\t{{.Allow}}\t{{.CreatedAt}}\t{{.Expires}}",
		Optional: []string{"CreatedAt", "Type"}, Wrapped: "Allow",
	}
	for _, k := range found {
		kind, expires := "token", "never"
		if k.Certificate {
			kind = "certificate"
		}
		if left := k.Expires.Sub(now); !k.Expires.IsZero() && left > 0 {
			expires = "in " + strings.ToLower(units.HumanDuration(left))
		} else if !k.Expires.IsZero() {
			expires = "expired"
		}
		t.Rows = append(t.Rows, format.Row{
			"ID": k.ID, "Name": k.Name, "Type": kind, "Role": k.Role, "Stacks": strings.Join(k.Stacks, ","), "Allow": strings.Join(k.Allow, ","),
			"CreatedAt": strings.ToLower(units.HumanDuration(now.Sub(k.CreatedAt))) + " ago", "Expires": expires,
			"Raw": format.Raw{"CreatedAt": format.Timestamp(k.CreatedAt), "ExpiresAt": format.Timestamp(k.Expires)},
		})
	}
	return t
}
