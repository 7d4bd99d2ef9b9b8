package visible

import (
	"fmt"
	"io"
	"unicode/utf8"
)

// Writer escapes the control characters in the text that is written to it, in the same way as Lines.
type Writer struct {
	to   io.Writer
	part []byte // the first bytes of a UTF-8 character whose remaining bytes have not been written yet
}

// NewWriter returns a Writer that writes the escaped text to the given io.Writer.
func NewWriter(to io.Writer) *Writer { return &Writer{to: to} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	text := append(w.part, p...)
	whole := len(text) - partial(text)
	w.part = append([]byte(nil), text[whole:]...)
	if _, err := io.WriteString(w.to, Lines(string(text[:whole]))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes any buffered bytes of an incomplete UTF-8 character.
func (w *Writer) Flush() error {
	text := string(w.part)
	w.part = nil
	_, err := io.WriteString(w.to, Lines(text))
	return err
}

// partial returns the length of the incomplete UTF-8 character at the end of text, or 0 if there is none.
func partial(text []byte) int {
	for n := 1; n < utf8.UTFMax && n <= len(text); n++ {
		if end := text[len(text)-n:]; utf8.RuneStart(end[0]) {
			if utf8.FullRune(end) {
				return 0
			}
			return n
		}
	}
	return 0
}

// Raw returns the underlying destination of a Writer, for output that must not be escaped: data, logs and
// machine-readable output. Any other io.Writer is returned unchanged.
func Raw(w io.Writer) io.Writer {
	if v, ok := w.(*Writer); ok {
		return v.to
	}
	return w
}

// Sprintf formats text like fmt.Sprintf, but escapes the control characters in the arguments as Text does.
// Line breaks in the format string are kept.
func Sprintf(format string, values ...any) string {
	shown := make([]any, len(values))
	for i, v := range values {
		if _, number := v.(int); number { // Pass an int through unchanged, because it may be the width argument of %*s.
			shown[i] = v
		} else {
			shown[i] = value{v}
		}
	}
	return fmt.Sprintf(format, shown...)
}

type value struct{ any }

// Format implements fmt.Formatter.
func (v value) Format(to fmt.State, verb rune) {
	// This write cannot fail, because fmt writes to a memory buffer.
	_, _ = io.WriteString(to, Text(fmt.Sprintf(fmt.FormatString(to, verb), v.any)))
}
