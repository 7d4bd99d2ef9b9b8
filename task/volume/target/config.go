package target

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"strings"

	"shoal/internal/api"
	"shoal/internal/secret"
)

// Config says where a target is, and how to log in. It is the only source of credentials: the
// daemon's environment, files and cloud role are not those of the user who names a target.
type Config struct {
	// URL is /directory, ssh://user@host:port/path (or sftp://), user@host:path, or
	// s3://bucket/prefix. In ssh://, a path that begins with /~/ is in the user's home.
	URL string

	SSHKey     secret.Bytes // private key in PEM form, without a passphrase
	SSHHostKey string       // in the form of authorized_keys; if empty, the first key is accepted

	S3Endpoint     string           // such as https://s3.example.com:9000; if empty, that of AWS in S3Region
	S3Region       string           // if empty, us-east-1
	S3Addressing   api.S3Addressing // if empty, it depends on the endpoint
	S3AccessKey    string
	S3SecretKey    secret.Value
	S3SessionToken secret.Value
	CA             []byte // certificates in PEM form that replace the system's roots for S3Endpoint
}

// Kind is a kind of target.
type Kind string

// The kinds of targets.
const (
	Directory Kind = "directory"
	SSH       Kind = "ssh"
	S3        Kind = "s3"
)

// Location is a parsed Config.URL.
type Location struct {
	Kind Kind
	User string // of SSH
	Host string // host:port of SSH, the bucket of S3
	Path string
}

// These errors do not repeat the URL, because it may contain a password.
var (
	errForm        = errors.New("invalid target: use /directory, ssh://user@host/path or s3://bucket/prefix")
	errCredentials = errors.New("the target's URL contains credentials or parameters: give them separately")
)

// Parse parses the URL of a target. A URL that it accepts contains no secrets.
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
	// A password with a slash ends the host early, and leaves its "@" in the path.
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
	// SFTP knows no "~", but resolves relative paths in the home directory.
	if first, rest, _ := strings.Cut(strings.TrimPrefix(dir, "/"), "/"); first == "~" {
		dir = rest
	}
	return Location{Kind: SSH, User: user, Host: net.JoinHostPort(host, port), Path: path.Clean(dir)}
}

// Validate finds the mistakes that show without a connection.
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
