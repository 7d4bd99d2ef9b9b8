package router

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// This file parses the plainest form of HTTP/1.1 messages, with two allocations for each. It never rejects a message and
// never repairs one: net/http gets every message that is unusual in any way. The fuzz tests check that both agree on the
// rest.

var (
	errIncomplete = errors.New("the message is not complete yet")
	errUnusual    = errors.New("the message needs the parser of net/http")
)

// headSize returns the size of the start line and the headers at the start of data, and the number of headers.
func headSize(data []byte) (size, headers int, err error) {
	for lines := 0; ; lines++ {
		length := bytes.IndexByte(data[size:], '\n') + 1
		size += length
		switch {
		case length == 0:
			return 0, 0, errIncomplete
		case length == 1 || data[size-2] != '\r':
			return 0, 0, errUnusual
		case length == 2 && lines == 0:
			return 0, 0, errUnusual
		case length == 2:
			return size, lines - 1, nil
		}
	}
}

// cutLine returns the first line of a text that headSize has accepted, and the other lines.
func cutLine(text string) (line, rest string) {
	end := strings.IndexByte(text, '\n')
	return text[:end-1], text[end+1:]
}

// framing is what the headers say about the end of a message and of its connection.
type framing struct {
	length int64 // -1 without a Content-Length
	close  bool
}

// parseHeaders replaces the content of h with the given number of header lines.
func parseHeaders(text string, count int, h http.Header) (f framing, err error) {
	clear(h)
	f.length = -1
	values := make([]string, count)
	for i := range values {
		var line string
		line, text = cutLine(text)
		name, value, ok := strings.Cut(line, ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !isHeaderValue(value) {
			return f, errUnusual
		}
		name, values[i] = textproto.CanonicalMIMEHeaderKey(name), textproto.TrimString(value)
		earlier := h[name]
		if !f.read(name, values[i], earlier != nil) {
			return f, errUnusual
		}
		if earlier == nil {
			h[name] = values[i : i+1 : i+1]
		} else {
			h[name] = append(earlier, values[i])
		}
	}
	if first(h["Pragma"]) == "no-cache" && h["Cache-Control"] == nil {
		h["Cache-Control"] = []string{"no-cache"} // As net/http does, following RFC 7234, 5.4.
	}
	return f, nil
}

// read takes note of a header, and returns false if that header is unusual.
func (f *framing) read(name, value string, isRepeated bool) bool {
	switch name {
	case "Transfer-Encoding", "Trailer", "Upgrade", "Expect", "Http2-Settings":
		return false
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 63)
		f.length = int64(n)
		return err == nil && !isRepeated
	case "Connection":
		// The lengths exclude letters outside of ASCII, which EqualFold would match.
		f.close = len(value) == len("close") && strings.EqualFold(value, "close")
		return !isRepeated && (f.close || len(value) == len("keep-alive") && strings.EqualFold(value, "keep-alive"))
	}
	return true
}

// sizedBody is the body of a message with a Content-Length.
type sizedBody struct {
	from io.Reader
	left int64
}

// Read implements io.Reader.
func (b *sizedBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	n, err := b.from.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	switch {
	case b.left == 0:
		return n, io.EOF
	case errors.Is(err, io.EOF):
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

// Close implements io.Closer. It does not read the rest of the body.
func (b *sizedBody) Close() error { return nil }

// requestParser holds the parts of a request. The next request reuses them, so a handler must not keep the request, its URL
// or its header map after it has returned.
type requestParser struct {
	request http.Request
	url     url.URL
	header  http.Header
}

// parse reads the request at the start of data, which must include the whole body. It returns the request's size. The
// request has the context and the addresses of base.
func (p *requestParser) parse(data []byte, base *http.Request) (r *http.Request, size int, err error) {
	size, headers, err := headSize(data)
	if err != nil {
		return nil, 0, err
	}
	line, text := cutLine(string(data[:size]))
	method, line, _ := strings.Cut(line, " ")
	target, protocol, _ := strings.Cut(line, " ")
	if protocol != "HTTP/1.1" || method == http.MethodHead || method == http.MethodConnect || !httpguts.ValidHeaderFieldName(method) {
		return nil, 0, errUnusual
	}
	if p.header == nil {
		p.header = http.Header{}
	}
	f, err := parseHeaders(text, headers, p.header)
	host := p.header["Host"]
	if err != nil || len(host) != 1 || host[0] == "" || !httpguts.ValidHostHeader(host[0]) || f.length > int64(len(data)-size) {
		return nil, 0, errUnusual
	}
	delete(p.header, "Host")

	p.request = *base
	r = &p.request
	if r.URL, err = p.parseTarget(target); err != nil {
		return nil, 0, errUnusual
	}
	r.Method, r.RequestURI, r.Host, r.Header = method, target, host[0], p.header
	r.Proto, r.ProtoMajor, r.ProtoMinor = protocol, 1, 1
	r.Close, r.ContentLength, r.Body = f.close, max(f.length, 0), http.NoBody
	if end := size + int(r.ContentLength); end > size {
		r.Body = io.NopCloser(bytes.NewReader(bytes.Clone(data[size:end])))
		size = end
	}
	return r, size, nil
}

func (p *requestParser) parseTarget(target string) (*url.URL, error) {
	if !strings.HasPrefix(target, "/") || !isWord(target) {
		return nil, errUnusual
	}
	path, query, hasQuery := strings.Cut(target, "?")
	if hasQuery && query == "" || strings.ContainsFunc(path, needsEscaping) {
		return url.ParseRequestURI(target)
	}
	p.url = url.URL{Path: path, RawQuery: query}
	return &p.url, nil
}

// needsEscaping reports whether net/url escapes a character in a path.
func needsEscaping(c rune) bool {
	isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
	return !isAlphanumeric && !strings.ContainsRune("/.-_~$&+,:;=@", c)
}

// responseParser holds the parts of a response, which the next response reuses.
type responseParser struct {
	response http.Response
	header   http.Header
	body     sizedBody
}

// parse reads the status line and the headers at the start of data, and returns their size. It accepts only a final
// response with a Content-Length and a body, on a connection that stays open. body must continue after the headers.
func (p *responseParser) parse(data []byte, body io.Reader) (resp *http.Response, size int, err error) {
	size, headers, err := headSize(data)
	if err != nil {
		return nil, 0, err
	}
	line, text := cutLine(string(data[:size]))
	status, isHTTP11 := strings.CutPrefix(line, "HTTP/1.1 ")
	digits, _, _ := strings.Cut(status, " ")
	code, err := strconv.ParseUint(digits, 10, 16)
	hasBody := code >= http.StatusOK && code != http.StatusNoContent && code != http.StatusNotModified
	if !isHTTP11 || err != nil || len(digits) != 3 || !hasBody {
		return nil, 0, errUnusual
	}
	if p.header == nil {
		p.header = http.Header{}
	}
	f, err := parseHeaders(text, headers, p.header)
	if err != nil || f.length < 0 || f.close {
		return nil, 0, errUnusual
	}
	p.body = sizedBody{from: body, left: f.length}
	p.response = http.Response{
		Status: status, StatusCode: int(code), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: p.header, ContentLength: f.length, Body: &p.body,
	}
	return &p.response, size, nil
}
