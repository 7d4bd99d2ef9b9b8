package command

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// fakeDaemon returns the socket of a daemon that answers pings.
func fakeDaemon(t *testing.T, state string, joinedAt time.Time) string {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Swarm", state)
		w.Header().Set(api.JoinedAtHeader, joinedAt.Format(time.RFC3339Nano))
	})
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().String()
}

func TestIdleDaemon(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	l, err := login.New("prod", "ssh://server.invalid")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.Store(), l.Remember()); err != nil {
		t.Fatal(err)
	}
	idle := fakeDaemon(t, "inactive", time.Now().Add(-time.Hour))
	if loginBeforeDaemon(idle) != nil {
		t.Error("a login that was made on a node is current")
	}
	for name, socket := range map[string]string{
		"is a worker":         fakeDaemon(t, "active/worker", time.Time{}),
		"is locked":           fakeDaemon(t, "locked", time.Time{}),
		"has joined and left": fakeDaemon(t, "inactive", time.Now().Add(time.Hour)),
	} {
		if err := l.SetMachineIdle(true); err != nil {
			t.Fatal(err)
		}
		if loginBeforeDaemon(idle+"-stopped") != nil || loginBeforeDaemon(idle) == nil {
			t.Error("the login must be current only while the daemon says that it is idle")
		}
		if loginBeforeDaemon(socket) != nil || loginBeforeDaemon(idle) != nil {
			t.Errorf("the login is current after a daemon that %s", name)
		}
	}
}
