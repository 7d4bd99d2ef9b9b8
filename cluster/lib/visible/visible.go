// Package visible escapes the control characters in untrusted text. Otherwise a terminal would execute them,
// and a line break in a value could forge a row in a table.
package visible

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// Text returns a string with all control characters escaped, such as \x1b and \n. Backslashes are not
// escaped, so that ordinary text does not change.
func Text(s string) string { return escape(s, false) }

// Lines returns a message with all control characters escaped, except line breaks and tabs.
func Lines(s string) string { return escape(s, true) }

// IsControl reports whether a terminal would act on a character instead of displaying it. This covers control
// characters, Unicode line separators, and the bidirectional marks that reorder text. Other invisible
// characters are allowed, because emoji and several scripts need them.
func IsControl(r rune) bool {
	return r < ' ' || r >= 0x7f && r < 0xa0 || r == 0x2028 || r == 0x2029 || unicode.Is(unicode.Bidi_Control, r)
}

func escape(s string, lines bool) string {
	var b []byte
	done := 0 // the number of bytes of s that have been processed into b
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		broken := r == utf8.RuneError && n == 1
		if broken || IsControl(r) && !(lines && (r == '\n' || r == '\t')) {
			b = append(b, s[done:i]...)
			if broken {
				r = rune(s[i])
			}
			b = appendEscaped(b, r, broken)
			done = i + n
		}
		i += n
	}
	if done == 0 {
		return s
	}
	return string(append(b, s[done:]...))
}

// appendEscaped appends a character using Go's escape syntax. For DEL and higher characters, the escapes are
// also valid in JSON. JSON text can contain only those control characters unescaped, so escaped JSON is still
// valid JSON.
func appendEscaped(b []byte, r rune, broken bool) []byte {
	switch {
	case r == '\n':
		return append(b, `\n`...)
	case r == '\r':
		return append(b, `\r`...)
	case r == '\t':
		return append(b, `\t`...)
	case r < ' ' || broken:
		return fmt.Appendf(b, `\x%02x`, r)
	}
	return fmt.Appendf(b, `\u%04x`, r)
}
