// Package command contains the code that all CLI commands share: the connection to the daemon, user prompts,
// waiting, and the types that define a command.
package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// CLI holds the state that all commands share: I/O streams, global flags and the connection to the daemon.
type CLI struct {
	Build        build.Info
	CanRunDaemon bool // CanRunDaemon is true if this binary can run the daemon, so that EnsureDaemon may start one.
	In           io.Reader
	// Out and Err escape control characters, so that untrusted text cannot control the terminal. Output that
	// must stay unchanged, such as data and logs, is written to visible.Raw(Out) or visible.Raw(Err).
	Out    io.Writer
	Err    io.Writer
	Global flags.Set
	Client *client.Client // Client is nil until the API method creates it.
	// creatingClient lets the first requests of a command be sent at the same time.
	creatingClient sync.Mutex
	// Decrypted holds the values that the command has decrypted, which must not appear in its output. It is
	// nil if the command decrypts nothing.
	Decrypted *redact.Redactor
	// Contexts lists the saved logins to use when several are selected and the command itself queries each cluster.
	Contexts []string
	// TableWidth is the width that tables must fit in. It is 0 if the output is no terminal, and with --no-trunc or --format.
	TableWidth int
	// OnlyReads is set by the Compose commands that change nothing.
	OnlyReads bool
	// confirmed has the texts of the questions that AskOrWarn has shown. The daemon repeats some of them as warnings.
	confirmed []string
	// allowsStale is set by AllowStale.
	allowsStale bool
	// These fields are set by StayAtHost, PreferHost, ExamineHost and ExpectNewManagers.
	staysAtHost, prefersHost, examinesHost bool
	expectsManagers                        atomic.Bool
	// switchedTo is the URL of the last manager that the command has changed to, or nil.
	switchedTo atomic.Pointer[string]
	// usesOtherManager is true while requests go to another manager than the one at the login's address.
	usesOtherManager atomic.Bool
	// skipped has the URLs of the managers about which the user was warned.
	skipped sync.Map
	ssh     *sshPool
	// takesLogin is set by PreferIdleDaemon. bypassesDaemon is true if a login was chosen instead of an idle daemon.
	takesLogin     func(*login.Login) bool
	bypassesDaemon bool
	announced      sync.Once
	// headers are sent with every request. A change to the map takes effect with the next request.
	headers map[string]string
	login   func() (*login.Login, error) // login returns the saved login to use, with a valid token, or nil if no login is used.
	// renewing is held while a login is renewed.
	renewing sync.Mutex
	local    bool // local is true if the command targets this machine, regardless of the most recent login.
}

// New returns the shared state for one run of the command line.
func New(ctx context.Context, b build.Info, in io.Reader, out, errs io.Writer) *CLI {
	cli := &CLI{Build: b, In: in, Out: out, Err: errs, Global: globalFlags(), TableWidth: format.TerminalWidth(out), headers: map[string]string{}}
	cli.ssh = &sshPool{hosts: map[string]*sshHost{}, failures: map[string]error{}}
	cli.login = sync.OnceValues(func() (*login.Login, error) { return cli.currentLogin(ctx) })
	return cli
}

// globalFlags returns the flags that come before the command's name. They select the daemon and the credentials.
func globalFlags() flags.Set {
	return flags.Set{
		flags.Text("context", "", `Saved login that selects the cluster; use a,b for several clusters or "*" for all (default from SHOAL_CONTEXT; see shoal login)`),
		flags.Text("host", "H", "Daemon socket to connect to (default from SHOAL_HOST, then "+DefaultHost+")"),
		flags.Text("tlscacert", "", "Trust certificates signed by this CA for remote connections (default ca.pem in SHOAL_CERT_PATH)"),
		flags.Text("tlscert", "", "Path to the client's certificate (default cert.pem in SHOAL_CERT_PATH)"),
		flags.Text("tlskey", "", "Path to the client certificate's key (default key.pem in SHOAL_CERT_PATH)"),
		flags.Var("token", "", "string", "Authenticate to the API with this token (default from SHOAL_TOKEN)", func(s string) (string, error) {
			return strings.TrimSpace(s), nil
		}),
		flags.Bool("version", "v", "Print version information and quit"),
	}
}

