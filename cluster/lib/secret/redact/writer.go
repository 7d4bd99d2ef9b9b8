package redact

import (
	"bytes"
	"io"
	"sync"
)

// maxLine limits how many bytes of an unterminated line a Writer buffers.
const maxLine = 1 << 20

// Writer redacts secrets in the data that is written to it. It buffers output until a line is complete,
// because a secret may be split across several writes.
type Writer struct {
	redactor *Redactor
	to       io.Writer

	mu      sync.Mutex
	pending []byte
}

// NewWriter returns a Writer. The Writer also redacts secrets that are added to the Redactor later.
func NewWriter(to io.Writer, r *Redactor) *Writer { return &Writer{redactor: r, to: to} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending = append(w.pending, p...)
	unfinished := len(p) - (bytes.LastIndexByte(p, '\n') + 1)
	switch {
	case unfinished < len(p):
		return len(p), w.pass(len(w.pending) - unfinished)
	case len(w.pending) > maxLine:
		return len(p), w.pass(len(w.pending))
	}
	return len(p), nil
}

// Flush writes any buffered text that does not end with a newline.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pending) == 0 {
		return nil
	}
	return w.pass(len(w.pending))
}

func (w *Writer) pass(n int) error {
	text := string(w.pending[:n])
	w.pending = w.pending[n:]
	_, err := io.WriteString(w.to, w.redactor.Text(text))
	return err
}
