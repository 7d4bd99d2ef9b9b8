package alert

import (
	"encoding/base32"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// TestProblemsHaveNoTextOfTheReceiver checks that error texts contain nothing from the receiver's response.
// The test server echoes the token in each part of its response, in an encoding that shoal does not
// recognize.
func TestProblemsHaveNoTextOfTheReceiver(t *testing.T) {
	echo := base32.StdEncoding.EncodeToString([]byte("hunter2-hunter2"))
	for answer, want := range map[string]string{
		"HTTP/1.1 403 Forbidden\r\n\r\nECHO":              "403 Forbidden",
		"HTTP/1.1 400 ECHO\r\n\r\n":                       "400 Bad Request",
		"HTTP/1.1 302 ECHO\r\nLocation: /ECHO\r\n\r\n":    "302 Found",
		"HTTP/1.1 302 Found\r\nLocation: :ECHO\r\n\r\n":   "did not send a valid answer",
		"HTTP/1.1 ECHO\r\n\r\n":                           "did not send a valid answer",
		"HTTP/1.1 200 OK\r\nECHO\r\n\r\n":                 "did not send a valid answer",
		"HTTP/1.1 200 OK\r\nContent-Length: ECHO\r\n\r\n": "did not send a valid answer",
		"": "closed the connection",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = io.WriteString(conn, strings.ReplaceAll(answer, "ECHO", echo))
			conn.Close()
		}))
		for _, kind := range []api.ReceiverType{api.ReceiverWebhook, api.ReceiverHeartbeat} {
			r := &api.Receiver{ReceiverSpec: api.ReceiverSpec{Type: kind, URL: secret.New(server.URL + "/?key=hunter2-hunter2")}}
			err := send(t.Context(), r.ReceiverSpec, hostile)
			stored := afterAttempt(r, attempt{message: hostile, to: []string{onlyRecipient}}, err, time.Now())
			if shown := summary(stored).Problem; !strings.Contains(shown, want) || strings.Contains(fmt.Sprintf("%+v %s", err, stored.Problem), echo) {
				t.Errorf("%s, %q: %s", kind, answer, shown)
			}
		}
		server.Close()
	}
}

func TestMailErrorsHaveNoTextOfTheServer(t *testing.T) {
	const login = "AUTH PLAIN AG1lAHBhc3M="
	for _, c := range []struct{ command, reply, want string }{
		{login, "535 5.7.8 no " + login, "log in: 535 5.7.8"},
		{login, "what is " + login, "did not send a valid answer"},
		{"MAIL FROM:<shoal@a.test>", "550 not after " + login, "sender shoal@a.test: 550"},
		{"RCPT TO:<a@a.test>", "550 5.1.1 not after " + login, "refused recipient a@a.test: 550 5.1.1"},
	} {
		r := startPostfix(t, map[string]string{c.command: c.reply}).receiver("127.0.0.1", "a@a.test")
		if text := controltest.ErrorText(send(t.Context(), r, hostile)); !strings.Contains(text, c.want) || strings.Contains(text, "AG1l") {
			t.Errorf("%s: %s", c.reply, text)
		}
	}
}

func TestAdministratorSeesAnswersWithoutSecrets(t *testing.T) {
	r := api.ReceiverSpec{URL: secret.New("https://ann:p%40ssw0rd@example.com/T0/s3gment?key=qu%2Fery"), Secret: secret.New("b3arer")}
	for body, shown := range map[string]bool{
		"invalid_token": true, "Bearer b3arer": false, "no S3GMENT": false, "qu/ery": false, "qu%2fery": false, "Basic YW5uOnBAc3N3MHJk": false,
	} {
		if got := withAnswer(&statusError{text: "403", body: secret.New(body)}, r); (got != "403") != shown {
			t.Errorf("%q: %s", body, got)
		}
	}
}
