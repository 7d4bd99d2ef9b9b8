package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"sync"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
)

// ErrHostKey means that the key of an SSH host differs from the known host key.
var ErrHostKey = errors.New("the host's key has changed")

// sshHost is a backup target that is accessed over SFTP. All calls share one connection.
type sshHost struct {
	at     Location
	signer ssh.Signer
	dialer stallDialer

	closed   context.Context // canceling it closes all connections, including one that is being established
	closeAll context.CancelFunc

	mu      sync.Mutex
	hostKey ssh.PublicKey
	session *sftpFS
}

func newSSH(c Config, at Location, dialer stallDialer) (_ *sshHost, err error) {
	s := &sshHost{at: at, dialer: dialer}
	s.signer, err = ssh.ParsePrivateKey(c.SSHKey.Reveal())
	switch {
	case len(c.SSHKey.Reveal()) == 0:
		return nil, errors.New("no SSH key: give a private key that the host accepts")
	case errors.As(err, new(*ssh.PassphraseMissingError)):
		return nil, errors.New("the SSH key has a passphrase: give a key without one")
	case err != nil:
		return nil, fmt.Errorf("the SSH key is not a private key in PEM format: %w", err)
	}
	if c.SSHHostKey != "" {
		if s.hostKey, _, _, _, err = ssh.ParseAuthorizedKey([]byte(c.SSHHostKey)); err != nil {
			return nil, errors.New(`invalid host key: give it as "ssh-ed25519 AAAA..."`)
		}
	}
	s.closed, s.closeAll = context.WithCancel(context.Background())
	return s, nil
}

func (s *sshHost) authorizedKey() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.hostKey)))
}

// connect returns the current SFTP session, or opens a new session if there is none.
func (s *sshHost) connect(ctx context.Context) (*sftpFS, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Err() != nil {
		return nil, net.ErrClosed
	}
	if s.session != nil {
		return s.session, nil
	}
	conn, err := s.dialer.dial(ctx, "tcp", s.at.Host)
	if err != nil {
		return nil, transient{err}
	}
	alive, disconnect := context.WithCancel(s.closed)
	context.AfterFunc(alive, func() { conn.Close() })
	defer context.AfterFunc(ctx, disconnect)()
	client, err := s.login(conn)
	if err != nil {
		disconnect()
		return nil, err
	}
	s.session = &sftpFS{client: client, root: s.at.Path, disconnect: disconnect}
	return s.session, nil
}

func (s *sshHost) login(conn net.Conn) (*sftp.Client, error) {
	config := &ssh.ClientConfig{User: s.at.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(s.signer)}}
	// Remember the SSH host key across calls, because the host key callback runs again when the connection is
	// rekeyed.
	known := s.hostKey
	config.HostKeyCallback = func(_ string, _ net.Addr, key ssh.PublicKey) error {
		if known == nil {
			known = key
		} else if !bytes.Equal(key.Marshal(), known.Marshal()) {
			return fmt.Errorf("%w from %s to %s: if that is expected, give the new host key", ErrHostKey, ssh.FingerprintSHA256(known), ssh.FingerprintSHA256(key))
		}
		return nil
	}
	// A host has one key of each type, so request the type of the known key.
	switch {
	case known == nil:
		config.HostKeyAlgorithms = []string{
			ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256,
		}
	case known.Type() == ssh.KeyAlgoRSA:
		config.HostKeyAlgorithms = []string{ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256}
	default:
		config.HostKeyAlgorithms = []string{known.Type()}
	}
	c, channels, requests, err := ssh.NewClientConn(conn, s.at.Host, config)
	var mismatch *ssh.AlgorithmNegotiationError
	switch {
	case errors.Is(err, ErrHostKey):
		return nil, errors.Unwrap(err) // drop the "handshake failed" prefix
	case errors.As(err, &mismatch) && mismatch.What == "host key" && s.hostKey != nil:
		return nil, fmt.Errorf("%w, it has none of type %s: if that is expected, give the new host key", ErrHostKey, s.hostKey.Type())
	case err != nil && strings.Contains(err.Error(), "unable to authenticate"): // the library has no error type for this case
		return nil, fmt.Errorf("the host refuses key %s: add it to the authorized_keys of %s", ssh.FingerprintSHA256(s.signer.PublicKey()), s.at.User)
	case err != nil:
		return nil, transient{err}
	}
	s.hostKey = known
	client, err := sftp.NewClient(ssh.NewClient(c, channels, requests), sftp.UseConcurrentWrites(true))
	if err != nil {
		return nil, transient{fmt.Errorf("start SFTP: %w", err)}
	}
	return client, nil
}

// with runs op in an SFTP session, and closes the session if op fails without a response from the host.
func (s *sshHost) with(ctx context.Context, op func(files) error) error {
	session, err := s.connect(ctx)
	if err != nil {
		return err
	}
	err = op(files{session})
	var status *sftp.StatusError
	switch {
	case errors.As(err, &status) && status.FxCode() == sftp.ErrSSHFxFailure:
		return fmt.Errorf("%w: check whether the host's disk is full or read-only", err) // SFTP does not report the cause
	case err == nil, status != nil, ctx.Err() != nil, errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		return err
	}
	session.disconnect()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.session == session {
		s.session = nil
	}
	return transient{err}
}

func (s *sshHost) open(ctx context.Context) error {
	var info fs.FileInfo
	err := s.with(ctx, func(f files) (err error) { info, err = f.Stat("."); return err })
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return errNoDirectory
	}
	return err
}

func (s *sshHost) put(ctx context.Context, name string, data []byte) error {
	return s.with(ctx, func(f files) error { return f.put(ctx, name, data) })
}

func (s *sshHost) get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = s.with(ctx, func(f files) error { data, err = f.get(ctx, name, offset, length); return err })
	return data, err
}

func (s *sshHost) list(ctx context.Context, folder string) (objects []Object, err error) {
	err = s.with(ctx, func(f files) error { objects, err = f.list(ctx, folder); return err })
	return objects, err
}

func (s *sshHost) delete(ctx context.Context, name string) error {
	return s.with(ctx, func(f files) error { return f.delete(ctx, name) })
}

func (s *sshHost) close() error {
	s.closeAll()
	return nil
}
