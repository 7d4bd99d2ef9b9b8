package router

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"

	"github.com/shoal-cluster/shoal/lb/route"
)

// TestTrustedProxies checks that only trusted proxies can set the client's IP address through forwarding
// headers. The client is the last IP address in the forwarding chain that does not belong to a trusted proxy.
func TestTrustedProxies(t *testing.T) {
	allow := route.Middleware{AllowFrom: &route.AllowFrom{Ranges: []netip.Prefix{netip.MustParsePrefix("9.9.9.9/32"), netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("2001:db8::/32")}}}
	e := newEdge(t, route.Route{PassHost: true, Plain: true, Secure: true, Middleware: []route.Middleware{allow}}, task(t, echoHeaders))
	for _, c := range []struct {
		trusted       bool
		headers       string // separated by |
		client, proto string // "" if the request is rejected
	}{
		{false, "X-Forwarded-For: 9.9.9.9|X-Forwarded-Proto: https", "127.0.0.1", "http"},
		{true, "", "127.0.0.1", "http"},
		{true, "X-Forwarded-For: 9.9.9.9|X-Forwarded-Proto: https", "9.9.9.9", "https"},
		{true, "X-Forwarded-For: 6.6.6.6, 9.9.9.9, 127.0.0.7", "9.9.9.9", "http"},
		{true, "X-Forwarded-For: 9.9.9.9, 6.6.6.6", "", ""},
		{true, "X-Forwarded-For: 9.9.9.9, unknown, 127.0.0.7", "127.0.0.7", "http"},
		{true, "X-Forwarded-For: 9.9.9.9:1234", "9.9.9.9", "http"},
		// Either each of two proxies appends the protocol of the request that it received, or the second
		// proxy replaces only one of the headers.
		{true, "X-Forwarded-For: 9.9.9.9, 127.0.0.7|X-Forwarded-Proto: https, http", "9.9.9.9", "https"},
		{true, "X-Forwarded-For: 9.9.9.9, 127.0.0.8, 127.0.0.7|X-Forwarded-Proto: https|X-Forwarded-Proto: http, http", "9.9.9.9", "https"},
		{true, "X-Forwarded-For: 9.9.9.9, 127.0.0.7|X-Forwarded-Proto: https", "9.9.9.9", "https"},
		{true, "X-Forwarded-For: 127.0.0.7|X-Forwarded-Proto: https, http", "127.0.0.7", "https"},
		// The value "https" came from the client, so it is ignored.
		{true, "X-Forwarded-For: 9.9.9.9|X-Forwarded-Proto: https, http", "9.9.9.9", "http"},
		{true, "X-Forwarded-For: 9.9.9.9, 127.0.0.7|X-Forwarded-Proto: https, http, http", "9.9.9.9", "http"},
		{true, "Forwarded: for=9.9.9.9;proto=https, for=127.0.0.7;proto=http", "9.9.9.9", "https"},
		{true, "Forwarded: for=9.9.9.9, for=127.0.0.7;proto=https", "9.9.9.9", "https"},
		{true, "Forwarded: for=9.9.9.9|X-Forwarded-Proto: https", "9.9.9.9", "https"},
		{true, `Forwarded: for=6.6.6.6, for="[2001:db8::1]:80";proto=https`, "2001:db8::1", "https"},
		{true, "Forwarded: for=9.9.9.9|X-Forwarded-For: 6.6.6.6", "", ""},
	} {
		e.proxies.set(nil)
		if c.trusted {
			e.proxies.set([]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
		}
		resp, got := e.do(t, "GET", "/", "", strings.FieldsFunc(c.headers, func(r rune) bool { return r == '|' })...)
		if c.client == "" {
			if resp.StatusCode != http.StatusForbidden {
				t.Errorf("%+v: %d", c, resp.StatusCode)
			}
			continue
		}
		if !strings.Contains(got, "X-Forwarded-For: "+c.client+"\r\n") || !strings.Contains(got, "X-Forwarded-Proto: "+c.proto+"\r\n") {
			t.Errorf("%+v: the task sees %s", c, got)
		}
	}
}

// TestProxyProtocol checks that a connection from a trusted proxy may begin with a PROXY protocol header of
// version 1 or 2.
func TestProxyProtocol(t *testing.T) {
	e := withSteps(t, echoHeaders)
	conns := newConnections(10)
	s := newServer(e.handler, conns.state)
	l := listen(t)
	go func() { _ = s.Serve(limited{l, conns, &e.proxies}) }()
	t.Cleanup(func() { _ = s.Close() })
	ask := func(head string) (int, string) {
		t.Helper()
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, head+"GET / HTTP/1.1\r\nHost: web.test\r\nConnection: close\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(text)
	}
	head := proxyproto.HeaderProxyFromAddrs(2, &net.TCPAddr{IP: net.IPv4(9, 9, 9, 9), Port: 5555}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 80})
	second, err := head.Format()
	if err != nil {
		t.Fatal(err)
	}
	over, err := tlvparse.PP2SSL{Client: tlvparse.PP2_BITFIELD_CLIENT_SSL, TLV: []proxyproto.TLV{{Type: proxyproto.PP2_SUBTYPE_SSL_VERSION, Value: []byte("TLSv1.3")}}}.Marshal()
	if err = errors.Join(err, head.SetTLVs([]proxyproto.TLV{over})); err != nil {
		t.Fatal(err)
	}
	secure, err := head.Format()
	if err != nil {
		t.Fatal(err)
	}
	const first = "PROXY TCP4 9.9.9.9 127.0.0.1 5555 80\r\n"
	if status, _ := ask(first); status != http.StatusBadRequest {
		t.Errorf("anybody can say who the client is: %d", status)
	}
	e.proxies.set([]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")})
	for head, client := range map[string]string{first: "9.9.9.9", string(second): "9.9.9.9", "": "127.0.0.1", "PROXY UNKNOWN\r\n": "127.0.0.1"} {
		if status, text := ask(head); status != 200 || !strings.Contains(text, "X-Forwarded-For: "+client+"\r\n") {
			t.Errorf("%q: %d %s, want client %s", head, status, text, client)
		}
	}
	e.tables.now.Load().Routes()[0].Secure = true
	if status, text := ask(string(secure)); status != 200 || !strings.Contains(text, "X-Forwarded-Proto: https\r\n") || !strings.Contains(text, "X-Forwarded-Port: 443\r\n") {
		t.Errorf("the proxy says that the client uses TLS: %d %s", status, text)
	}
	if status, text := ask("PROXY TCP4 nonsense\r\n"); status == 200 {
		t.Errorf("a broken header: %s", text)
	}
}
