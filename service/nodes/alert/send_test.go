package alert

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

// hostile is an alert message with malicious, untrusted text in its fields.
var hostile = api.AlertMessage{ID: "id1", At: time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC), Firing: []api.Alert{
	alert(kindNode, "n", "node ä\r\nBcc: x@example.com is down", "<!channel> @room\n.\n\x1b[2J", "node ls"),
}}

func TestRequests(t *testing.T) {
	var got *http.Request
	var body []byte
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		got = r
		body, _ = io.ReadAll(r.Body)
	}))
	defer server.Close()
	sent := func(r api.ReceiverSpec) (fields map[string]any) {
		t.Helper()
		if err := send(t.Context(), r, hostile); err != nil {
			t.Fatal(err)
		}
		_ = json.Unmarshal(body, &fields)
		return fields
	}
	if text := sent(api.ReceiverSpec{Type: api.ReceiverSlack, URL: secret.New(server.URL)})["text"].(string); !strings.Contains(text, "&lt;!channel&gt;") || strings.ContainsAny(text, "<\x1b\r") {
		t.Errorf("Slack: %q", text)
	}
	fields := sent(api.ReceiverSpec{Type: api.ReceiverMatrix, URL: secret.New(server.URL + "/"), To: []string{"!a/b:example.org"}, Secret: secret.New("token")})
	if got.Method != "PUT" || got.RequestURI != "/_matrix/client/v3/rooms/%21a%2Fb:example.org/send/m.room.message/id1" || got.Header.Get("Authorization") != "Bearer token" || fields["m.mentions"] == nil {
		t.Errorf("Matrix: %s %s %v %s", got.Method, got.RequestURI, got.Header, body)
	}
	sent(api.ReceiverSpec{Type: api.ReceiverNtfy, URL: secret.New(server.URL + "/topic"), Title: "prod"})
	if title, err := new(mime.WordDecoder).DecodeHeader(got.Header.Get("Title")); err != nil || !strings.HasPrefix(title, "prod: node ä") || !strings.Contains(string(body), "look: shoal node ls") {
		t.Errorf("ntfy: %q, %v, %s", title, err, body)
	}
	fields = sent(api.ReceiverSpec{Type: api.ReceiverWebhook, URL: secret.New(server.URL), Secret: secret.New("key")})
	mac := hmac.New(sha256.New, []byte("key"))
	mac.Write(body)
	if got.Header.Get("Shoal-Signature") != "sha256="+hex.EncodeToString(mac.Sum(nil)) || got.Header.Get("Authorization") != "" || fields["ID"] != "id1" || len(fields["Firing"].([]any)) != 1 {
		t.Errorf("webhook: %v %s", got.Header, body)
	}
}

// mailServer starts a mail server that accepts one message, and returns the message together with the
// client's credentials.
func mailServer(t *testing.T, mechanism string) (addr string, result <-chan [2]string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	done := make(chan [2]string, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		c, credentials := textproto.NewConn(conn), ""
		learn := func(text string) {
			plain, _ := base64.StdEncoding.DecodeString(text)
			credentials += "\x00" + strings.TrimPrefix(string(plain), "\x00")
		}
		for answer := "220 here"; c.PrintfLine("%s", answer) == nil; {
			line, err := c.ReadLine()
			switch answer = "250 fine"; {
			case err != nil:
				return
			case strings.HasPrefix(line, "EHLO"):
				answer = "250-here\r\n250 AUTH " + mechanism
			case strings.HasPrefix(line, "AUTH PLAIN "):
				learn(strings.TrimPrefix(line, "AUTH PLAIN "))
				answer = "235 fine"
			case line == "AUTH LOGIN":
				for range 2 {
					_ = c.PrintfLine("334 ")
					line, _ = c.ReadLine()
					learn(line)
				}
				answer = "235 fine"
			case line == "DATA":
				_ = c.PrintfLine("354 go on")
				letter, _ := c.ReadDotBytes()
				done <- [2]string{credentials, string(letter)}
			}
		}
	}()
	return l.Addr().String(), done
}

func TestMail(t *testing.T) {
	for _, mechanism := range []string{"PLAIN", "LOGIN"} {
		addr, result := mailServer(t, mechanism)
		r := api.ReceiverSpec{Name: "a", Type: api.ReceiverEmail, URL: secret.New("smtp://me%40example.com:pass@" + addr), To: []string{"Öps <ops@example.com>"}}
		if err := validate(&r); err != nil || strings.Contains(r.URL.Reveal(), "pass") {
			t.Fatalf("%+v, %v", r, err)
		}
		if err := send(t.Context(), r, hostile); err != nil {
			t.Fatal(err)
		}
		got := <-result
		letter, err := mail.ReadMessage(strings.NewReader(got[1]))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(quotedprintable.NewReader(letter.Body))
		if got[0] != "\x00me@example.com\x00pass" || letter.Header.Get("Bcc") != "" || letter.Header.Get("Message-ID") != "<id1@example.com>" || !strings.Contains(string(text), "PROBLEM: node ä") {
			t.Errorf("%s: %q", mechanism, got)
		}
	}
	if _, _, err := new(login).Start(&smtp.ServerInfo{Name: "mail.example.com"}); err == nil {
		t.Error("the password is sent without TLS")
	}
}

