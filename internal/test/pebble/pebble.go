// Package pebble provides Pebble, the ACME test server of Let's Encrypt, for tests.
package pebble

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

const version = "v2.10.3"

// Binary returns the path of the Pebble server. It is built outside of this Go module, so that the module does
// not depend on Pebble.
func Binary(t testing.TB) string {
	t.Helper()
	testenv.Need(t, testenv.Request)
	cache, err := os.UserCacheDir()
	testenv.Need(t, testenv.Available("a cache directory for the ACME test server", err))
	dir := filepath.Join(cache, "shoal-test", "pebble-"+version)
	binary := filepath.Join(dir, "pebble")
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", "install", "github.com/letsencrypt/pebble/v2/cmd/pebble@"+version)
	cmd.Dir = t.TempDir()
	// With the Makefile's -trimpath, Go finds the standard library in its build cache.
	cmd.Env = append(os.Environ(), "GOBIN="+dir, "GOFLAGS=-mod=mod -trimpath", "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	testenv.Need(t, testenv.Available("the Go module proxy, to build the ACME test server", err))
	return binary
}
