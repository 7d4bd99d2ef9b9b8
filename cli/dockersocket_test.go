package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/command"
)

// TestDockerPath checks that the Docker Engine's socket is moved only if systemd can restart the shoal
// daemon, and that the socket is moved back if a later step fails.
func TestDockerPath(t *testing.T) {
	const asked, on, off = "cat docker.socket, cat shoal.service, show --property=MainPID shoal.service, ",
		"daemon-reload, restart docker.socket, restart shoal.service",
		"daemon-reload, try-restart shoal.service, restart docker.socket"
	for name, test := range map[string]struct {
		off     bool
		fails   string // The systemctl call that fails.
		pid     string // The PID of the systemd unit's main process.
		answers string // The socket on which a daemon responds.
		blocked bool   // Whether writing the systemd settings fails.
		calls   string
		err     string
		moved   bool // Whether the Docker socket is expected to be in its new location at the end of the test.
	}{
		"on":                        {pid: "7", answers: command.DefaultSocket, calls: asked + on, moved: true},
		"the unit is stopped":       {pid: "0", calls: asked + on, moved: true},
		"no unit":                   {fails: "cat shoal.service", calls: "cat docker.socket, cat shoal.service", err: "make install"},
		"a daemon beside the unit":  {pid: "0", answers: command.DefaultSocket, calls: strings.TrimSuffix(asked, ", "), err: "make install"},
		"the engine's socket fails": {pid: "7", fails: "restart docker.socket", calls: asked + "daemon-reload, restart docker.socket, " + off, err: "undoing the settings"},
		"the daemon does not start": {pid: "7", fails: "restart shoal.service", calls: asked + on + ", " + off, err: "failed; the settings were undone"},
		"half of the settings":      {pid: "7", blocked: true, calls: asked + off, err: "shoal.service.d"},
		"off":                       {off: true, calls: "cat docker.socket, " + off},
		"off, and no daemon starts": {off: true, fails: "try-restart shoal.service", calls: "cat docker.socket, " + off, err: "failed"},
	} {
		t.Run(name, func(t *testing.T) {
			var calls []string
			p := dockerSocketSwitch{
				units: t.TempDir(),
				systemctl: func(_ context.Context, args ...string) (string, error) {
					call := strings.Join(args, " ")
					if calls = append(calls, call); call == test.fails {
						return "", errors.New(call + " failed")
					}
					return "MainPID=" + test.pid, nil
				},
				answers: func(_ context.Context, socket string) bool { return socket == test.answers },
			}
			if test.off {
				if _, err := writeUnits(p.units, dockerSocketFiles, true); err != nil {
					t.Fatal(err)
				}
			}
			if test.blocked {
				if err := os.WriteFile(filepath.Join(p.units, "shoal.service.d"), nil, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			_, err := p.move(t.Context(), !test.off)
			if (err != nil) != (test.err != "") || err != nil && !strings.Contains(err.Error(), test.err) {
				t.Errorf("%v, want %q", err, test.err)
			}
			if got := strings.Join(calls, ", "); got != test.calls {
				t.Errorf("calls:\n%s, want\n%s", got, test.calls)
			}
			if left, _ := filepath.Glob(filepath.Join(p.units, "*/*")); len(left) > 0 != test.moved {
				t.Errorf("settings: %v", left)
			}
		})
	}
}

// TestWriteUnits checks that shoal's systemd drop-in files are written only once, and that removing them
// leaves other drop-in files in place.
func TestWriteUnits(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{"a.d/ours.conf": "[Socket]\n", "b.d/ours.conf": "[Service]\n"}
	other := filepath.Join(dir, "b.d/theirs.conf")
	if err := os.Mkdir(filepath.Dir(other), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(other, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ exist, changes bool }{{false, false}, {true, true}, {true, false}, {false, true}, {false, false}} {
		changed, err := writeUnits(dir, files, step.exist)
		if err != nil || changed != step.changes {
			t.Fatalf("%+v: changed %v, %v", step, changed, err)
		}
		for name, want := range files {
			text, err := os.ReadFile(filepath.Join(dir, name))
			if step.exist && string(text) != want || !step.exist && !os.IsNotExist(err) {
				t.Errorf("%+v: %s has %q, %v", step, name, text, err)
			}
		}
	}
	left, err := filepath.Glob(filepath.Join(dir, "*/*"))
	if err != nil || len(left) != 1 || left[0] != other {
		t.Errorf("left: %v, %v", left, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "a.d")); !os.IsNotExist(err) {
		t.Error("an empty directory is left")
	}
}