func TestAdd(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimSuffix(r.URL.Path, "/hidden") {
		case "/moved":
			http.Redirect(w, r, "/good", http.StatusFound)
		case "/gone":
			http.Error(w, "channel_not_found", http.StatusNotFound)
		case "/query":
			http.Error(w, "bad signature "+r.FormValue("sig"), http.StatusUnauthorized)
		case "/echo":
			http.Error(w, "no "+r.URL.Path, http.StatusNotFound)
		}
	}))
	defer server.Close()
	add := func(r api.ReceiverSpec) error {
		_, err := Add(t.Context(), w.Control, api.ReceiverRequest{ReceiverSpec: r})
		return err
	}
	good := server.URL + "/good/hidden"
	for want, r := range map[string]api.ReceiverSpec{
		`type "pager": must be`:                     {Type: "pager", URL: secret.New(good)},
		"type discord takes no secret":              {Type: api.ReceiverDiscord, URL: secret.New(good), Secret: secret.New("hidden")},
		"--every 1s: must be between":               {Type: api.ReceiverHeartbeat, URL: secret.New(good), Every: time.Second},
		"--every 1m0s: only a receiver":             {Type: api.ReceiverTeams, URL: secret.New(good), Every: time.Minute},
		`--title "prod": a heartbeat`:               {Type: api.ReceiverHeartbeat, URL: secret.New(good), Title: "prod"},
		"401 Unauthorized; the receiver was not":    {Type: api.ReceiverTeams, URL: secret.New(server.URL + "/query?sig=hidden-hidden-hidden")},
		"must be https://HOST":                      {Type: api.ReceiverSlack, URL: secret.New("hooks.example.com/hidden")},
		"must be smtp://HOST":                       {Type: api.ReceiverEmail, URL: secret.New(good)},
		"email receiver needs --to":                 {Type: api.ReceiverEmail, URL: secret.New("smtp://127.0.0.1:9")},
		"email receiver needs --from":               {Type: api.ReceiverEmail, URL: secret.New("smtp://127.0.0.1:9"), To: []string{"a@b.c"}},
		`"a@b.c,d@e.f" is not a valid email`:        {Type: api.ReceiverEmail, URL: secret.New("smtp://127.0.0.1:9"), From: "a@b.c", To: []string{"a@b.c,d@e.f"}},
		"the ID of one room":                        {Type: api.ReceiverMatrix, URL: secret.New(good), To: []string{"#ops:example.org"}, Secret: secret.New("hidden")},
		"must include the topic":                    {Type: api.ReceiverNtfy, URL: secret.New(server.URL)},
		"several lines":                             {Type: api.ReceiverWebhook, URL: secret.New(good), Secret: secret.New("hidden\nhidden")},
		"302 Found: use the URL":                    {Type: api.ReceiverWebhook, URL: secret.New(server.URL + "/moved/hidden")},
		"404 Not Found: channel_not_found":          {Type: api.ReceiverSlack, URL: secret.New(server.URL + "/gone/hidden")},
		"404 Not Found; the receiver was not added": {Type: api.ReceiverSlack, URL: secret.New(server.URL + "/echo/hidden")},
		"connection refused":                        {Type: api.ReceiverSlack, URL: secret.New("http://127.0.0.1:9/hidden")},
	} {
		if text := controltest.ErrorText(add(r)); !strings.Contains(text, want) || strings.Contains(text, "hidden") {
			t.Errorf("want %q: %s", want, text)
		}
	}
	if err := add(api.ReceiverSpec{Type: api.ReceiverWebhook, URL: secret.New(good), Secret: secret.New("hidden")}); err != nil {
		t.Fatal(err)
	}
	controltest.WantError(t, add(api.ReceiverSpec{Type: api.ReceiverWebhook, URL: secret.New(good)}), errdefs.IsAlreadyExists, "--name")
	audited, _ := controltest.Audited(t, w.Control, 0)
	shown, _ := json.Marshal([]any{List(w.Control), audited})
	if !strings.Contains(string(shown), "create receiver webhook") || strings.Contains(string(shown), "hidden") {
		t.Errorf("%s", shown)
	}
}
