package router

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

// The parsers may leave any message to net/http. A message that they accept must mean the same to both, and end at the
// same byte.

// compareRequest reports whether the parser has accepted the data.
func compareRequest(t testing.TB, data []byte) bool {
	var p requestParser
	_, _, _ = p.parse([]byte("POST /earlier?q HTTP/1.1\r\nHost: x\r\nEarlier: 1\r\nContent-Length: 1\r\n\r\nx"), &http.Request{})
	got, size, err := p.parse(data, &http.Request{})
	if err != nil {
		return false
	}
	in := bufio.NewReader(bytes.NewReader(data))
	want, err := http.ReadRequest(in)
	if err != nil {
		t.Fatalf("net/http refuses %q: %v", data, err)
	}
	describe := func(r *http.Request) []any {
		body, err := io.ReadAll(r.Body)
		return []any{r.Method, *r.URL, r.RequestURI, r.Proto, r.Host, r.Header, r.ContentLength, r.TransferEncoding, r.Close, r.Trailer, body, err}
	}
	if got, want := describe(got), describe(want); !reflect.DeepEqual(got, want) {
		t.Fatalf("%q:\n%#v\nwant\n%#v", data, got, want)
	}
	if rest, _ := io.ReadAll(in); size != len(data)-len(rest) {
		t.Fatalf("%q has %d bytes, want %d", data, size, len(data)-len(rest))
	}
	return true
}

func compareResponse(t testing.TB, data []byte) bool {
	var p responseParser
	own := bufio.NewReader(bytes.NewReader(data))
	got, size, err := p.parse(data, own)
	if err != nil {
		return false
	}
	_, _ = own.Discard(size)
	in := bufio.NewReader(bytes.NewReader(data))
	want, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatalf("net/http refuses %q: %v", data, err)
	}
	describe := func(r *http.Response, from io.Reader) []any {
		body, err := io.ReadAll(r.Body)
		rest, _ := io.ReadAll(from)
		return []any{r.Status, r.StatusCode, r.Header, r.ContentLength, r.TransferEncoding, r.Close, r.Trailer, body, err, rest}
	}
	if got, want := describe(got, own), describe(want, in); !reflect.DeepEqual(got, want) {
		t.Fatalf("%q:\n%#v\nwant\n%#v", data, got, want)
	}
	return true
}

var (
	plainRequests = []string{
		"GET / HTTP/1.1\r\nHost: web.test\r\n\r\n",
		"GET /a/b.js?v=1&w=%20 HTTP/1.1\r\nhost: web.test:443\r\nAccept: */*\r\nCookie: a\r\ncookie:b \r\nConnection: keep-alive\r\n\r\nGET",
		"GET /a%2Fb(c)? HTTP/1.1\r\nHost: [::1]\r\nPragma: no-cache\r\nEmpty:\r\nConnection: Close\r\n\r\n",
		"POST //form HTTP/1.1\r\nHost: web.test\r\nContent-Length: 3\r\n\r\nabcdef",
	}
	plainResponses = []string{
		"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: keep-alive\r\nSet-Cookie: a\r\nset-cookie: b\r\n\r\nokHTTP",
		"HTTP/1.1 302\r\nContent-Length: 0\r\nPragma: no-cache\r\n\r\n",
		"HTTP/1.1 404 Not Found\r\nContent-Length: 10\r\n\r\nshort",
	}
	// confusing has the pieces with which one parser is made to see another message than the next parser.
	confusing = []string{
		"\r", "\n", "\r\n", " ", "\t", ":", "\x00", "\x7f", "\xff", "%", "#", "?", "+", "-", "0", ",", "K", "ſ", "*", "\r\n ",
		"Content-Length: 1\r\n", "Transfer-Encoding: chunked\r\n", "Host: other\r\n", "Connection: close\r\n", "Trailer: a\r\n",
	}
)

func FuzzParseRequest(f *testing.F) {
	for _, text := range plainRequests {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) { compareRequest(t, data) })
}

func FuzzParseResponse(f *testing.F) {
	for _, text := range plainResponses {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) { compareResponse(t, data) })
}

// TestParsersAgreeWithNetHTTP inserts each confusing piece at each position of each plain message, also in place of a byte.
func TestParsersAgreeWithNetHTTP(t *testing.T) {
	for _, text := range append(plainRequests, plainResponses...) {
		compare := compareRequest
		if strings.HasPrefix(text, "HTTP/") {
			compare = compareResponse
		}
		if !compare(t, []byte(text)) {
			t.Errorf("%q is left to net/http", text)
		}
		for i := range len(text) {
			compare(t, []byte(text[:i]))
			for _, piece := range append(confusing, "") {
				compare(t, []byte(text[:i]+piece+text[i:]))
				compare(t, []byte(text[:i]+piece+text[i+1:]))
			}
		}
	}
}
