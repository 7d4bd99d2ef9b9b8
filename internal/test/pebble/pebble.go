// Package pebble provides Pebble, the ACME test server of Let's Encrypt, for tests.
package pebble

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

const version = "v2.10.3"

// Binary returns the path of the Pebble server. It is built outside of this Go module, so that the module does
// not depend on Pebble.
func Binary(t testing.TB) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Skipf("no directory for the ACME test server: %v", err)
	}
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
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Skipf("the ACME test server cannot be built, which needs the Go module proxy: %v\n%s", err, out)
	}
	return binary
}
