package alert

import (
	"errors"
	"fmt"
	"net"
	"net/smtp"
	"strings"

	"shoal/internal/secret"
)

// isLocalServer reports whether a mail server runs on this host. Both the name and the connection must
// say so, because DNS decides what a name resolves to, even for "localhost".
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
	// Microsoft 365 sends these codes if passwords are turned off for a tenant or a mailbox.
	turnedOff := strings.Contains(err.Error(), "5.7.139 ") || strings.Contains(err.Error(), "5.7.30 ")
	onlyOAuth := strings.Contains(mechanisms, "XOAUTH2") && !plain && !strings.Contains(mechanisms, "LOGIN")
	if turnedOff || onlyOAuth {
		return fmt.Errorf("log in: %w; if the server no longer accepts passwords, "+
			"send through an SMTP relay: see \"Microsoft 365\" in docs/monitoring.md", err)
	}
	return fmt.Errorf("log in: %w", err) // without the user, which is a token at some providers
}

// login is the mechanism PLAIN, or LOGIN for servers without it, such as Microsoft's.
type login struct {
	user     string
	password secret.Value
	plain    bool
	local    bool // the server runs on this host
	asked    int
}

func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !server.TLS && !l.local {
		return "", nil, errors.New("the server has no TLS, so the password is not sent; try smtps://")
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
		return nil, errors.New("the server asks for more than a name and a password")
	}
	return []byte([]string{l.user, l.password.Reveal()}[l.asked-1]), nil
}