// UseLogin sends all following requests to the cluster of the given login.
func (c *CLI) UseLogin(l *login.Login) { c.login = func() (*login.Login, error) { return l, nil } }

// Host returns the daemon's address. It comes from the saved login, --host, SHOAL_HOST or the default, in
// that order. See chosenLogin.
func (c *CLI) Host() string {
	if l, err := c.login(); err == nil && l != nil {
		return l.Host
	}
	if host := c.Global.Text("host"); host != "" {
		return host
	}
	return Env("SHOAL_HOST", DefaultHost)
}

// token returns the API token from --token, the saved login or SHOAL_TOKEN, in that order. It returns "" if
// there is no token.
func (c *CLI) token() (string, error) {
	if token := c.Global.Text("token"); token != "" {
		return token, nil
	}
	l, err := c.login()
	if err != nil {
		return "", err
	}
	if l != nil {
		return l.Token.Reveal(), nil
	}
	return Env("SHOAL_TOKEN", ""), nil
}

// rootPin returns the expected fingerprint of a remote cluster's root certificate.
func (c *CLI) rootPin(token string) (string, error) {
	if l, err := c.login(); err == nil && l != nil {
		return l.Pin, nil
	}
	if pin := Env("SHOAL_PIN", ""); pin != "" {
		return pin, nil
	}
	secret, err := access.ParseSecret(token)
	if err != nil && !idprovider.TokenExpiry(token).IsZero() {
		return "", errors.New("an ID token does not identify the cluster: set SHOAL_PIN to the root certificate's fingerprint, " +
			"which an administrator can print with \"shoal swarm update --oidc-issuer URL\"")
	}
	return secret.Pin, err
}

// API returns the client for the daemon's API. The client connects when it sends its first request.
func (c *CLI) API() (*client.Client, error) {
	c.creatingClient.Lock()
	defer c.creatingClient.Unlock()
	if c.Client != nil {
		return c.Client, nil
	}
	if _, err := c.login(); err != nil {
		return nil, err
	}
	host := c.Host()
	host, err := daemonAddress(host)
	if err != nil {
		return nil, err
	}
	var opts []client.Opt
	files, certs, err := c.certFiles()
	if err != nil {
		return nil, err
	}
	token, err := c.token()
	if err != nil {
		return nil, err
	}
	if token != "" {
		c.headers["Authorization"] = "Bearer " + token
		if strings.HasPrefix(host, "tcp://") && !certs {
			pin, err := c.rootPin(token)
			if err != nil {
				return nil, err
			}
			opts = append(opts, client.WithHTTPClient(c.pinnedClient(pin, host)))
		}
	}
	if token == "" && !strings.HasPrefix(host, "tcp://") {
		person, err := personFor(host)
		if err != nil {
			return nil, err
		}
		if person != "" {
			c.headers[api.PersonHeader] = person
		}
	}
	if certs && strings.HasPrefix(host, "tcp://") {
		secured, err := certClient(files)
		if err != nil {
			return nil, err
		}
		opts = append(opts, client.WithHTTPClient(secured))
	}
	if strings.HasPrefix(host, "ssh://") {
		opts = append(opts, client.WithHost("http://shoal"), client.WithDialContext(c.dialManagersBySSH(host)))
	} else {
		opts = append(opts, client.WithHost(host))
	}
	opts = append(opts, client.WithAPIVersionNegotiation(), client.WithUserAgent(c.userAgent()), client.WithHTTPHeaders(c.headers))
	conn, err := c.newDockerClient(opts)
	if err != nil {
		return nil, fmt.Errorf("address of the daemon %q: %w", host, err)
	}
	c.Client = conn
	return conn, nil
}

// userAgent names this client's version, so that a daemon can refuse a client that is too old for a command.
func (c *CLI) userAgent() string { return "shoal/" + c.Build.Version }

