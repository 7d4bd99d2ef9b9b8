package git

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"shoal/internal/api"
	"shoal/internal/test/gitserver"
)

func TestGuardedConnectsToNoLoopbackAddress(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			t.Error("the server got a connection")
		}
	}
	server.Start()
	defer server.Close()
	key, _ := gitserver.New(t).ServeSSH(listen(t))
	address := server.Listener.Addr().String()
	for _, host := range []string{address, strings.Replace(address, "127.0.0.1", "localhost", 1)} {
		for scheme, credentials := range map[string][]byte{"http://": nil, "https://": nil, "ssh://git@": key} {
			refused(t, api.GitFetch{URL: scheme + host + "/shop.git", Credentials: credentials, Guarded: true}, errOnNode.Error())
		}
		if err := SetStatus(t.Context(), "http://"+host+"/team/shop.git", "good", true, Status{Commit: "abc"}); !errors.Is(err, errOnNode) {
			t.Errorf("status at %s: %v", host, err)
		}
	}
}

func TestCheckDialed(t *testing.T) {
	for address, allowed := range map[string]bool{
		"192.0.2.1:443": true, "10.0.0.1:22": true, "[2001:db8::1]:443": true,
		"127.8.0.1:80": false, "[::1]:80": false, "[::ffff:127.0.0.1]:80": false, "0.0.0.0:80": false, "[::%lo]:80": false,
		"169.254.1.1:80": false, "[fe80::1%eth0]:80": false, ":80": false,
	} {
		if err := checkDialed(address); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
}
