package router

import (
	"bufio"
	"net/http"
	"net/textproto"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// fewHeaders is the number of headers up to which sorting by insertion is fast.
const fewHeaders = 24

// writeHeaders writes the same lines as http.Header.WriteSubset, in less time. Write errors are sticky in out.
func writeHeaders(out *bufio.Writer, h http.Header, without map[string]bool) {
	if len(h) > fewHeaders {
		_ = h.WriteSubset(out, without)
		return
	}
	type header struct {
		name   string
		values []string
	}
	sorted := make([]header, 0, fewHeaders)
	for name, values := range h {
		if without != nil && without[name] || !httpguts.ValidHeaderFieldName(name) {
			continue
		}
		i := len(sorted)
		sorted = append(sorted, header{})
		for ; i > 0 && sorted[i-1].name > name; i-- {
			sorted[i] = sorted[i-1]
		}
		sorted[i] = header{name, values}
	}
	b := out.AvailableBuffer()
	for _, one := range sorted {
		for _, value := range one.values {
			if mayHaveControls(value) {
				value = lineBreaksToSpaces.Replace(value)
			}
			b = append(b, one.name...)
			b = append(b, ": "...)
			b = append(b, textproto.TrimString(value)...)
			b = append(b, "\r\n"...)
		}
	}
	_, _ = out.Write(b)
}

var lineBreaksToSpaces = strings.NewReplacer("\r", " ", "\n", " ")

// isHeaderValue is a faster httpguts.ValidHeaderFieldValue.
func isHeaderValue(value string) bool {
	return !mayHaveControls(value) || httpguts.ValidHeaderFieldValue(value)
}

// mayHaveControls returns false if a text has only printable ASCII characters. It tests eight bytes at once.
func mayHaveControls(s string) bool {
	const eachByte = 0x0101010101010101
	for ; len(s) >= 8; s = s[8:] {
		word := uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 |
			uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
		// A byte below the space gets its high bit from the subtraction, and DEL from the addition.
		if (word|(word-' '*eachByte)|(word+eachByte))&(0x80*eachByte) != 0 {
			return true
		}
	}
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return true
		}
	}
	return false
}
