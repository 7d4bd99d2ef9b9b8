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
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// sendMail sends an alert message by email. It uses implicit TLS for an smtps:// URL. For an smtp:// URL it
// uses STARTTLS if the server supports it.
func sendMail(ctx context.Context, r api.ReceiverSpec, to *url.URL, m api.AlertMessage) error {
	port := cmp.Or(to.Port(), "587")
	if to.Scheme == "smtps" {
		port = cmp.Or(to.Port(), "465")
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(to.Hostname(), port))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// Skip certificate verification for a mail server on this host, because Postfix on Debian and Ubuntu
	// presents a self-signed certificate. A connection within the host cannot be intercepted, and would be
	// allowed even without TLS.
	local := isLocalServer(to.Hostname(), conn.RemoteAddr())
	secure := &tls.Config{ServerName: to.Hostname(), InsecureSkipVerify: local}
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
	if err := c.Hello(domain); err != nil { // Greet with the sender's domain, because many mail servers reject "localhost".
		return err
	}
	if ok, _ := c.Extension("STARTTLS"); ok && to.Scheme == "smtp" {
		if err := c.StartTLS(secure); err != nil {
			return err
		}
	}
	if user := to.User.Username(); user != "" {
		if err := logIn(c, user, r.Secret, local); err != nil {
			return err
		}
	}
	return submit(c, from, r, m, domain)
}

// submit sends an email to the recipients that are not yet listed in m.Done. If the server rejects some
// recipients, the others still get the email, and the returned error is a refusedRecipients.
func submit(c *smtp.Client, from *mail.Address, r api.ReceiverSpec, m api.AlertMessage, domain string) error {
	letter, err := compose(from, r, m, domain)
	if err != nil {
		return err
	}
	if err := c.Mail(from.Address); err != nil {
		return fmt.Errorf("sender %s: %w", from.Address, err)
	}
	recipients := slices.DeleteFunc(mailboxes(r.To), func(to string) bool { return slices.Contains(m.Done, to) })
	refused, err := nameRecipients(c, recipients)
	if err != nil {
		return err
	}
	if len(refused) < len(recipients) {
		if err := sendData(c, letter); err != nil {
			return err
		}
	}
	_ = c.Quit() // An error from QUIT does not matter, because the result of the delivery is already known.
	if len(refused) > 0 {
		return refused
	}
	return nil
}

// compose builds the email for an alert message. The email is identical in every delivery attempt, and its To
// header lists all recipients.
func compose(from *mail.Address, r api.ReceiverSpec, m api.AlertMessage, domain string) ([]byte, error) {
	var recipients []string
	for _, text := range r.To {
		to, err := mail.ParseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("recipient %s: %w", text, err)
		}
		recipients = append(recipients, to.String())
	}
	subject, text := formatAlertMessage(r.Title, m)
	var letter bytes.Buffer
	fmt.Fprintf(&letter, "From: %s\r\nTo: %s\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%s@%s>\r\n",
		from, strings.Join(recipients, ",\r\n "), mime.QEncoding.Encode("utf-8", subject), m.At.Format(time.RFC1123Z), m.ID, domain)
	letter.WriteString(
		"Auto-Submitted: auto-generated\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n",
	)
	body := quotedprintable.NewWriter(&letter)
	_, _ = body.Write([]byte(text + "\n")) // Writing to a memory buffer cannot fail.
	_ = body.Close()
	return letter.Bytes(), nil
}

func sendData(c *smtp.Client, letter []byte) error {
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(letter); err != nil {
		return err
	}
	err = w.Close()
	if reply, ok := errors.AsType[*textproto.Error](err); ok && isPermanentReply(reply) {
		return contentError{err}
	}
	return err
}
