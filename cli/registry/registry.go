// Package registry implements the commands that manage the cluster's registry logins. It also reads the
// credentials that "docker login" stored.
package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

// Commands returns the subcommands of "shoal registry".
func Commands() []command.Spec {
	login := flags.Set{
		flags.Text("username", "u", "Username"),
		flags.Text("password", "p", "Password or personal access token (PAT); --password-stdin keeps it out of the shell's history"),
		flags.Bool("password-stdin", "", "Take the Password or Personal Access Token (PAT) from stdin"),
		flags.Bool("no-check", "", "Do not verify the credentials with the registry before storing them"),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), command.NoTruncFlag(), flags.Bool("quiet", "q", "Only display registry names")}
	return []command.Spec{
		{
			Name: "login", Args: "[REGISTRY]", Usage: "Store registry credentials that all nodes use to pull images; the default registry is Docker Hub",
			Flags: login, Arity: command.Arity{Min: 0, Max: 1}, Run: command.Connected(runLogin),
			Examples: loginExamples,
		},
		{
			Name:     "logout",
			Args:     "[REGISTRY]",
			Usage:    "Remove the registry credentials that all nodes use to pull images",
			Arity:    command.Arity{Min: 0, Max: 1},
			Run:      runLogout,
			Examples: logoutExamples,
		},
		{
			Name:     "ls",
			Aliases:  []string{"list"},
			Usage:    "List the registries for which the cluster has stored credentials",
			Flags:    list,
			Arity:    command.None,
			Run:      runList,
			Examples: listExamples,
		},
	}
}

// hubName is the default registry.
const hubName = "docker.io"

func named(in command.Input) string {
	if len(in.Args) == 0 {
		return hubName
	}
	return in.Args[0]
}

func runLogin(ctx context.Context, cli *command.CLI, api command.API, in command.Input) error {
	user, password, err := askLogin(cli, in)
	if err != nil {
		return err
	}
	name := named(in)
	login := endpoint.RegistryLogin{Host: name, Username: user, Password: secret.New(password)}
	if !in.Bool("no-check") {
		if login, err = manage.VerifyLogin(ctx, api, login); err != nil {
			return err
		}
	}
	if err := cli.Cluster().SetRegistry(ctx, login); err != nil {
		return err
	}
	fmt.Fprintln(cli.Out, "Login Succeeded")
	return nil
}

// askLogin reads user and password from flags, stdin or the terminal.
func askLogin(cli *command.CLI, in command.Input) (user, password string, err error) {
	user, password = in.Text("username"), in.Text("password")
	switch {
	case in.Bool("password-stdin") && password != "":
		return "", "", errors.New("--password and --password-stdin are mutually exclusive")
	case in.Bool("password-stdin") && user == "":
		return "", "", errors.New("must provide --username with --password-stdin")
	case in.Bool("password-stdin"):
		password, err := cli.ReadSecret()
		if err != nil {
			return "", "", fmt.Errorf("--password-stdin: %w", err)
		}
		return user, password, nil
	case password != "" && user != "":
		command.PrintWarning(cli.Err, "WARNING! Using --password via the CLI is insecure. Use --password-stdin.")
		return user, password, nil
	}
	if !cli.ReadsTerminal() {
		return "", "", errors.New("a user name and password are required: use --username and --password-stdin")
	}
	if user == "" {
		fmt.Fprint(cli.Err, "Username: ")
		if _, err := fmt.Fscanln(cli.In, &user); err != nil {
			return "", "", fmt.Errorf("read the user name: %w", err)
		}
	}
	raw, err := cli.AskHidden("Password: ")
	if err != nil {
		return "", "", fmt.Errorf("read the password: %w", err)
	}
	return user, string(raw), nil
}

func runLogout(ctx context.Context, cli *command.CLI, in command.Input) error {
	name := named(in)
	if err := cli.Cluster().RemoveRegistry(ctx, hostOf(name)); err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "Removing login credentials for %s\n", name)
	return nil
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	found, err := cli.Cluster().Registries(ctx)
	if err != nil {
		return err
	}
	t := table(found)
	return cli.PrintTable(t, command.ListFormat(in, "{{.Registry}}"))
}

func table(found []endpoint.RegistryInfo) format.Table {
	t := format.Table{
		Headers: map[string]string{"Registry": "REGISTRY", "Username": "USERNAME", "UpdatedAt": "UPDATED"},
		Default: "{{.Registry}}\t{{.Username}}\t{{.UpdatedAt}}",
	}
	for _, r := range found {
		t.Rows = append(t.Rows, format.Row{
			"Registry": r.Host, "Username": r.Username, "UpdatedAt": units.HumanDuration(time.Since(r.UpdatedAt)) + " ago",
			"Raw": format.Raw{"UpdatedAt": format.Timestamp(r.UpdatedAt)},
		})
	}
	return t
}
