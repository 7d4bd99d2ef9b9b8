package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/docker/docker/api/types/swarm"
)

// writer is a minimal API client that keeps one connection open. It must use little CPU, because it shares
// the CPUs with the daemons that it measures.
type writer struct {
	conn    net.Conn
	in      *bufio.Reader
	created []string // IDs of the services that this writer has created
}

func newWriter(ctx context.Context, socket string) (*writer, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	return &writer{conn: conn, in: bufio.NewReader(conn)}, nil
}

func (w *writer) close() { _ = w.conn.Close() }

// create creates a service from a spec in JSON.
func (w *writer) create(spec []byte) error {
	answer, err := w.request(http.MethodPost, "/services/create", http.StatusCreated, spec)
	if err != nil {
		return err
	}
	var made swarm.ServiceCreateResponse
	if err := json.Unmarshal(answer, &made); err != nil {
		return err
	}
	w.created = append(w.created, made.ID)
	return nil
}

// removeAll removes the services that the writer has created, ignoring errors.
func (w *writer) removeAll() {
	for _, id := range w.created {
		_, _ = w.request(http.MethodDelete, "/services/"+id, http.StatusOK, nil)
	}
	w.created = nil
}

// request names no API version, so that shoal and every engine accept the same bytes.
func (w *writer) request(method, path string, want int, body []byte) ([]byte, error) {
	var out bytes.Buffer
	fmt.Fprintf(&out, "%s %s HTTP/1.1\r\nHost: shoal\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n",
		method, path, len(body))
	out.Write(body)
	if _, err := w.conn.Write(out.Bytes()); err != nil {
		return nil, err
	}
	res, err := http.ReadResponse(w.in, nil)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != want {
		err = fmt.Errorf("%s %s: %s: %s", method, path, res.Status, answer)
	}
	return answer, err
}
