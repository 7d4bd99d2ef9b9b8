package audit

import (
	"context"
	"errors"
	"net"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Target is an external receiver that the audit log is forwarded to.
type Target struct {
	full secret.Value // the complete URL, including any credentials
	// url is the receiver's URL without user info and query.
	url url.URL
	// network and addr are the dial arguments for a syslog server.
	network, addr string
}

var errTarget = errors.New("must be syslog://HOST[:PORT], syslog+tls:// or syslog+udp://, syslog:///PATH of a socket, " +
	"file:///PATH, or the URL of an HTTP endpoint")

// ParseTarget parses the URL of an audit log receiver. The errors do not quote the URL, because it may
// contain a password.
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

// String returns the part of the receiver's URL that any user with read access may see. For an HTTP endpoint
// this is only the scheme and host, because some log collectors have their token in the path.
func (t *Target) String() string {
	if t.url.Scheme == "http" || t.url.Scheme == "https" {
		return t.url.Scheme + "://" + t.url.Host
	}
	return t.id()
}

// id returns a string that identifies the receiver. It stays the same when the password or the query in the
// URL changes.
func (t *Target) id() string { return t.url.String() }

// outlet is an open connection to an audit log receiver.
type outlet interface {
	write(ctx context.Context, lines []Line) error
	// check returns an error if the connection to the receiver has been closed since it was opened.
	check() error
	// settles returns how long the connection must stay open after a write before the data counts as
	// delivered. It returns 0 if the receiver acknowledges writes.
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
