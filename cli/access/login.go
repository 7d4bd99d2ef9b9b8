// Package access implements the commands for access control, admission policies and auditing: logins, tokens,
// roles, policies and the audit log.
package access

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// LoginCommand returns the "shoal login" command.
func LoginCommand() command.Spec {
	return command.Spec{
		Name: "login", Args: "[ADDRESS]", Usage: "Log in to a cluster, such as tcp://manager:2376, for use with both shoal and docker", Arity: command.Arity{Min: 0, Max: 1}, Run: runLogin,
		Flags: flags.Set{
			flags.Text("name", "", "Name to save the login under").WithDefault("the host name in ADDRESS"),
			flags.Bool("oidc", "", "Log in with a browser at the cluster's OpenID Connect provider"),
			flags.Var("oidc-ca", "", "pem-file", "Path to the root CA certificate of a self-hosted OpenID Connect provider", command.ReadPEM),
			flags.Text("pin", "", "Expected fingerprint of the cluster's root certificate (default from SHOAL_PIN, then from the token)"),
			flags.Text("token", "", "Log in with this token; use --token-stdin to keep the token out of the shell history"),
			flags.Bool("token-stdin", "", "Take the token from stdin"),
		},
		Examples: loginExamples,
	}
}

// LogoutCommand returns the "shoal logout" command.
func LogoutCommand() command.Spec {
	return command.Spec{
		Name:     "logout",
		Args:     "NAME [NAME...]",
		Usage:    "Remove one or more saved logins",
		Arity:    command.AtLeastOne,
		Flags:    flags.Set{},
		Run:      runLogout,
		Examples: logoutExamples,
	}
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
	l, err := loginFromArgs(in)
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
	root, err := verifyClusterRoot(ctx, cli, in, l)
	if err != nil {
		return err
	}
	if person {
		if err := logInWithOIDC(ctx, cli, in, l); err != nil {
			return err
		}
	}
	// All following requests go to the cluster that the user is logging in to.
	cli.UseLogin(l)
	if _, err := cli.Cluster().CanI(ctx, endpoint.CanIParams{Verb: "read", Kind: "service"}); err != nil {
		return err
	}
	if root != nil {
		if err := l.Trust(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Raw})); err != nil {
			return err
		}
	}
	if _, err := command.SaveLogin(l); err != nil {
		return err
	}
	cli.LearnManagers(ctx, l)
	return showLogin(cli, l)
}

// loginFromArgs returns the login that the command's arguments describe. The login may be new or already saved.
func loginFromArgs(in command.Input) (*login.Login, error) {
	name := in.Text("name")
	if len(in.Args) == 0 {
		if name == "" {
			return nil, errors.New("the address of a manager is missing, such as tcp://manager:2376; " +
				"to renew a saved login, use --name without an address")
		}
		return login.Read(name)
	}
	u, err := url.Parse(in.Args[0])
	if err != nil || u.Hostname() == "" || u.Scheme != "tcp" && u.Scheme != "ssh" {
		return nil, fmt.Errorf("address %q: must be the address of a manager, such as tcp://manager:2376 or ssh://root@manager", in.Args[0])
	}
	switch {
	case u.Scheme == "tcp" && u.Port() == "":
		u.Host += ":" + command.DefaultAPIPort
	case u.Scheme == "ssh" && strings.Trim(u.Path, "/") == "":
		// Without an explicit path, docker would connect to the Docker engine's socket instead of shoal's.
		u.Path = command.DefaultSocket
	}
	return login.New(cmp.Or(name, strings.ReplaceAll(u.Hostname(), ":", "-")), u.String())
}

// askToken returns the token to log in with. A connection through ssh does not need a token.
func askToken(cli *command.CLI, in command.Input, host string) (string, error) {
	token := cmp.Or(in.Text("token"), cli.Global.Text("token"))
	switch {
	case in.Bool("token-stdin") && token != "":
		return "", errors.New("--token and --token-stdin are mutually exclusive")
	case in.Bool("token-stdin"):
		text, err := cli.ReadSecret()
		if err != nil {
			return "", fmt.Errorf("--token-stdin: %w", err)
		}
		if token = strings.TrimSpace(text); token == "" {
			return "", errors.New("the token on stdin is empty")
		}
		return token, nil
	}
	if token = cmp.Or(token, command.Env("SHOAL_TOKEN", "")); token != "" || strings.HasPrefix(host, "ssh:") {
		return token, nil
	}
	if !cli.ReadsTerminal() {
		return "", errors.New("no token given: use --token-stdin, or --oidc to log in with a browser; " +
			"to create a token, run \"shoal token create\" on a manager")
	}
	raw, err := cli.AskHidden("Token: ")
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}

