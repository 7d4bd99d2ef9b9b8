package router

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// TestAbandoned checks that the reverse proxy process exits if a running daemon does not manage it, and in no
// other case.
func TestAbandoned(t *testing.T) {
	const every = 5 * time.Millisecond
	dir, err := openDirectory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.close()
	api := filepath.Join(t.TempDir(), "api")
	during := func(checks int) bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(checks)*every)
		defer cancel()
		return abandoned(ctx, dir, api, every)
	}
	if during(5 * daemonChecks) {
		t.Error("it ends without any daemon")
	}
	daemon, err := net.Listen("unix", api)
	if err != nil {
		t.Fatal(err)
	}
	defer daemon.Close()
	own, err := dir.listen(daemonSocket)
	if err != nil {
		t.Fatal(err)
	}
	if during(5 * daemonChecks) {
		t.Error("it ends beside a daemon that knows it")
	}
	_ = own.Close() // The socket file remains, as it would after the daemon is killed.
	if !abandoned(t.Context(), dir, api, every) {
		t.Error("it goes on beside a daemon that does not know it")
	}
}
