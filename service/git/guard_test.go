package git

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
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
			refused(t, api.GitFetch{URL: scheme + host + "/shop.git", Credentials: secret.NewBytes(credentials), Guarded: true}, outbound.ErrRefused.Error())
		}
		if err := SetStatus(t.Context(), "http://"+host+"/team/shop.git", "good", true, Status{Commit: "abc"}); !errors.Is(err, outbound.ErrRefused) {
			t.Errorf("status at %s: %v", host, err)
		}
	}
}