// verifyClusterRoot verifies that the server at the login's address is the expected cluster, and returns the
// cluster's root certificate. If no expected fingerprint (pin) is known, the user must confirm the
// fingerprint.
func verifyClusterRoot(ctx context.Context, cli *command.CLI, in command.Input, l *login.Login) (*x509.Certificate, error) {
	if !strings.HasPrefix(l.Host, "tcp://") {
		return nil, nil // For ssh connections, ssh itself verifies the server's identity.
	}
	pin := cmp.Or(in.Text("pin"), command.Env("SHOAL_PIN", ""))
	if pin == "" && !l.Token.IsZero() && idprovider.TokenExpiry(l.Token.Reveal()).IsZero() {
		secret, err := access.ParseSecret(l.Token.Reveal())
		if err != nil {
			return nil, err
		}
		pin = secret.Pin
	}
	pin = cmp.Or(pin, l.Pin)
	root, err := login.FetchRoot(ctx, l.Host, pin)
	if isUnreachable(err) {
		return nil, fmt.Errorf("connect to %s: %w\nA manager accepts logins only after %s, "+
			"and if no firewall blocks the port. To use SSH instead, run \"shoal login ssh://root@MANAGER\"", l.Host, err, command.OpenAPICommand)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", l.Host, err)
	}
	l.Pin = access.Pin(root.Raw)
	if pin != "" {
		return root, nil
	}
	if !cli.ReadsTerminal() {
		return nil, fmt.Errorf("cannot verify that %s is the right cluster: pass the root certificate's fingerprint with --pin; "+
			"an administrator can print it with \"shoal swarm update --oidc-issuer URL\"", l.Host)
	}
	yes, err := cli.Confirm(fmt.Sprintf("The root certificate of the cluster at %s is %s. "+
		"Does this match the fingerprint that an administrator gave you?", l.Host, l.Pin))
	if err == nil && !yes {
		err = errors.New("not logged in")
	}
	return root, err
}

// isUnreachable reports whether a host's name was resolved, but the connection was refused or got no answer.
func isUnreachable(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" && !errors.As(err, new(*net.DNSError)) && !errors.Is(err, context.Canceled)
}

func logInWithOIDC(ctx context.Context, cli *command.CLI, in command.Input, l *login.Login) error {
	if !strings.HasPrefix(l.Host, "tcp://") {
		return errors.New("--oidc needs an address like tcp://manager:2376: connections through ssh are already authenticated")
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
		fmt.Fprintf(
			cli.Err,
			"To log in, open %s in a browser on any device, and check the code %s\n",
			cmp.Or(d.VerificationURIComplete, d.VerificationURI),
			d.UserCode,
		)
	})
	return err
}

// loginIssuers asks a cluster for the OpenID Connect providers that users can log in with. This is the only
// API request that needs no authentication.
func loginIssuers(ctx context.Context, l *login.Login) ([]api.LoginIssuer, error) {
	pinned := login.PinnedClient(l.Pin, login.HostOf(l.Host))
	offer, err := client.New("https://"+strings.TrimPrefix(l.Host, "tcp://"), pinned.Transport).LoginOffer(ctx)
	if errors.As(err, new(*client.Error)) {
		return nil, fmt.Errorf("the cluster at %s has no OpenID Connect provider: "+
			"an administrator can set one with \"shoal swarm update --oidc-issuer URL\", or create a token", l.Host)
	}
	if err != nil {
		return nil, fmt.Errorf("get the login providers of %s: %w", l.Host, err)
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
	p.Line("or, to use the cluster for all commands in this shell:")
	p.Line("")
	p.Line("    export DOCKER_CONFIG=%s SHOAL_CONTEXT=%s", l.Dir, l.Name)
	for _, name := range []string{"DOCKER_HOST", "DOCKER_CONTEXT", "SHOAL_HOST"} {
		if os.Getenv(name) != "" {
			p.Line("    unset %s    # this variable overrides the login", name)
		}
	}
	if until := idprovider.TokenExpiry(l.Token.Reveal()); !until.IsZero() {
		p.Line("")
		switch {
		case l.Provider != nil && !l.Provider.RefreshToken.IsZero():
			p.Line("docker can use this login until %s. After that, any shoal command renews the login for both docker and shoal.", until.Format(time.RFC3339))
		default:
			p.Line("The login expires at %s.", until.Format(time.RFC3339))
		}
	}
	p.Line("")
	p.Line("To remove the login, run \"shoal logout %s\".", l.Name)
	return p.Flush(cli.Out)
}
