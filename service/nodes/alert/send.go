package alert

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

const (
	// sendTimeout is the timeout for delivering one alert message.
	sendTimeout = 15 * time.Second
	// maxNtfy is the message size in bytes at which ntfy turns a message into an attachment.
	maxNtfy = 4096
)

// send delivers an alert message. Its errors never contain the receiver's URL, which may be secret, or any
// text from the receiver's response.
func send(ctx context.Context, r api.ReceiverSpec, m api.AlertMessage) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	to, err := url.Parse(r.URL.Reveal())
	if err != nil {
		return errors.New("the receiver's URL cannot be parsed")
	}
	switch r.Type {
	case api.ReceiverEmail:
		err = withoutServerText(sendMail(ctx, r, to, m))
	case api.ReceiverHeartbeat:
		err = ping(ctx, r, to)
	default:
		err = post(ctx, r, to, m)
	}
	switch {
	// The other recipients have received the message, so keep this error even if the timeout has expired.
	case errors.As(err, new(refusedRecipients)):
	case err != nil && ctx.Err() != nil:
		err = fmt.Errorf("no answer within %s", sendTimeout)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		untrusted, _ := errors.AsType[*tls.CertificateVerificationError](err)
		err = fmt.Errorf("%w: use the host name in the server's certificate, and add a private CA to the trusted certificates of all managers", untrusted)
	case errors.As(err, new(*url.Error)):
		err = redact.ConnectionError(err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", to.Host, err)
	}
	return nil
}

// slackText escapes text for Slack, so that untrusted text cannot become a link or a mention.
var slackText = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// request returns the HTTP request that delivers a message.
func request(ctx context.Context, r api.ReceiverSpec, to *url.URL, m api.AlertMessage) (*http.Request, error) {
	subject, text := formatAlertMessage(r.Title, m)
	method, header := http.MethodPost, http.Header{"Content-Type": {"application/json"}, "User-Agent": {"shoal"}}
	var body []byte
	var err error
	switch r.Type {
	case api.ReceiverSlack:
		body, err = json.Marshal(map[string]any{"text": slackText.Replace(subject + "\n" + text), "mrkdwn": false})
	case api.ReceiverMatrix:
		// The message ID is used as the Matrix transaction ID, so the server ignores duplicates. The empty
		// m.mentions ensures that no word in the text is treated as a mention.
		method, to = http.MethodPut, to.JoinPath("_matrix/client/v3/rooms", url.PathEscape(r.To[0]), "send/m.room.message", m.ID)
		body, err = json.Marshal(map[string]any{"msgtype": "m.text", "body": subject + "\n" + text, "m.mentions": struct{}{}})
	case api.ReceiverDiscord:
		to = discordURL(to)
		body, err = discordBody(r.Title, m)
	case api.ReceiverTeams:
		body, err = teamsBody(r.Title, m)
	case api.ReceiverNtfy:
		subject, text = formatAlertMessageWithin(r.Title, m, func(_, text string) bool { return len(text) < maxNtfy })
		body = []byte(text)
		header.Set("Content-Type", "text/plain; charset=utf-8")
		header.Set("Title", mime.BEncoding.Encode("UTF-8", subject))
		if len(m.Firing) > 0 {
			header.Set("Priority", "high")
		}
	default:
		body, err = json.Marshal(struct {
			api.AlertMessage
			Subject, Text string
		}{m, subject, text})
		header.Set("Idempotency-Key", m.ID)
	}
	switch {
	case r.Secret.IsZero():
	case r.Type == api.ReceiverWebhook:
		mac := hmac.New(sha256.New, []byte(r.Secret.Reveal()))
		mac.Write(body)
		header.Set("Shoal-Signature", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	default:
		header.Set("Authorization", "Bearer "+r.Secret.Reveal())
	}
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, method, to.String(), bytes.NewReader(body))
	if err == nil {
		req.Header, req.Close = header, true
	}
	return req, err
}

func post(ctx context.Context, r api.ReceiverSpec, to *url.URL, m api.AlertMessage) error {
	req, err := request(ctx, r, to, m)
	if err != nil {
		return err
	}
	answer, err := exchange(req)
	if err != nil {
		return err
	}
	_ = answer.Body.Close() // The message was delivered, so an error from Close does not matter.
	return nil
}
