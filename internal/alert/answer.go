package alert

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"shoal/internal/retryafter"
	"shoal/internal/visible"
)

// minSecret is the length from which a part of a URL is treated as a token.
const minSecret = 16

// contentError says that a receiver may accept another message, but never this one.
type contentError struct{ error }

// statusError is an HTTP response that refuses a message.
type statusError struct {
	status     int
	text       string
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
		return nil, fmt.Errorf("%s: use the URL that it leads to", answer.Status)
	}
	err = &statusError{status: answer.StatusCode, text: refusal(answer, req.URL), retryAfter: retryafter.Delay(answer.Header, time.Now())}
	if slices.Contains([]int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}, answer.StatusCode) {
		return nil, contentError{err}
	}
	return nil, err
}

// refusal returns the status of a response, with its text unless that is a web page or quotes the URL.
func refusal(answer *http.Response, to *url.URL) string {
	// It reads more than it shows, to recognize a secret that begins just before the cut.
	said, _ := io.ReadAll(io.LimitReader(answer.Body, maxReason+maxText))
	text := strings.Join(strings.Fields(string(said)), " ")
	if text == "" || strings.HasPrefix(text, "<") || quotesURL(text, to) {
		return answer.Status
	}
	return answer.Status + ": " + visible.Text(shorten(text, maxReason))
}

// quotesURL reports whether a text has the path of a URL, or a token from it. Discord has the token in
// the path, and Teams in the query.
func quotesURL(text string, to *url.URL) bool {
	if len(to.Path) > 1 && strings.Contains(text, to.Path) {
		return true
	}
	parts := strings.FieldsFunc(to.Path+"/"+to.RawQuery, func(r rune) bool { return strings.ContainsRune("/&=", r) })
	return slices.ContainsFunc(parts, func(part string) bool { return len(part) >= minSecret && strings.Contains(text, part) })
}
