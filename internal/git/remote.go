// Package git reads one commit of a repository, and tells its server what became of it.
package git

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"golang.org/x/crypto/ssh"

	"shoal/internal/api"
	"shoal/internal/outbound"
)

const connectTimeout = 15 * time.Second

// CheckURL returns what is wrong with the address of a repository. The error does not quote it.
func CheckURL(address string) error {
	_, err := endpoint(address)
	return err
}

// endpoint parses an address. Paths are refused: they would be those of a manager's disk.
func endpoint(address string) (*transport.Endpoint, error) {
	e, err := transport.NewEndpoint(address)
	switch {
	case err != nil || e.Host == "" || strings.Trim(e.Path, "/") == "" || e.Protocol != "https" && e.Protocol != "http" && e.Protocol != "ssh":
		return nil, errors.New("must be https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH")
	case e.Password != "" || e.User != "" && e.Protocol != "ssh":
		return nil, errors.New("must not have a user or password, as it is shown to others: put them into a secret, and name that with --git-secret")
	case strings.ContainsAny(address, "?#"):
		return nil, errors.New("must not have a ? or #: name a branch with --ref, and a folder with --path")
	}
	return e, nil
}

// session is a connection to a repository, with the refs that it has.
type session struct {
	transport.UploadPackSession
	refs    *packp.AdvRefs
	hostKey string
}

func connect(ctx context.Context, f api.GitFetch) (*session, error) {
	e, err := endpoint(f.URL)
	if err != nil {
		return nil, err
	}
	// go-git turns multi_ack off, as it cannot say with it what it has. It has nothing here, and Azure DevOps insists.
	transport.UnsupportedCapabilities = []capability.Capability{capability.ThinPack}
	s := &session{}
	if e.Protocol == "ssh" {
		err = s.dialSSH(e, f)
	} else {
		err = s.dialHTTP(e, f)
	}
	if err != nil {
		return nil, err
	}
	if s.refs, err = s.AdvertisedReferencesContext(ctx); err != nil {
		_ = s.Close()
		return nil, explain(err, len(f.Credentials.Reveal()) > 0)
	}
	return s, nil
}

func (s *session) dialHTTP(e *transport.Endpoint, f api.GitFetch) (err error) {
	var auth transport.AuthMethod
	if len(f.Credentials.Reveal()) > 0 {
		user, token, err := Token(f.Credentials.Reveal())
		if err != nil {
			return err
		}
		auth = &githttp.BasicAuth{Username: cmp.Or(user, "x-access-token"), Password: token}
	}
	s.UploadPackSession, err = githttp.NewClient(&http.Client{Transport: httpTransport(f.Guarded)}).NewUploadPackSession(e, auth)
	return err
}

// Token reads credentials for HTTPS: TOKEN, or USER:TOKEN.
func Token(credentials []byte) (user, token string, err error) {
	text := string(plainText(credentials))
	switch {
	case strings.Contains(text, "PRIVATE KEY"):
		return "", "", errors.New("the secret has an SSH key, but HTTPS needs TOKEN or USER:TOKEN")
	case text == "" || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' }):
		return "", "", errors.New("the secret must be one line in UTF-8: TOKEN, or USER:TOKEN")
	}
	if user, token, ok := strings.Cut(text, ":"); ok {
		return user, token, nil
	}
	return "", text, nil
}

// plainText removes what editors and shells add to a file.
func plainText(data []byte) []byte { return bytes.TrimSpace(bytes.TrimPrefix(data, []byte("\uFEFF"))) }

// hostKeyTypes are tried in turn: a fingerprint does not say which of a server's keys it belongs to.
var hostKeyTypes = [][]string{
	{ssh.KeyAlgoED25519},
	{ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521},
	{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256},
}

