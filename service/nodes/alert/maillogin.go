package alert

import (
	"errors"
	"fmt"
	"net"
	"net/smtp"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// isLocalServer reports whether a mail server runs on this host. Both the host name and the connection's
// remote IP address must be local, because DNS could resolve even "localhost" to another host.
func isLocalServer(name string, peer net.Addr) bool {
	address, ok := peer.(*net.TCPAddr)
	namedLocal := strings.EqualFold(name, "localhost") || net.ParseIP(name).IsLoopback()
	return ok && namedLocal && address.IP.IsLoopback()
}

func logIn(c *smtp.Client, user string, password secret.Value, local bool) error {
	_, mechanisms := c.Extension("AUTH")
	plain := strings.Contains(mechanisms, "PLAIN")
	err := c.Auth(&login{user: user, password: password, plain: plain, local: local})
	if err == nil {
		return nil
	}
	// Microsoft 365 sends these status codes if password authentication is disabled for a tenant or a mailbox.
	turnedOff := strings.Contains(err.Error(), "5.7.139 ") || strings.Contains(err.Error(), "5.7.30 ")
	onlyOAuth := strings.Contains(mechanisms, "XOAUTH2") && !plain && !strings.Contains(mechanisms, "LOGIN")
	if turnedOff || onlyOAuth {
		return fmt.Errorf("log in: %w; if the server no longer accepts passwords, send through an SMTP relay", err)
	}
	// The error omits the user name, because some mail providers use a token as the user name.
	return fmt.Errorf("log in: %w", err)
}

// login implements SMTP authentication with the PLAIN mechanism. It uses the LOGIN mechanism for servers that
// do not support PLAIN, such as Microsoft's.
type login struct {
	user     string
	password secret.Value
	plain    bool
	local    bool // true if the mail server runs on this host
	asked    int
}

func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !server.TLS && !l.local {
		return "", nil, errors.New("the mail server does not offer TLS, so the password is not sent; try smtps://")
	}
	if l.plain {
		return "PLAIN", []byte("\x00" + l.user + "\x00" + l.password.Reveal()), nil
	}
	return "LOGIN", nil, nil
}

func (l *login) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if l.asked++; l.plain || l.asked > 2 {
		return nil, errors.New("the mail server asks for more than a user name and a password")
	}
	return []byte([]string{l.user, l.password.Reveal()}[l.asked-1]), nil
}