// certFiles returns the paths of the CA, certificate and key for a connection over the network; ok is false if none are
// configured. The daemon rejects network clients without a certificate.
func (c *CLI) certFiles() (files [3]string, ok bool, err error) {
	dir := Env("SHOAL_CERT_PATH", "")
	if dir == "" && !c.Global.AnyChanged("tlscacert", "tlscert", "tlskey") {
		return files, false, nil
	}
	for i, f := range []struct{ flag, name string }{{"tlscacert", login.CAFile}, {"tlscert", login.CertFile}, {"tlskey", login.KeyFile}} {
		if files[i] = c.Global.Text(f.flag); files[i] == "" && dir != "" {
			files[i] = filepath.Join(dir, f.name)
		}
		if files[i] == "" {
			return files, false, fmt.Errorf("--%s is missing: give the CA, certificate and key files, or set SHOAL_CERT_PATH to their directory", f.flag)
		}
	}
	return files, true, nil
}

// Close closes the connection to the daemon.
func (c *CLI) Close() {
	if c.Client != nil {
		_ = c.Client.Close()
	}
	if c.ssh != nil {
		c.ssh.close()
	}
}

// Explain returns the message to print for an error. If the daemon is unreachable, it replaces the Docker
// client's message with a message about the shoal daemon.
func (c *CLI) Explain(err error) string {
	var usage ExitError
	if errors.As(err, &usage) || !client.IsErrConnectionFailed(err) {
		return err.Error()
	}
	if cause, ok := errors.AsType[sshError](err); ok {
		return fmt.Sprintf("cannot reach the shoal daemon at %s: %v", c.Host(), cause)
	}
	if why := tlsRefusal(err); why != "" {
		return fmt.Sprintf("the shoal daemon at %s refused the connection: %s", c.Host(), why)
	}
	if strings.Contains(err.Error(), "Is the docker daemon running?") {
		err = errors.New("nothing answers at that address; a manager accepts remote connections only after " + OpenAPICommand +
			`, or with "--ui-api" at tcp://DOMAIN:443`)
	}
	if token, _ := c.token(); token == "" && strings.Contains(err.Error(), "x509: ") {
		err = fmt.Errorf("%w; if you use a token, SHOAL_TOKEN is empty", err)
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EACCES) || strings.Contains(err.Error(), "permission denied") {
		return fmt.Sprintf("no permission to use the shoal daemon's socket at %s: run the command as root", c.Host())
	}
	if !strings.HasPrefix(c.Host(), "unix://") && !strings.HasPrefix(c.Host(), "/") {
		return fmt.Sprintf("cannot reach the shoal daemon at %s: %v", c.Host(), err)
	}
	return fmt.Sprintf("cannot reach the shoal daemon at %s: is it running? start it with \"shoal daemon\" (or systemctl start "+
		"shoal); for a remote cluster, use \"shoal login\"", c.Host())
}

// SocketPath returns the path of the daemon's socket; ok is false if its address is not a socket.
func (c *CLI) SocketPath() (string, bool) {
	if _, err := c.login(); err != nil {
		return "", false // A login that has expired or is misspelled must not lead to this machine.
	}
	host := c.Host()
	if strings.HasPrefix(host, "/") {
		return host, true
	}
	u, err := url.Parse(host)
	if err != nil || u.Scheme != "unix" || u.Path == "" {
		return "", false
	}
	return u.Path, true
}

// NodeID resolves "self" to this node's ID.
func (c *CLI) NodeID(ctx context.Context, name string) (string, error) {
	if name != "self" {
		return name, nil
	}
	api, err := c.API()
	if err != nil {
		return "", err
	}
	info, err := api.Info(ctx)
	if err != nil {
		return "", err
	}
	if c.usesOtherManager.Load() {
		return c.ownNodeID(ctx)
	}
	if info.Swarm.NodeID == "" {
		// A node that is not in a swarm has no ID. In that case, listing the nodes returns a more helpful error.
		if _, err := api.NodeList(ctx, swarm.NodeListOptions{}); err != nil {
			return "", err
		}
		return "", errors.New("node ID not found in /info")
	}
	return info.Swarm.NodeID, nil
}

// ownNodeID returns the ID of the node at the login's address, while other requests go to another manager.
func (c *CLI) ownNodeID(ctx context.Context) (string, error) {
	own := New(ctx, c.Build, c.In, c.Out, c.Err)
	defer own.Close()
	own.Global, own.login = c.Global, c.login
	own.StayAtHost()
	id, err := own.NodeID(ctx, "self")
	if err != nil {
		return "", fmt.Errorf(`"self" is the manager at %s, which does not answer: name a node instead`, c.Host())
	}
	return id, nil
}
