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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/retryafter"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// An alert receiver may echo its secret URL or token in a response, in any encoding. Errors are stored,
// logged and shown to every user with read access, so error messages contain only the status codes of a
// response. See withAnswer for the case in which the response text is shown.

// contentError means that an alert receiver rejected the content of a message. The receiver may accept other
// messages, but will never accept this message.
type contentError struct{ error }

func (e contentError) Unwrap() error { return e.error }

// statusError is an HTTP error response with which a receiver rejected an alert message.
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

// exchange sends an HTTP request. It returns the response only if the status is a success, and an error otherwise.
func exchange(req *http.Request) (*http.Response, error) {
	// Do not follow redirects. The redirected request would be a GET that succeeds without delivering the message.
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	answer, err := client.Do(req)
	if err != nil || answer.StatusCode < http.StatusMultipleChoices {
		return answer, err
	}
	defer answer.Body.Close()
	if answer.StatusCode < http.StatusBadRequest {
		return nil, fmt.Errorf("%s: use the URL that the server redirects to", redact.HTTPStatus(answer.StatusCode))
	}
	// Read more of the body than withAnswer shows, so that a secret that starts just before the truncation
	// point is still detected.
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

// withoutServerText removes the text of a mail server's reply from an error, and keeps only the reply codes.
func withoutServerText(err error) error {
	if reply, ok := errors.AsType[*textproto.Error](err); ok {
		return redact.WithMessage(err, strings.Replace(err.Error(), reply.Error(), replyCodes(reply), 1))
	}
	if errors.As(err, new(textproto.ProtocolError)) {
		return redact.ConnectionError(err)
	}
	return err
}

// withAnswer returns the message of an error from send, followed by the text of the receiver's response. Show
// the result only to an administrator who is testing the receiver. The response text is omitted if it is a
// web page or contains a secret.
func withAnswer(err error, r api.ReceiverSpec) string {
	said := answerIn(err)
	text := strings.Join(strings.Fields(said), " ")
	if text == "" || strings.HasPrefix(text, "<") || secretsOf(r).Text(said) != said {
		return err.Error()
	}
	return err.Error() + ": " + visible.Text(shorten(text, maxReason))
}

// answerIn returns the response text with which a receiver rejected an alert message.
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

// secretsOf returns a Redactor for every value that may be a secret of an alert receiver, including the parts
// of its URL. Discord puts the token in the URL path, and Teams puts it in the query.
func secretsOf(r api.ReceiverSpec) *redact.Redactor {
	secrets := new(redact.Redactor)
	secrets.Add(r.Secret)
	to, err := url.Parse(r.URL.Reveal())
	if err != nil {
		return secrets // The URL is invalid, so no request was sent that could reveal it.
	}
	password, _ := to.User.Password()
	parts := append(strings.Split(to.Path, "/"), to.Path, to.RawQuery, to.User.Username(), password)
	for _, values := range to.Query() {
		parts = append(parts, values...)
	}
	secrets.Add(secret.NewAll(parts)...)
	return secrets
}
