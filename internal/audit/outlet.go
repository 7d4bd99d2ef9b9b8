package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"shoal/internal/secret"
	"shoal/internal/secret/redact"
)

// file is the path of a file on the leader's disk. It is opened for each write, so that it may be
// rotated.
type file string

func (f file) write(_ context.Context, lines []Line) (err error) {
	w, err := os.OpenFile(string(f), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	before, err := w.Stat()
	if err != nil {
		return err
	}
	if _, err := w.Write(text(lines)); err != nil {
		if before.Mode().IsRegular() {
			err = errors.Join(err, w.Truncate(before.Size())) // no half lines on a full disk
		}
		return err
	}
	if !before.Mode().IsRegular() {
		return nil
	}
	return w.Sync()
}

func (file) check() error           { return nil }
func (file) settles() time.Duration { return 0 }
func (file) close()                 {}

// text returns the lines as they are in a file or a request.
func text(lines []Line) []byte {
	var out bytes.Buffer
	for _, l := range lines {
		out.Write(l.JSON)
		out.WriteByte('\n')
	}
	return out.Bytes()
}

// endpoint is an HTTP endpoint that takes lines of JSON. Its errors have no text of its answers, which may repeat the
// credentials in its URL.
type endpoint struct {
	url    secret.Value
	client *http.Client
}

func newEndpoint(u secret.Value) *endpoint {
	return &endpoint{u, &http.Client{
		Timeout:       writeTime,
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // it would become a GET
	}}
}

func (e *endpoint) write(ctx context.Context, lines []Line) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.Reveal(), bytes.NewReader(text(lines)))
	if err != nil {
		return errors.New("unusable address")
	}
	r.Header.Set("Content-Type", "application/x-ndjson")
	answer, err := e.client.Do(r)
	if err != nil {
		return redact.ConnectionError(err)
	}
	defer answer.Body.Close()
	_, _ = io.CopyN(io.Discard, answer.Body, 64<<10) // so that the connection can be used again
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("it answered %s", redact.HTTPStatus(answer.StatusCode))
	}
	return nil
}

func (*endpoint) check() error           { return nil }
func (*endpoint) settles() time.Duration { return 0 }
func (e *endpoint) close()               { e.client.CloseIdleConnections() }
