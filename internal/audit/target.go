package audit

import (
	"context"
	"errors"
	"net"
	"net/url"
	"path"
	"strings"
	"time"

	"shoal/internal/secret"
)

// Target is a receiver that the log is sent to.
type Target struct {
	full secret.Value // the URL as it was given
	// url has no user and no query.
	url url.URL
	// network and addr are those of a syslog server.
	network, addr string
}

var errTarget = errors.New("must be syslog://HOST[:PORT], syslog+tls:// or syslog+udp://, syslog:///PATH of a socket, file:///PATH, or the address of an HTTP endpoint")

// ParseTarget parses a receiver's URL. Errors do not contain it, as it may have a password.
func ParseTarget(text string) (*Target, error) {
	u, err := url.Parse(text)
	if err != nil || u.Fragment != "" || u.Opaque != "" {
		return nil, errTarget
	}
	t := &Target{full: secret.New(u.String()), url: *u}
	t.url.User = nil
	t.url.RawQuery = ""
	switch onHost, onPath := u.Hostname() != "", u.Host == "" && path.IsAbs(u.Path) && path.Clean(u.Path) == u.Path && u.Path != "/"; {
	case u.Scheme == "http" && onHost, u.Scheme == "https" && onHost, u.Scheme == "file" && onPath:
	case u.Scheme == "syslog" && onPath:
		t.network, t.addr = "unix", u.Path
	case u.Scheme == "syslog" && onHost:
		t.network, t.addr = "tcp", withPort(u, "514")
	case u.Scheme == "syslog+udp" && onHost:
		t.network, t.addr = "udp", withPort(u, "514")
	case u.Scheme == "syslog+tls" && onHost:
		t.network, t.addr = "tls", withPort(u, "6514")
	default:
		return nil, errTarget
	}
	if t.network != "" && t.network != "unix" && strings.Trim(u.Path, "/") != "" {
		return nil, errTarget
	}
	return t, nil
}

func withPort(u *url.URL, port string) string {
	if u.Port() != "" {
		port = u.Port()
	}
	return net.JoinHostPort(u.Hostname(), port)
}

// String returns what every reader may see of the URL. Of an HTTP endpoint that is only the host, because some
// collectors have their token in the path.
func (t *Target) String() string {
	if t.url.Scheme == "http" || t.url.Scheme == "https" {
		return t.url.Scheme + "://" + t.url.Host
	}
	return t.id()
}

// id tells receivers apart. It stays the same when the password or the query changes.
func (t *Target) id() string { return t.url.String() }

// outlet is an open way to a receiver.
type outlet interface {
	write(ctx context.Context, lines []Line) error
	// check returns an error if the receiver has gone since.
	check() error
	// settles is how long a receiver must remain there for what was written to have surely
	// arrived; 0 if it confirms that itself.
	settles() time.Duration
	close()
}

// open connects to the receiver.
func (t *Target) open(ctx context.Context) (outlet, error) {
	switch t.url.Scheme {
	case "file":
		return file(t.url.Path), nil
	case "http", "https":
		return newEndpoint(t.full), nil
	}
	return dialSyslog(ctx, t.network, t.addr)
}