func (s *session) dialSSH(e *transport.Endpoint, f api.GitFetch) error {
	signer, err := sshKey(f.Credentials.Reveal())
	if err != nil {
		return err
	}
	gitssh.DefaultSSHConfig = nil // each manager must reach the same server, whatever its own settings are
	if f.Guarded {
		e.Proxy.URL = guardedScheme + "://"
	}
	errOtherKey := errors.New("another host key")
	var shown []string
	for _, types := range hostKeyTypes {
		config := &ssh.ClientConfig{
			User: cmp.Or(e.User, "git"), Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, Timeout: connectTimeout, HostKeyAlgorithms: types,
			HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
				if s.hostKey = ssh.FingerprintSHA256(key); f.HostKey != "" && s.hostKey != f.HostKey {
					shown = append(shown, s.hostKey)
					return errOtherKey
				}
				return nil
			},
		}
		s.UploadPackSession, err = gitssh.DefaultClient.NewUploadPackSession(e, sshAuth{config})
		if _, lacksType := errors.AsType[*ssh.AlgorithmNegotiationError](err); !lacksType && !errors.Is(err, errOtherKey) {
			break
		}
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, outbound.ErrRefused):
		return outbound.ErrRefused
	case strings.Contains(err.Error(), "unable to authenticate"):
		return fmt.Errorf("%s does not accept the key %s: add it to the repository as a deploy key", e.Host, ssh.FingerprintSHA256(signer.PublicKey()))
	case len(shown) > 0:
		return fmt.Errorf("the host key of %s is %s, not %s: if it was replaced, deploy again with --git-host-key", e.Host, shown[0], f.HostKey)
	}
	return err
}

func sshKey(credentials []byte) (ssh.Signer, error) {
	if len(credentials) == 0 {
		return nil, errors.New("SSH needs a private key: put it into a secret, and name that with --git-secret")
	}
	signer, err := ssh.ParsePrivateKey(plainText(credentials))
	if _, locked := errors.AsType[*ssh.PassphraseMissingError](err); locked {
		return nil, errors.New(`the SSH key has a passphrase: make one without, as with ssh-keygen -N ""`)
	}
	if err != nil {
		return nil, errors.New("the secret has no private SSH key: it is the file without .pub")
	}
	return signer, nil
}

// sshAuth implements gitssh.AuthMethod.
type sshAuth struct{ config *ssh.ClientConfig }

func (sshAuth) Name() string                               { return gitssh.PublicKeysName }
func (sshAuth) String() string                             { return gitssh.PublicKeysName }
func (a sshAuth) ClientConfig() (*ssh.ClientConfig, error) { return a.config, nil }

// explain says what to do about an error. It leaves out what the server has sent: that may be any page of any
// server that a manager reaches.
func explain(err error, hasCredentials bool) error {
	refused := errors.Is(err, transport.ErrAuthenticationRequired) || errors.Is(err, transport.ErrAuthorizationFailed)
	if answered, ok := errors.AsType[*githttp.Err](unwrap(err)); ok {
		return errors.New("the server answers " + answered.Response.Status)
	}
	_, otherProtocol := errors.AsType[*packp.ErrUnexpectedData](err)
	switch {
	case errors.Is(unwrap(err), outbound.ErrRefused):
		return outbound.ErrRefused
	case refused && hasCredentials:
		return errors.New("the server does not accept the credentials: has the token expired?")
	case refused:
		return errors.New("the server asks for credentials: put a token into a secret, and name that with --git-secret")
	case errors.Is(err, transport.ErrRepositoryNotFound):
		return errors.New("the server has no such repository, or does not show it to these credentials")
	case errors.Is(err, transport.ErrEmptyRemoteRepository):
		return errors.New("the repository has no commit yet")
	case otherProtocol || errors.Is(err, pktline.ErrInvalidPktLen):
		return errors.New(`the answer is not that of a git server: use the address for "git clone"`)
	}
	return unwrap(err)
}

// unwrap opens an error of go-git that errors.Unwrap cannot.
func unwrap(err error) error {
	if u, ok := errors.AsType[*plumbing.UnexpectedError](err); ok {
		return u.Err
	}
	return err
}
