package target_test

import (
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// useLikeABackup writes, replaces and deletes objects as a backup does with its data and its locks.
func useLikeABackup(t *testing.T, s *target.Target) {
	t.Helper()
	ctx := t.Context()
	check(t, s.Put(ctx, "locks/use", nil))
	check(t, s.Put(ctx, "packs/a", []byte("old")))
	check(t, s.Put(ctx, "packs/a", []byte("new")))
	if got, err := s.Get(ctx, "packs/a", 0, 9); err != nil || string(got) != "new" {
		t.Errorf("replaced object: %q, %v", got, err)
	}
	if locks, err := s.List(ctx, "locks"); err != nil || len(locks) != 1 {
		t.Errorf("held lock: %v, %v", locks, err)
	}
	check(t, s.Delete(ctx, "locks/use"))
	check(t, s.Delete(ctx, "packs/a"))
	if locks, err := s.List(ctx, "locks"); err != nil || len(locks) != 0 {
		t.Errorf("released lock: %v, %v", locks, err)
	}
	if _, err := s.Get(ctx, "packs/a", 0, 9); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("deleted object: %v", err)
	}
}

func TestObjectLock(t *testing.T) {
	t.Parallel()
	useLikeABackup(t, open(t, backupservers.LockedS3(t)))
}

// setProxy clears all HTTP proxy environment variables and then sets the given variable.
func setProxy(t *testing.T, variable, value string) {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"} {
		t.Setenv(name, "")
		t.Setenv(strings.ToLower(name), "")
	}
	t.Setenv(variable, value)
}

func TestVirtualHostedAddressing(t *testing.T) {
	c := backupservers.VirtualHostedS3(t)
	// Use the test server itself as the HTTP proxy, so that no host name has to be resolved.
	setProxy(t, "HTTP_PROXY", c.S3Endpoint)
	c.S3Endpoint = "http://s3.example.test"
	refused(t, c, "add --s3-addressing virtual")
	c.S3Addressing = api.S3VirtualHosted
	useLikeABackup(t, open(t, c))
}

// startTunnel starts an HTTP CONNECT proxy that requires the given credentials. It connects every client to
// the same address, regardless of the host that the client requests.
func startTunnel(t *testing.T, address, credentials string) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)) {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			server.Close()
			return
		}
		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		var copies sync.WaitGroup
		copies.Go(func() {
			io.Copy(server, client)
			server.Close()
		})
		io.Copy(client, server)
		client.Close()
		copies.Wait()
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

func TestHTTPSProxy(t *testing.T) {
	c := backupservers.S3(t, loopback)
	plain, err := url.Parse(c.S3Endpoint)
	check(t, err)
	front := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(plain))
	t.Cleanup(front.Close)
	proxy := startTunnel(t, front.Listener.Addr().String(), "user:right")
	// The test certificate is valid for this host name. The name is only sent to the test proxy, which ignores it.
	c.S3Endpoint = "https://example.com"
	c.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw})

	setProxy(t, "HTTPS_PROXY", "http://user:right@"+proxy)
	if got := target.ProxyOf(t, c); got != proxy {
		t.Fatalf("proxy %q, want %q", got, proxy)
	}
	useLikeABackup(t, open(t, c))

	t.Setenv("HTTPS_PROXY", "http://user:hunter2@"+proxy)
	err = refused(t, c, "407 Proxy Authentication Required (through proxy "+proxy)
	if err != nil && (strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "attempts")) {
		t.Errorf("a wrong password is shown or tried again: %v", err)
	}

	t.Setenv("NO_PROXY", "other.test,example.com")
	if got := target.ProxyOf(t, c); got != "" {
		t.Errorf("proxy %q despite NO_PROXY", got)
	}
}
