package git

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/transport"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"golang.org/x/crypto/ssh"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// hostKeyTypes lists the SSH host key types, which are tried in turn because a fingerprint does not say which
// of a server's keys it belongs to.
var hostKeyTypes = [][]string{
	{ssh.KeyAlgoED25519},
	{ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521},
	{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256},
}

func (s *session) dialSSH(e *transport.Endpoint, f api.GitFetch) (err error) {
	// Ignore the local SSH config, because every manager must connect to the same server regardless of its
	// own settings.
	gitssh.DefaultSSHConfig = nil
	if f.Guarded {
		e.Proxy.URL = guardedScheme + "://"
	}
	s.hostKey, err = withSSHConfig(e, f, func(config *ssh.ClientConfig) (err error) {
		s.UploadPackSession, err = gitssh.DefaultClient.NewUploadPackSession(e, sshAuth{config})
		return err
	})
	return err
}

// withSSHConfig calls dial for each type of host key, until the server presents the expected key. It returns that key's
// fingerprint.
func withSSHConfig(e *transport.Endpoint, f api.GitFetch, dial func(*ssh.ClientConfig) error) (hostKey string, err error) {
	signer, err := sshKey(f.Credentials.Reveal())
	if err != nil {
		return "", err
	}
	errOtherKey := errors.New("the server presented a different host key")
	var shown []string
	for _, types := range hostKeyTypes {
		config := &ssh.ClientConfig{
			User: cmp.Or(e.User, "git"), Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, Timeout: connectTimeout, HostKeyAlgorithms: types,
			HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
				hostKey = ssh.FingerprintSHA256(key)
				if f.HostKey != "" && hostKey != f.HostKey {
					shown = append(shown, hostKey)
					return errOtherKey
				}
				return nil
			},
		}
		err = dial(config)
		if _, lacksType := errors.AsType[*ssh.AlgorithmNegotiationError](err); !lacksType && !errors.Is(err, errOtherKey) {
			break
		}
	}
	switch {
	case err == nil:
		return hostKey, nil
	case errors.Is(err, outbound.ErrRefused):
		return "", outbound.ErrRefused
	case strings.Contains(err.Error(), "unable to authenticate"):
		return "", fmt.Errorf("%s does not accept the key %s: add it to the repository as a deploy key", e.Host, ssh.FingerprintSHA256(signer.PublicKey()))
	case len(shown) > 0:
		return "", fmt.Errorf("the host key of %s is %s, not %s: if the host key was replaced, deploy again with --git-host-key", e.Host, shown[0], f.HostKey)
	}
	return "", err
}

func sshKey(credentials []byte) (ssh.Signer, error) {
	if len(credentials) == 0 {
		return nil, errNeedsKey
	}
	text := plainText(credentials)
	switch {
	case userfile.IsPuTTYKey(text):
		return nil, userfile.ErrPuTTYKey
	case bytes.ContainsRune(text, 0):
		return nil, errors.New("the secret is binary, or is UTF-16 without a byte-order mark: save the SSH key as UTF-8")
	}
	signer, err := ssh.ParsePrivateKey(text)
	if _, locked := errors.AsType[*ssh.PassphraseMissingError](err); locked {
		return nil, errors.New(`the SSH key has a passphrase: create a key without a passphrase, for example with ssh-keygen -N ""`)
	}
	if err != nil {
		return nil, errors.New("the secret has no private SSH key: use the key file whose name does not end in .pub")
	}
	return signer, nil
}

// sshAuth implements gitssh.AuthMethod.
type sshAuth struct{ config *ssh.ClientConfig }

func (sshAuth) Name() string                               { return gitssh.PublicKeysName }
func (sshAuth) String() string                             { return gitssh.PublicKeysName }
func (a sshAuth) ClientConfig() (*ssh.ClientConfig, error) { return a.config, nil }
