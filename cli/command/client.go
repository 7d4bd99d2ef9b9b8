// Package command has what the commands share: the connection to the daemon, questions to the user, waiting, and how a
// command is described.
package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"shoal/cli/flags"
	"shoal/cli/login"
	"shoal/internal/access"
	"shoal/internal/build"
	"shoal/internal/secret/redact"
)

// CLI is what all commands share: streams, global flags and the connection to the daemon.
type CLI struct {
	Build        build.Info
	CanRunDaemon bool // this program can, so EnsureDaemon may start one
	In           io.Reader
	// Out and Err show control characters, so that text of others cannot control the terminal. What has to stay as it
	// is, such as data and logs, goes to visible.Raw of them.
	Out    io.Writer
	Err    io.Writer
	Global flags.Set
	Client *client.Client // nil until API returns it
	// Visitor is set if the command runs for somebody who is not at this machine: a browser. It sends requests with their
	// rights. Such a command must not use what is of this machine: files, variables, logins.
	Visitor http.RoundTripper
	// Checkout is set if a manager runs the command for a stack that follows a repository.
	Checkout *Checkout
	// Decrypted has the values that the command has decrypted, which it must not show. It is nil if it decrypts nothing.
	Decrypted *redact.Redactor
	// Contexts are the logins that the command is for, if there are several and it asks each by itself.
	Contexts []string
	// headers are sent with every request; changes apply from the next one.
	headers map[string]string
	login   func() (*login.Login, error) // the login to use, with a token that works; nil for none
	local   bool                         // the command is about this machine, whatever the last login was
}

// New returns what the commands of one run share.
func New(ctx context.Context, b build.Info, in io.Reader, out, errs io.Writer) *CLI {
	cli := &CLI{Build: b, In: in, Out: out, Err: errs, Global: globalFlags(), headers: map[string]string{}}
	cli.login = sync.OnceValues(func() (*login.Login, error) { return cli.currentLogin(ctx) })
	return cli
}

// globalFlags are the flags before the command's name: which daemon to use, and as whom.
func globalFlags() flags.Set {
	return flags.Set{
		flags.Text("context", "", `Use the cluster of this login, of several as a,b, or of all as "*" (default from SHOAL_CONTEXT; see shoal login)`),
		flags.Text("host", "H", "Daemon socket to connect to (default from SHOAL_HOST, then "+DefaultHost+")"),
		flags.Text("tlscacert", "", "Trust certificates signed by this CA, over the network (default ca.pem in SHOAL_CERT_PATH)"),
		flags.Text("tlscert", "", "Path to the client's certificate (default cert.pem in SHOAL_CERT_PATH)"),
		flags.Text("tlskey", "", "Path to its key (default key.pem in SHOAL_CERT_PATH)"),
		flags.Var("token", "", "string", "Use the API with the rights of this token (default from SHOAL_TOKEN)", func(s string) (string, error) {
			return strings.TrimSpace(s), nil
		}),
		flags.Bool("version", "v", "Print version information and quit"),
	}
}

// UseLogin has all requests from here on go to the cluster of a login.
func (c *CLI) UseLogin(l *login.Login) { c.login = func() (*login.Login, error) { return l, nil } }

// Host returns the daemon's address: that of the login, --host, SHOAL_HOST or the default. See chosenLogin.
func (c *CLI) Host() string {
	if l, err := c.login(); err == nil && l != nil {
		return l.Host
	}
	if host := c.Global.Text("host"); host != "" {
		return host
	}
	return Env("SHOAL_HOST", DefaultHost)
}

// token returns the token to use the API with: --token, that of the login, or SHOAL_TOKEN; "" for none.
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

// rootPin returns what identifies the root of a cluster on the network.
func (c *CLI) rootPin(token string) (string, error) {
	if l, err := c.login(); err == nil && l != nil {
		return l.Pin, nil
	}
	if pin := Env("SHOAL_PIN", ""); pin != "" {
		return pin, nil
	}
	secret, err := access.ParseSecret(token)
	if err != nil && !login.TokenExpiry(token).IsZero() {
		return "", errors.New("an ID token does not say which cluster is the right one: set SHOAL_PIN, which \"shoal swarm update --oidc-issuer URL\" prints for administrators")
	}
	return secret.Pin, err
}

