package alert

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
	"time"

	"shoal/internal/api"
	"shoal/internal/retryafter"
	"shoal/internal/secret"
	"shoal/internal/secret/redact"
	"shoal/internal/visible"
)

// A receiver may repeat its URL or token in an answer, in any encoding. Errors are stored, logged and shown to every
// reader, so their messages have only the codes of an answer. See withAnswer for its text.

// contentError says that a receiver may accept another message, but never this one.
type contentError struct{ error }

func (e contentError) Unwrap() error { return e.error }

// statusError is an HTTP response that refuses a message.
type statusError struct {
	status     int
	text       string
	body       secret.Value
	retryAfter time.Duration
}

func (e *statusError) Error() string { return e.text }

// isPermanent reports whether the same request will probably be refused again.
func (e *statusError) isPermanent() bool {
	return e.status < http.StatusInternalServerError && e.status != http.StatusRequestTimeout && e.status != http.StatusTooManyRequests
}

// exchange sends a request, and returns only a response that reports success.
func exchange(req *http.Request) (*http.Response, error) {
	// After a redirect, the request would be a GET that succeeds, and delivers nothing.
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := client.Do(req)
	if err != nil || answer.StatusCode < http.StatusMultipleChoices {
		return answer, err
	}
	defer answer.Body.Close()
	if answer.StatusCode < http.StatusBadRequest {
		return nil, fmt.Errorf("%s: use the URL that it leads to", redact.HTTPStatus(answer.StatusCode))
	}
	// It reads more than withAnswer shows, to recognize a secret that begins just before the cut.
	body, _ := io.ReadAll(io.LimitReader(answer.Body, maxReason+maxText))
	err = &statusError{
		status: answer.StatusCode, text: redact.HTTPStatus(answer.StatusCode), body: secret.New(string(body)),
		retryAfter: retryafter.Delay(answer.Header, time.Now()),
	}
	if slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}, answer.StatusCode) {
		return nil, contentError{err}
	}
	return nil, err
}

// withoutServerText returns the error of a mail server with only the codes of its reply.
func withoutServerText(err error) error {
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		return redact.WithMessage(err, strings.Replace(err.Error(), reply.Error(), replyCodes(reply), 1))
	}
	if errors.As(err, new(textproto.ProtocolError)) {
		return redact.ConnectionError(err)
	}
	return err
}

// withAnswer returns the message of an error of send, followed by the text that the receiver has answered. It is only
// for an administrator who tests the receiver. A web page is left out, and so is a text in which a secret is found.
func withAnswer(err error, r api.ReceiverSpec) string {
	said := answerIn(err)
	text := strings.Join(strings.Fields(said), " ")
	if text == "" || strings.HasPrefix(text, "<") || secretsOf(r).Text(said) != said {
		return err.Error()
	}
	return err.Error() + ": " + visible.Text(shorten(text, maxReason))
}

// answerIn returns the text with which a receiver has refused a message.
func answerIn(err error) string {
	if answer, ok := errors.AsType[*statusError](err); ok {
		return answer.body.Reveal()
	}
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		return reply.Msg
	}
	refused, _ := errors.AsType[refusedRecipients](err)
	var replies []string
	for _, to := range slices.Sorted(maps.Keys(refused)) {
		replies = append(replies, refused[to].Msg)
	}
	return strings.Join(replies, "; ")
}

// secretsOf returns a Redactor for all that may be a receiver's secret. Discord has the token in the path of the URL,
// and Teams in the query.
func secretsOf(r api.ReceiverSpec) *redact.Redactor {
	secrets := new(redact.Redactor)
	secrets.Add(r.Secret)
	to, err := url.Parse(r.URL.Reveal())
	if err != nil {
		return secrets // nothing was sent
	}
	password, _ := to.User.Password()
	parts := append(strings.Split(to.Path, "/"), to.Path, to.RawQuery, to.User.Username(), password)
	for _, values := range to.Query() {
		parts = append(parts, values...)
	}
	secrets.Add(secret.NewAll(parts)...)
	return secrets
}
