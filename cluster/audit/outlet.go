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

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

// file is an audit log destination that is a file on the leader's disk. The file is reopened for each write,
// so that it can be rotated.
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
			// Undo the partial write, so that a full disk does not leave an incomplete line.
			err = errors.Join(err, w.Truncate(before.Size()))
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

// text joins audit log lines with newlines, as they are written to a file or an HTTP request.
func text(lines []Line) []byte {
	var out bytes.Buffer
	for _, l := range lines {
		out.Write(l.JSON)
		out.WriteByte('\n')
	}
	return out.Bytes()
}

// endpoint is an audit log destination that is an HTTP endpoint and accepts lines of JSON. Its errors never
// contain text from the endpoint's responses, because a response may echo the credentials in the URL.
type endpoint struct {
	url    secret.Value
	client *http.Client
}

func newEndpoint(u secret.Value) *endpoint {
	return &endpoint{u, &http.Client{
		Timeout:   writeTime,
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute},
		// Do not follow redirects, because the redirected POST would become a GET.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (e *endpoint) write(ctx context.Context, lines []Line) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.Reveal(), bytes.NewReader(text(lines)))
	if err != nil {
		return errors.New("the URL of the audit log receiver is invalid")
	}
	r.Header.Set("Content-Type", "application/x-ndjson")
	answer, err := e.client.Do(r)
	if err != nil {
		return redact.ConnectionError(err)
	}
	defer answer.Body.Close()
	_, _ = io.CopyN(io.Discard, answer.Body, 64<<10) // Drain the response body so that the connection can be reused.
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("the audit log receiver answered %s", redact.HTTPStatus(answer.StatusCode))
	}
	return nil
}

func (*endpoint) check() error           { return nil }
func (*endpoint) settles() time.Duration { return 0 }
func (e *endpoint) close()               { e.client.CloseIdleConnections() }
