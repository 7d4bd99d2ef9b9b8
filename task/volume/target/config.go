package target

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Config holds the location of a backup target and its credentials. It is the only source of credentials,
// because the daemon's environment, files and cloud role do not belong to the user who specifies the target.
type Config struct {
	// URL is /directory, ssh://user@host:port/path (or sftp://), user@host:path, or s3://bucket/prefix. In an
	// ssh:// URL, a path that begins with /~/ is relative to the user's home directory.
	URL string

	SSHKey     secret.Bytes // private key in PEM form, without a passphrase
	SSHHostKey string       // in authorized_keys format; if empty, the first key that the host presents is accepted

	S3Endpoint     string           // such as https://s3.example.com:9000; if empty, the AWS endpoint for S3Region
	S3Region       string           // if empty, us-east-1
	S3Addressing   api.S3Addressing // if empty, the addressing style depends on the endpoint
	S3AccessKey    string
	S3SecretKey    secret.Value
	S3SessionToken secret.Value
	CA             []byte // PEM certificates that replace the system's root CAs for S3Endpoint
}

// Kind is a kind of backup target.
type Kind string

// These are the kinds of backup targets.
const (
	Directory Kind = "directory"
	SSH       Kind = "ssh"
	S3        Kind = "s3"
)

// Location is a parsed Config.URL.
type Location struct {
	Kind Kind
	User string // the SSH user
	Host string // host:port for SSH, the bucket name for S3
	Path string
}

// These errors do not repeat the URL, because it may contain a password.
var (
	errForm        = errors.New("invalid target: use /directory, ssh://user@host/path or s3://bucket/prefix")
	errCredentials = errors.New("the target's URL contains credentials or parameters: give them separately")
)

// Parse parses the URL of a backup target. It rejects URLs that contain secrets.
func Parse(text string) (Location, error) {
	if strings.HasPrefix(text, "/") {
		return Location{Kind: Directory, Path: path.Clean(text)}, nil
	}
	if !strings.Contains(text, "://") {
		return parseSCP(text)
	}
	u, err := url.Parse(text)
	if err != nil {
		return Location{}, errForm
	}
	// If a password contains a slash, url.Parse ends the host at that slash, and the "@" ends up in the path.
	_, hasPassword := u.User.Password()
	if hasPassword || strings.ContainsAny(text, "?#") || u.User == nil && strings.Contains(u.Path, "@") || u.Scheme == "s3" && u.User != nil {
		return Location{}, errCredentials
	}
	switch {
	case u.Scheme == "s3" && u.Host != "" && !strings.Contains(u.Host, ":"):
		return Location{Kind: S3, Host: u.Host, Path: path.Clean("/" + u.Path)[1:]}, nil
	case (u.Scheme == "ssh" || u.Scheme == "sftp") && u.Hostname() != "" && u.User.Username() != "":
		return sshLocation(u.User.Username(), u.Hostname(), cmp.Or(u.Port(), "22"), u.Path), nil
	}
	return Location{}, errForm
}

// parseSCP parses user@host:path and user@[address]:path.
func parseSCP(text string) (Location, error) {
	user, rest, _ := strings.Cut(text, "@")
	host, dir, ok := strings.Cut(rest, ":")
	if address, isIPv6 := strings.CutPrefix(rest, "["); isIPv6 {
		host, dir, ok = strings.Cut(address, "]:")
	}
	switch {
	case rest != "" && strings.Contains(user, ":"):
		return Location{}, errCredentials
	case !ok || user == "" || host == "" || strings.Contains(user+host, "/"):
		return Location{}, errForm
	}
	return sshLocation(user, host, "22", dir), nil
}

func sshLocation(user, host, port, dir string) Location {
	// SFTP does not expand "~", but it resolves relative paths against the home directory.
	if first, rest, _ := strings.Cut(strings.TrimPrefix(dir, "/"), "/"); first == "~" {
		dir = rest
	}
	return Location{Kind: SSH, User: user, Host: net.JoinHostPort(host, port), Path: path.Clean(dir)}
}

// Validate returns the configuration errors that can be detected without connecting to the target.
func (c Config) Validate() error {
	_, err := c.backend(stallTimeout)
	return err
}

func (c Config) backend(dialer stallDialer) (b backend, err error) {
	at, err := Parse(c.URL)
	if err != nil {
		return nil, err
	}
	switch at.Kind {
	case Directory:
		b = &directory{path: at.Path}
	case SSH:
		b, err = newSSH(c, at, dialer)
	case S3:
		b, err = newS3(c, at, dialer)
	}
	if err != nil {
		return nil, fmt.Errorf("target %s: %w", c.URL, err)
	}
	return b, nil
}

// ConfigOf converts a backup target from the API into a Config.
func ConfigOf(t api.BackupTarget) Config {
	return Config{
		URL:            t.URL,
		SSHKey:         secret.NewBytes([]byte(t.SSHKey.Reveal())),
		SSHHostKey:     t.SSHHostKey,
		S3Endpoint:     t.S3Endpoint,
		S3Region:       t.S3Region,
		S3Addressing:   t.S3Addressing,
		S3AccessKey:    t.S3AccessKey,
		S3SecretKey:    t.S3SecretKey,
		S3SessionToken: t.S3Token,
		CA:             []byte(t.Certificates),
	}
}
