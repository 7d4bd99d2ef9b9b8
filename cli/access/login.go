// Package access has the commands about who may use the cluster, what may run in it, and who did what: logins, tokens, roles,
// policies and the audit log.
package access

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/cli/login"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/bounded"
	"shoal/internal/secret"
)

// LoginCommand is "shoal login".
func LoginCommand() command.Spec {
	return command.Spec{
		Name: "login", Args: "[ADDRESS]", Usage: "Log in to a cluster, such as tcp://manager:2376, for shoal and docker", Arity: command.Arity{Min: 0, Max: 1}, Run: runLogin,
		Flags: flags.Set{
			flags.Text("name", "", "What to call the login").WithDefault("the address's host"),
			flags.Bool("oidc", "", "Log in with a browser at the cluster's OpenID Connect provider"),
			flags.Var("oidc-ca", "", "pem-file", "Path to the root certificate of a provider of your own", command.ReadPEM),
			flags.Text("pin", "", "What the cluster's root certificate must be (default from SHOAL_PIN, then from the token)"),
			flags.Text("token", "", "Log in with this token; --token-stdin keeps it out of the shell's history"),
			flags.Bool("token-stdin", "", "Take the token from stdin"),
		},
	}
}

// LogoutCommand is "shoal logout".
func LogoutCommand() command.Spec {
	return command.Spec{Name: "logout", Args: "NAME [NAME...]", Usage: "Forget logins", Arity: command.AtLeastOne, Flags: flags.Set{}, Run: runLogout}
}

func runLogout(_ context.Context, cli *command.CLI, in command.Input) error {
	return cli.Each(in.Args, func(name string) error {
		l, err := login.Read(name)
		if err != nil {
			return err
		}
		return l.Remove()
	})
}

func runLogin(ctx context.Context, cli *command.CLI, in command.Input) error {
	l, err := describedLogin(in)
	if err != nil {
		return err
	}
	person := in.Bool("oidc") || l.Provider != nil && !in.Changed("token") && !in.Bool("token-stdin")
	if !person {
		l.Provider = nil
		token, err := askToken(cli, in, l.Host)
		if err != nil {
			return err
		}
		l.Token = secret.New(token)
	}
	root, err := recognize(ctx, cli, in, l)
	if err != nil {
		return err
	}
	if person {
		if err := logInPerson(ctx, cli, in, l); err != nil {
			return err
		}
	}
	// From here on, requests go to the new cluster.
	cli.UseLogin(l)
	var anything api.Permission
	if err := cli.Ask(ctx, http.MethodGet, "/shoal/can-i?verb=read&kind=service", nil, &anything); err != nil {
		return err
	}
	if root != nil {
		if err := l.Trust(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Raw})); err != nil {
			return err
		}
	}
	if err := errors.Join(l.Store(), l.Remember()); err != nil {
		return err
	}
	return showLogin(cli, l)
}

// describedLogin returns the login that the arguments describe, which may exist already.
func describedLogin(in command.Input) (*login.Login, error) {
	name := in.Text("name")
	if len(in.Args) == 0 {
		if name == "" {
			return nil, errors.New("the address of a manager is missing, such as tcp://manager:2376; --name alone renews a login")
		}
		return login.Read(name)
	}
	u, err := url.Parse(in.Args[0])
	if err != nil || u.Hostname() == "" || u.Scheme != "tcp" && u.Scheme != "ssh" {
		return nil, fmt.Errorf("address %q: must be that of a manager, such as tcp://manager:2376 or ssh://root@manager", in.Args[0])
	}
	switch {
	case u.Scheme == "tcp" && u.Port() == "":
		u.Host += ":" + command.DefaultAPIPort
	case u.Scheme == "ssh" && strings.Trim(u.Path, "/") == "":
		u.Path = command.DefaultSocket // docker would use its engine's
	}
	return login.New(cmp.Or(name, strings.ReplaceAll(u.Hostname(), ":", "-")), u.String())
}

// askToken returns the token to log in with. Through ssh none is needed.
func askToken(cli *command.CLI, in command.Input, host string) (string, error) {
	token := cmp.Or(in.Text("token"), cli.Global.Text("token"))
	switch {
	case in.Bool("token-stdin") && token != "":
		return "", errors.New("--token and --token-stdin are mutually exclusive")
	case in.Bool("token-stdin"):
		raw, err := bounded.Read("stdin", cli.In, bounded.MaxLine)
		if err != nil {
			return "", fmt.Errorf("--token-stdin: %w", err)
		}
		if token = strings.TrimSpace(string(raw)); token == "" {
			return "", errors.New("the token on stdin is empty")
		}
		return token, nil
	}
	if token = cmp.Or(token, command.Env("SHOAL_TOKEN", "")); token != "" || strings.HasPrefix(host, "ssh:") {
		return token, nil
	}
	terminal, ok := cli.In.(*os.File)
	if !ok || !term.IsTerminal(int(terminal.Fd())) {
		return "", errors.New("no token: give --token-stdin, or --oidc to log in with a browser; \"shoal token create\" on a manager makes one")
	}
	fmt.Fprint(cli.Err, "Token: ")
	raw, err := term.ReadPassword(int(terminal.Fd()))
	fmt.Fprintln(cli.Err)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}

