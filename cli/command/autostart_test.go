package command

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// TestNewLog simulates three daemon starts and checks that the log files of the last two are kept.
func TestNewLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "daemon.log")
	for _, line := range []string{"first", "second", "third"} {
		f, err := newLog(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(line); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for file, want := range map[string]string{path: "third", path + ".1": "second"} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", file, got, err)
		}
	}
}

func TestCommandsFollowTheLogin(t *testing.T) {
	testenv.Need(t, testenv.Variant("a machine without a daemon, which would take precedence over the last login", !HasLocalDaemon()))
	t.Setenv("HOME", t.TempDir())
	t.Setenv("SHOAL_HOST", "")
	t.Setenv("SHOAL_CONTEXT", "")
	l, err := login.New("prod", "ssh://server.invalid")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.Store(), l.Remember()); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	cli := New(t.Context(), build.Info{}, nil, &out, &out)
	if err := cli.EnsureDaemon(t.Context()); err != nil || cli.Host() != l.Host || !strings.Contains(out.String(), l.Host) {
		t.Errorf("the command goes to %s, and prints %q: %v", cli.Host(), &out, err)
	}
	if cli.RequireThisMachine() == nil {
		t.Error("a command may change this machine")
	}
	if cli.RefuseLastLogin("--force-new-cluster") == nil {
		t.Error("the last login is enough to force a new cluster")
	}
	t.Setenv("SHOAL_CONTEXT", "prod")
	if err := cli.RefuseLastLogin("--force-new-cluster"); err != nil {
		t.Errorf("a chosen login: %v", err)
	}
	t.Setenv("SHOAL_CONTEXT", "misspelled")
	cli = New(t.Context(), build.Info{}, nil, &out, &out)
	if _, isLocal := cli.SocketPath(); isLocal || cli.EnsureDaemon(t.Context()) == nil {
		t.Error("an unknown login leads to this machine")
	}
}
