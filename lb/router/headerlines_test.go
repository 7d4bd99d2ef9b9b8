package router

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"
)

func checkAsNetHTTP(t *testing.T, name, value string) {
	t.Helper()
	if got, want := isHeaderValue(value), httpguts.ValidHeaderFieldValue(value); got != want {
		t.Errorf("isHeaderValue(%q) = %v, want %v", value, got, want)
	}
	h := http.Header{"Server": {"a", value}, "Content-Length": {"1"}, "Content-Type": nil, "Age": {"1"}}
	h[name] = []string{value}
	var want strings.Builder
	if err := h.WriteSubset(&want, noBody); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	out := bufio.NewWriterSize(&got, 64)
	writeHeaders(out, h, noBody)
	if err := out.Flush(); err != nil || got.String() != want.String() {
		t.Errorf("got %q, %v; want %q", &got, err, &want)
	}
}

// TestHeaderLinesWithEveryByte puts each byte at each position of two words and their remainder.
func TestHeaderLinesWithEveryByte(t *testing.T) {
	for _, filler := range []string{" ", "a", "~"} {
		for position := range 19 {
			value := []byte(strings.Repeat(filler, 19))
			for c := range 256 {
				value[position] = byte(c)
				checkAsNetHTTP(t, string(value), string(value))
			}
		}
	}
}

func FuzzHeaderLines(f *testing.F) {
	f.Add("Location", " /a\r\nSet-Cookie: é\t")
	f.Add("", "")
	f.Fuzz(checkAsNetHTTP)
}
