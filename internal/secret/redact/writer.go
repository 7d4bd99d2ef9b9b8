package redact

import (
	"bytes"
	"io"
	"sync"
)

// maxLine bounds what a Writer keeps of a line that does not end.
const maxLine = 1 << 20

// Writer redacts what is written to it. It passes on whole lines, because a secret may arrive in several writes.
type Writer struct {
	redactor *Redactor
	to       io.Writer

	mu      sync.Mutex
	pending []byte
}

// NewWriter returns a Writer. It also replaces secrets that the Redactor gets later.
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

// Flush writes the last line if it has not ended.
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