// API returns the daemon's client. It connects at the first request.
func (c *CLI) API() (*client.Client, error) {
	if c.Client != nil {
		return c.Client, nil
	}
	if c.Visitor != nil {
		var err error
		c.Client, err = client.NewClientWithOpts(client.WithHost("http://shoal"), client.WithHTTPClient(&http.Client{Transport: c.Visitor}),
			client.WithUserAgent("shoal/"+c.Build.Version), client.WithHTTPHeaders(c.headers))
		return c.Client, err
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
			opts = append(opts, client.WithHTTPClient(login.PinnedClient(pin, login.HostOf(host))))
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
		opts = append(opts, client.WithHost("http://shoal"), client.WithDialContext(c.dialSSH(host)))
	} else {
		opts = append(opts, client.WithHost(host))
	}
	opts = append(opts, client.WithAPIVersionNegotiation(), client.WithUserAgent("shoal/"+c.Build.Version), client.WithHTTPHeaders(c.headers))
	conn, err := client.NewClientWithOpts(opts...)
	if err != nil {
		return nil, fmt.Errorf("address of the daemon %q: %w", host, err)
	}
	c.Client = conn
	return conn, nil
}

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
			return files, false, fmt.Errorf("--%s is missing: name all three files, or their directory with SHOAL_CERT_PATH", f.flag)
		}
	}
	return files, true, nil
}

// Ask sends a request that Docker's client has no method for, and decodes the response.
func (c *CLI) Ask(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	media := ""
	if in != nil {
		raw, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body, media = bytes.NewReader(raw), "application/json"
	}
	response, err := c.Send(ctx, method, path, media, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if out == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(out)
}

// Send sends a request like Docker's client does. Responses with an error status become errors.
func (c *CLI) Send(ctx context.Context, method, path, media string, body io.Reader) (*http.Response, error) {
	to, err := c.Transport(ctx)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://shoal"+path, body)
	if err != nil {
		return nil, err
	}
	if media != "" {
		request.Header.Set("Content-Type", media)
	}
	response, err := (&http.Client{Transport: to}).Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusBadRequest {
		return response, nil
	}
	defer response.Body.Close()
	var refusal struct{ Message string }
	if err := json.NewDecoder(response.Body).Decode(&refusal); err != nil || refusal.Message == "" {
		refusal.Message = response.Status
	}
	text := "Error response from daemon: " + refusal.Message
	if response.StatusCode == http.StatusNotFound {
		return nil, errdefs.ErrNotFound.WithMessage(text)
	}
	return nil, errors.New(text)
}

// Close ends the connection.
func (c *CLI) Close() {
	if c.Client != nil {
		_ = c.Client.Close()
	}
}

// Explain returns an error's message. If the daemon is unreachable, it is shoal's, not Docker's.
func (c *CLI) Explain(err error) string {
	var usage ExitError
	if errors.As(err, &usage) || !client.IsErrConnectionFailed(err) {
		return err.Error()
	}
	if why := tlsRefusal(err); why != "" {
		return fmt.Sprintf("the shoal daemon at %s refused the connection: %s", c.Host(), why)
	}
	if strings.Contains(err.Error(), "Is the docker daemon running?") {
		err = errors.New("nothing answers there; managers do if their daemon was started with --api-addr")
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EACCES) || strings.Contains(err.Error(), "permission denied") {
		return fmt.Sprintf("no permission to use the shoal daemon's socket at %s: run the command as root", c.Host())
	}
	if !strings.HasPrefix(c.Host(), "unix://") && !strings.HasPrefix(c.Host(), "/") {
		return fmt.Sprintf("cannot reach the shoal daemon at %s: %v", c.Host(), err)
	}
	return fmt.Sprintf("cannot reach the shoal daemon at %s: is it running? start it with \"shoal daemon\" (or systemctl start shoal); for a cluster elsewhere, use \"shoal login\"", c.Host())
}

// SocketPath returns the path of the daemon's socket; ok is false if its address is not a socket.
func (c *CLI) SocketPath() (string, bool) {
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
	if info.Swarm.NodeID == "" {
		// Outside a swarm there is no ID. Any request about nodes then returns a better error.
		if _, err := api.NodeList(ctx, swarm.NodeListOptions{}); err != nil {
			return "", err
		}
		return "", errors.New("node ID not found in /info")
	}
	return info.Swarm.NodeID, nil
}
