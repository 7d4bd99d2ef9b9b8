package alert

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"strings"
	"time"

	"shoal/internal/api"
)

// sendMail submits a message: with smtps:// over TLS, and with smtp:// after STARTTLS if the server has that.
func sendMail(ctx context.Context, r api.ReceiverSpec, to *url.URL, m api.AlertMessage) error {
	port, secure := cmp.Or(to.Port(), "587"), &tls.Config{ServerName: to.Hostname()}
	if to.Scheme == "smtps" {
		port = cmp.Or(to.Port(), "465")
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(to.Hostname(), port))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	wire := conn
	if to.Scheme == "smtps" {
		wire = tls.Client(conn, secure)
	}
	c, err := smtp.NewClient(wire, to.Hostname())
	if err != nil {
		return err
	}
	from, err := mail.ParseAddress(r.From)
	if err != nil {
		return err
	}
	domain := from.Address[strings.LastIndex(from.Address, "@")+1:]
	if err := c.Hello(domain); err != nil { // many servers refuse "localhost"
		return err
	}
	if ok, _ := c.Extension("STARTTLS"); ok && to.Scheme == "smtp" {
		if err := c.StartTLS(secure); err != nil {
			return err
		}
	}
	if user := to.User.Username(); user != "" {
		_, mechanisms := c.Extension("AUTH")
		if err := c.Auth(&login{user: user, password: r.Secret, plain: strings.Contains(mechanisms, "PLAIN")}); err != nil {
			return fmt.Errorf("log in as %s: %w", user, err)
		}
	}
	return submit(c, from, r, m, domain)
}

func submit(c *smtp.Client, from *mail.Address, r api.ReceiverSpec, m api.AlertMessage, domain string) error {
	if err := c.Mail(from.Address); err != nil {
		return fmt.Errorf("from %s: %w", from.Address, err)
	}
	var recipients []string
	for _, text := range r.To {
		to, err := mail.ParseAddress(text)
		if err == nil {
			err = c.Rcpt(to.Address)
		}
		if err != nil {
			return fmt.Errorf("to %s: %w", text, err)
		}
		recipients = append(recipients, to.String())
	}
	subject, text := wording(r.Title, m)
	var letter bytes.Buffer
	fmt.Fprintf(&letter, "From: %s\r\nTo: %s\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%s@%s>\r\n",
		from, strings.Join(recipients, ",\r\n "), mime.QEncoding.Encode("utf-8", subject), m.At.Format(time.RFC1123Z), m.ID, domain)
	letter.WriteString("Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n")
	body := quotedprintable.NewWriter(&letter)
	_, _ = body.Write([]byte(text + "\n")) // into memory
	_ = body.Close()
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := letter.WriteTo(w); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		if answer := new(textproto.Error); errors.As(err, &answer) && answer.Code >= 500 {
			return contentError{err}
		}
		return err
	}
	_ = c.Quit() // the server has the message
	return nil
}

// login is the mechanism PLAIN, or LOGIN for servers without it, such as Microsoft's.
type login struct {
	user, password string
	plain          bool
	asked          int
}

func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if ip := net.ParseIP(server.Name); !server.TLS && server.Name != "localhost" && !ip.IsLoopback() {
		return "", nil, errors.New("the server has no TLS, so the password is not sent; try smtps://")
	}
	if l.plain {
		return "PLAIN", []byte("\x00" + l.user + "\x00" + l.password), nil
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
	return []byte([]string{l.user, l.password}[l.asked-1]), nil
}
