// Package registry has the commands for the cluster's logins at registries, and reads those of "docker login".
package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/docker/docker/api/types/registry"
	"github.com/docker/go-units"
	"golang.org/x/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/bounded"
)

// Commands are those of "shoal registry".
func Commands() []command.Spec {
	login := flags.Set{
		flags.Text("username", "u", "Username"),
		flags.Text("password", "p", "Password or personal access token (PAT); --password-stdin keeps it out of the shell's history"),
		flags.Bool("password-stdin", "", "Take the Password or Personal Access Token (PAT) from stdin"),
		flags.Bool("no-check", "", "Do not have the registry check the credentials first"),
	}
	list := flags.Set{flags.Text("format", "", format.Usage), flags.Bool("quiet", "q", "Only display registries")}
	return []command.Spec{
		{
			Name: "login", Args: "[REGISTRY]", Usage: "Have all nodes log in at a registry when they pull; the default is Docker Hub",
			Flags: login, Arity: command.Arity{Min: 0, Max: 1}, Run: command.Connected(runLogin),
		},
		{Name: "logout", Args: "[REGISTRY]", Usage: "Forget the credentials of all nodes for a registry", Arity: command.Arity{Min: 0, Max: 1}, Run: runLogout},
		{Name: "ls", Aliases: []string{"list"}, Usage: "List the registries that all nodes can log in at", Flags: list, Arity: command.None, Run: runList},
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
	login := struct{ Host, Username, Password, IdentityToken string }{Host: name, Username: user, Password: password}
	if !in.Bool("no-check") {
		address := name
		if hostOf(name) == hubName {
			address = dockerHub
		}
		answer, err := api.RegistryLogin(ctx, registry.AuthConfig{Username: user, Password: password, ServerAddress: address})
		if err != nil {
			return fmt.Errorf("the credentials are not kept, for they could not be checked (--no-check goes without): %w", err)
		}
		if answer.IdentityToken != "" {
			login.Password, login.IdentityToken = "", answer.IdentityToken
		}
	}
	if err := cli.Ask(ctx, http.MethodPost, "/shoal/registries", login, nil); err != nil {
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
		raw, err := bounded.Read("stdin", cli.In, bounded.MaxLine)
		if err != nil {
			return "", "", fmt.Errorf("--password-stdin: %w", err)
		}
		return user, strings.TrimRight(string(raw), "\r\n"), nil
	case password != "" && user != "":
		fmt.Fprintln(cli.Err, "WARNING! Using --password via the CLI is insecure. Use --password-stdin.")
		return user, password, nil
	}
	terminal, ok := cli.In.(*os.File)
	if !ok || !term.IsTerminal(int(terminal.Fd())) {
		return "", "", errors.New("no user name and password: give --username and --password-stdin")
	}
	if user == "" {
		fmt.Fprint(cli.Err, "Username: ")
		if _, err := fmt.Fscanln(cli.In, &user); err != nil {
			return "", "", fmt.Errorf("read the user name: %w", err)
		}
	}
	fmt.Fprint(cli.Err, "Password: ")
	raw, err := term.ReadPassword(int(terminal.Fd()))
	fmt.Fprintln(cli.Err)
	if err != nil {
		return "", "", fmt.Errorf("read the password: %w", err)
	}
	return user, string(raw), nil
}

func runLogout(ctx context.Context, cli *command.CLI, in command.Input) error {
	name := named(in)
	if err := cli.Ask(ctx, http.MethodDelete, "/shoal/registries/"+url.PathEscape(hostOf(name)), nil, nil); err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "Removing login credentials for %s\n", name)
	return nil
}

func runList(ctx context.Context, cli *command.CLI, in command.Input) error {
	var found []loggedIn
	if err := cli.Ask(ctx, http.MethodGet, "/shoal/registries", nil, &found); err != nil {
		return err
	}
	t := table(found)
	return t.Write(cli.Out, command.ListFormat(in, "{{.Registry}}"))
}

type loggedIn struct {
	Host, Username string
	UpdatedAt      time.Time
}

func table(found []loggedIn) format.Table {
	t := format.Table{
		Headers: map[string]string{"Registry": "REGISTRY", "Username": "USERNAME", "UpdatedAt": "UPDATED"},
		Default: "{{.Registry}}\t{{.Username}}\t{{.UpdatedAt}}",
	}
	for _, r := range found {
		t.Rows = append(t.Rows, format.Row{"Registry": r.Host, "Username": r.Username, "UpdatedAt": units.HumanDuration(time.Since(r.UpdatedAt)) + " ago"})
	}
	return t
}