// recognize makes sure that the address leads to the right cluster, and returns its root. If nothing
// says what that should be, the user must.
func recognize(ctx context.Context, cli *command.CLI, in command.Input, l *login.Login) (*x509.Certificate, error) {
	if !strings.HasPrefix(l.Host, "tcp://") {
		return nil, nil // ssh does
	}
	pin := cmp.Or(in.Text("pin"), command.Env("SHOAL_PIN", ""))
	if pin == "" && !l.Token.IsZero() && login.TokenExpiry(l.Token.Reveal()).IsZero() {
		secret, err := access.ParseSecret(l.Token.Reveal())
		if err != nil {
			return nil, err
		}
		pin = secret.Pin
	}
	pin = cmp.Or(pin, l.Pin)
	root, err := login.FetchRoot(ctx, l.Host, pin)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", l.Host, err)
	}
	l.Pin = access.Pin(root.Raw)
	if pin != "" {
		return root, nil
	}
	terminal, ok := cli.In.(*os.File)
	if !ok || !term.IsTerminal(int(terminal.Fd())) {
		return nil, fmt.Errorf("nothing says whether %s is the right cluster: add --pin; \"shoal swarm update --oidc-issuer URL\" prints it for administrators", l.Host)
	}
	yes, err := cli.Confirm(fmt.Sprintf("The root certificate of the cluster at %s is %s. Is that what an administrator told you?", l.Host, l.Pin))
	if err == nil && !yes {
		err = errors.New("not logged in")
	}
	return root, err
}

func logInPerson(ctx context.Context, cli *command.CLI, in command.Input, l *login.Login) error {
	if !strings.HasPrefix(l.Host, "tcp://") {
		return errors.New("--oidc needs an address like tcp://manager:2376: who comes through ssh has logged in already")
	}
	accepted, err := loginIssuers(ctx, l)
	if err != nil {
		return err
	}
	ca := in.Text("oidc-ca")
	if ca == "" && l.Provider != nil {
		ca = l.Provider.CA
	}
	l.Provider, l.Token, err = login.AtProvider(ctx, accepted, ca, func(d *oauth2.DeviceAuthResponse) {
		fmt.Fprintf(cli.Err, "To log in, open %s in a browser on any device, and check the code %s\n", cmp.Or(d.VerificationURIComplete, d.VerificationURI), d.UserCode)
	})
	return err
}

// loginIssuers asks a cluster where people can log in. This is the one request that needs no login.
func loginIssuers(ctx context.Context, l *login.Login) ([]api.LoginIssuer, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+strings.TrimPrefix(l.Host, "tcp://")+"/shoal/login", nil)
	if err != nil {
		return nil, err
	}
	response, err := login.PinnedClient(l.Pin, login.HostOf(l.Host)).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the cluster at %s has no OpenID Connect provider: an administrator can set one with \"shoal swarm update --oidc-issuer URL\", or make a token", l.Host)
	}
	var offer api.LoginOffer
	if err := json.NewDecoder(response.Body).Decode(&offer); err != nil {
		return nil, fmt.Errorf("ask %s where to log in: %w", l.Host, err)
	}
	return offer.Issuers, nil
}

func showLogin(cli *command.CLI, l *login.Login) error {
	var p format.Page
	p.Line("Logged in to %s. To use the cluster:", l.Host)
	p.Line("")
	p.Line("    docker --config %s service ls", l.Dir)
	p.Line("    shoal --context %s service ls", l.Name)
	p.Line("")
	p.Line("or, for all commands in this shell:")
	p.Line("")
	p.Line("    export DOCKER_CONFIG=%s SHOAL_CONTEXT=%s", l.Dir, l.Name)
	for _, name := range []string{"DOCKER_HOST", "DOCKER_CONTEXT", "SHOAL_HOST"} {
		if os.Getenv(name) != "" {
			p.Line("    unset %s    # it has precedence", name)
		}
	}
	if until := login.TokenExpiry(l.Token.Reveal()); !until.IsZero() {
		p.Line("")
		switch {
		case l.Provider != nil && !l.Provider.RefreshToken.IsZero():
			p.Line("docker can use it until %s. Every command of shoal after that renews it for both.", until.Format(time.RFC3339))
		default:
			p.Line("The login ends at %s.", until.Format(time.RFC3339))
		}
	}
	p.Line("")
	p.Line("\"shoal logout %s\" forgets the login.", l.Name)
	return p.Flush(cli.Out)
}
