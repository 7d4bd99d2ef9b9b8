package alert

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptest"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// postfix behaves like Debian's mail server: it offers STARTTLS with a certificate that no client
// trusts, and answers each recipient separately.
type postfix struct {
	port string
	tls  *tls.Config

	mu        sync.Mutex
	replies   map[string]string // by SMTP command; other commands get 250
	delivered []string          // the recipient of each delivered mail
	logins    int
}

func startPostfix(t *testing.T, replies map[string]string) *postfix {
	withCertificate := httptest.NewTLSServer(nil)
	withCertificate.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &postfix{tls: &tls.Config{Certificates: withCertificate.TLS.Certificates}, replies: replies}
	_, p.port, _ = net.SplitHostPort(l.Addr().String())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			p.serve(conn)
		}
	})
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	return p
}

func (p *postfix) serve(conn net.Conn) {
	defer conn.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	c := textproto.NewConn(conn)
	var recipients []string
	for reply := "220 here"; c.PrintfLine("%s", reply) == nil; {
		line, err := c.ReadLine()
		if line == "STARTTLS" {
			_ = c.PrintfLine("220 ready")
			c = textproto.NewConn(tls.Server(conn, p.tls))
			line, err = c.ReadLine()
		}
		reply = "250 fine"
		switch {
		case err != nil:
			return
		case p.replies[line] != "":
			reply = p.replies[line]
		case strings.HasPrefix(line, "EHLO"):
			reply = "250-here\r\n250-STARTTLS\r\n250 AUTH LOGIN PLAIN"
		case strings.HasPrefix(line, "AUTH"):
			p.logins++
			reply = "235 fine"
		case strings.HasPrefix(line, "RCPT"):
			recipients = append(recipients, strings.Trim(strings.TrimPrefix(line, "RCPT TO:"), "<>"))
		case line == "DATA":
			_ = c.PrintfLine("354 go on")
			_, _ = c.ReadDotBytes()
			p.delivered = append(p.delivered, recipients...)
		}
	}
}

// take returns the deliveries and the number of logins since the last call.
func (p *postfix) take() (delivered []string, logins int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delivered, logins = p.delivered, p.logins
	p.delivered = nil
	p.logins = 0
	return delivered, logins
}

func (p *postfix) receiver(host string, to ...string) api.ReceiverSpec {
	return api.ReceiverSpec{Type: api.ReceiverEmail, URL: secret.New("smtp://me@" + host + ":" + p.port), Secret: secret.New("pass"), From: "shoal@a.test", To: to}
}

func TestSelfSignedCertificate(t *testing.T) {
	p := startPostfix(t, nil)
	for _, host := range []string{"localhost", "127.0.0.1"} {
		err := send(t.Context(), p.receiver(host, "ops@a.test"), hostile)
		if delivered, _ := p.take(); err != nil || len(delivered) != 1 {
			t.Errorf("%s: delivered to %v, %v", host, delivered, err)
		}
	}
	// This IP address reaches the same server over loopback, but does not count as a name of the local host.
	err := send(t.Context(), p.receiver("0.0.0.0", "ops@a.test"), hostile)
	if delivered, logins := p.take(); !strings.Contains(controltest.ErrorText(err), "private CA") || len(delivered)+logins > 0 {
		t.Errorf("an untrusted server got %d logins and %v: %v", logins, delivered, err)
	}
	if isLocalServer("localhost", &net.TCPAddr{IP: net.ParseIP("192.0.2.1")}) {
		t.Error("localhost is trusted although it resolves to another host")
	}
}

func TestRecipientsAreSeparate(t *testing.T) {
	p := startPostfix(t, map[string]string{
		"RCPT TO:<gone@a.test>": "550 5.1.1 unknown\x1b[2J",
		"RCPT TO:<full@a.test>": "452 4.2.2 full",
		"RCPT TO:<last@a.test>": "421 shutting down",
	})
	m := hostile
	m.Done = []string{"earlier@a.test"}
	err := send(t.Context(), p.receiver("127.0.0.1", "gone@a.test", "a@a.test", "full@a.test", "Ann <a@a.test>", "earlier@a.test", "b@a.test"), m)
	refused, _ := errors.AsType[refusedRecipients](err)
	if delivered, _ := p.take(); !slices.Equal(delivered, []string{"a@a.test", "b@a.test"}) || len(refused) != 2 {
		t.Errorf("delivered to %v, %v", delivered, err)
	}
	if text := controltest.ErrorText(err); !strings.HasSuffix(text, "the mail server refused recipient gone@a.test: 550 5.1.1") {
		t.Error(text)
	}
	if text := withAnswer(err, p.receiver("127.0.0.1")); !strings.Contains(text, `5.1.1 unknown\x1b`) {
		t.Error(text)
	}

	err = send(t.Context(), p.receiver("127.0.0.1", "a@a.test", "last@a.test"), hostile)
	if delivered, _ := p.take(); err == nil || errors.As(err, new(refusedRecipients)) || len(delivered) > 0 {
		t.Errorf("the server has ended the connection: delivered to %v, %v", delivered, err)
	}
}

func TestPasswordsTurnedOff(t *testing.T) {
	p := startPostfix(t, map[string]string{"AUTH PLAIN AG1lAHBhc3M=": "535 5.7.139 Authentication unsuccessful"})
	if text := controltest.ErrorText(send(t.Context(), p.receiver("127.0.0.1", "a@a.test"), hostile)); !strings.Contains(text, "SMTP relay") {
		t.Error(text)
	}
}

func TestSuccessfulTestClearsRefusals(t *testing.T) {
	w := controltest.New(t)
	r := &api.Receiver{Meta: api.Meta{ID: "r"}, ReceiverSpec: startPostfix(t, nil).receiver("127.0.0.1", "a@a.test")}
	r.Name = "ops"
	r.Refused = map[string]string{"a@a.test": "550 unknown"}
	w.Put(r)
	if err := Test(t.Context(), w.Control, "ops"); err != nil || List(w.Control)[0].Problem != "" {
		t.Errorf("%+v, %v", List(w.Control), err)
	}
}
