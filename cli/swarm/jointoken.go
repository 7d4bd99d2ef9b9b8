package swarm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

func joinTokenFlags() flags.Set {
	return flags.Set{
		flags.Text("format", "", format.Usage),
		command.NoTruncFlag(),
		flags.Many("label", "", "list", `Create an additional join token that gives this label to the nodes that join with it ("key=value")`, spec.ParseLabel),
		flags.Bool("list", "", "List the additional join tokens"),
		flags.Bool("quiet", "q", "Only display token"),
		flags.Span("remove-after", "Create an additional join token; nodes that join with it are removed after being down for this long"),
		flags.List("revoke", "", "Revoke the additional join token with this ID"),
		flags.Bool("rotate", "", "Rotate join token"),
		flags.Span("ttl", "Create an additional join token that expires after this time, such as 24h or 30d"),
	}
}

// extraTokenFlags lists the flags that manage additional join tokens.
var extraTokenFlags = []string{"format", "label", "list", "remove-after", "revoke", "ttl"}

func runExtraToken(ctx context.Context, cli *command.CLI, in command.Input) error {
	makes, lists, revokes := in.AnyChanged("label", "remove-after", "ttl"), in.Bool("list"), in.Changed("revoke")
	var run func(context.Context, *command.CLI, command.Input) error
	switch {
	case in.Changed("format") && !lists:
		return errors.New("--format can only be used with --list")
	case in.Bool("rotate") || makes && lists || makes && revokes || lists && revokes || !makes && !lists && !revokes:
		return errors.New("choose one action: create a token (--ttl, --label, --remove-after), --list, --revoke or --rotate")
	case lists:
		run = listTokens
	case revokes:
		run = revokeTokens
	default:
		run = makeToken
	}
	return run(ctx, cli, in)
}

func tokenRequest(in command.Input) (api.JoinTokenRequest, error) {
	req := api.JoinTokenRequest{Role: swarm.NodeRole(in.Args[0]), TTL: flags.Get[time.Duration](in.Set, "ttl"), Labels: map[string]string{}}
	if in.Changed("ttl") && req.TTL == 0 {
		return req, errors.New("--ttl 0 is not valid: omit --ttl to create a token that does not expire")
	}
	for _, label := range in.List("label") {
		key, value, _ := strings.Cut(label, "=")
		req.Labels[key] = value
	}
	if in.Changed("remove-after") {
		req.Labels[api.RemoveAfterLabel] = shortDuration(flags.Get[time.Duration](in.Set, "remove-after"))
	}
	return req, nil
}

// shortDuration formats a duration without trailing zero units, such as 1h instead of 1h0m0s.
func shortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

func makeToken(ctx context.Context, cli *command.CLI, in command.Input) error {
	req, err := tokenRequest(in)
	if err != nil {
		return err
	}
	made, err := cli.Cluster().CreateJoinToken(ctx, req)
	if err != nil {
		return err
	}
	if in.Bool("quiet") {
		fmt.Fprintln(cli.Out, made.Token)
		return nil
	}
	at, err := ownJoinAddress(ctx, cli)
	if err != nil {
		// Print a placeholder instead of failing, because the token has been created and cannot be shown again.
		at = joinAddress{addr: "HOST:PORT"}
	}
	expires := "does not expire"
	if !made.Expires.IsZero() {
		expires = "expires at " + made.Expires.Format(time.RFC3339)
	}
	at.print(cli, string(req.Role), made.Token)
	fmt.Fprintf(cli.Out, "The token %s, and cannot be shown again. Its ID is %s.\n", expires, made.ID)
	return nil
}

func tokensOf(ctx context.Context, cli *command.CLI, role string) (all []api.JoinToken, err error) {
	all, err = cli.Cluster().JoinTokens(ctx)
	return slices.DeleteFunc(all, func(t api.JoinToken) bool { return string(t.Role) != role }), err
}

// validTokens returns the IDs of a role's additional tokens that have not expired.
func validTokens(ctx context.Context, cli *command.CLI, role string) (ids []string) {
	// The list is only for a hint, so an error must not fail the command.
	all, _ := tokensOf(ctx, cli, role)
	for _, t := range all {
		if !t.Expired(time.Now()) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

func listTokens(ctx context.Context, cli *command.CLI, in command.Input) error {
	all, err := tokensOf(ctx, cli, in.Args[0])
	if err != nil {
		return err
	}
	t := format.Table{
		Headers:  map[string]string{"ID": "ID", "Role": "ROLE", "CreatedAt": "CREATED", "Expires": "EXPIRES", "Labels": "LABELS"},
		Default:  "{{.ID}}\t{{.CreatedAt}}\t{{.Expires}}\t{{.Labels}}",
		Optional: []string{"CreatedAt"}, Wrapped: "Labels",
	}
	for _, token := range all {
		expires := token.Expires.Format(time.RFC3339)
		switch {
		case token.Expires.IsZero():
			expires = "never"
		case token.Expired(time.Now()):
			expires = "expired"
		}
		t.Rows = append(t.Rows, format.Row{
			"ID": token.ID, "Role": string(token.Role), "CreatedAt": format.Ago(token.CreatedAt), "Expires": expires, "Labels": format.Labels(token.Labels),
			"Raw": format.Raw{"CreatedAt": format.Timestamp(token.CreatedAt), "ExpiresAt": format.Timestamp(token.Expires)},
		})
	}
	return cli.PrintTable(t, command.ListFormat(in, "{{.ID}}"))
}

func revokeTokens(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.Each(in.List("revoke"), func(id string) error {
		// A secret token must not be put into a URL path, because paths appear in logs.
		if id == "" || strings.HasPrefix(id, "SWMTKN-") {
			return fmt.Errorf(`--revoke takes the ID of a token: see "shoal swarm join-token %s --list"`, in.Args[0])
		}
		return cli.Cluster().RevokeJoinToken(ctx, id)
	})
}
