//go:build linux

package sockets

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestListenReplacesOnlyADeadSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "api.sock")
	l, err := listen(path)
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Type() != fs.ModeSocket || info.Mode().Perm() != socketMode {
		t.Fatalf("%v %v", info.Mode(), err)
	}
	if _, err := listen(path); err == nil || !strings.Contains(err.Error(), "another daemon already answers") {
		t.Fatalf("took over a live socket: %v", err)
	}
	l.SetUnlinkOnClose(false) // leave the socket file behind, as if the daemon had been killed
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, err = listen(path)
	if err != nil {
		t.Fatalf("stale socket: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}

	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := listen(file); err == nil || !strings.Contains(err.Error(), "is not a socket") {
		t.Fatalf("replaced a file: %v", err)
	}

	// If a container mounts the socket path while no socket exists, the Docker engine creates a directory at
	// that path.
	dir := t.TempDir()
	if l, err = listen(dir); err != nil {
		t.Fatalf("empty directory: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := listen(filepath.Dir(file)); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Fatalf("replaced a directory: %v", err)
	}
}
