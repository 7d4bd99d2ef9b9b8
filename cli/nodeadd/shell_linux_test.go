package nodeadd

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func localShell(t *testing.T) *shell {
	t.Helper()
	s, err := startShell(exec.Command("sh", "-c", "printf 'a greeting without a line break'; exec "+shellLoop))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return s
}

func TestShellKeepsTextAndData(t *testing.T) {
	s := localShell(t)
	text := "it's \"$(echo x)\" `echo y` \\n %s\n" + replyMark + "exit:1\n"
	if got, err := s.run(`printf %s "$1"; echo noise >&2`, text); got != text || err != nil {
		t.Errorf("argument: got %q, %v", got, err)
	}
	data := bytes.Repeat([]byte("\x00\xff\r\n"), 1<<18)
	if got, err := s.runWithInput(data, `cat; head -c 500000 /dev/zero >&2`); got != string(data) || err != nil {
		t.Errorf("input: got %d of %d bytes, %v", len(got), len(data), err)
	}
}

func TestShellContinuesAfterFailure(t *testing.T) {
	s := localShell(t)
	unread := bytes.Repeat([]byte("ZXhpdA==\n"), 1<<15) // "exit", if the loop were to read it
	if _, err := s.runWithInput(unread, "echo disk full >&2; false; echo later >&2"); err == nil || err.Error() != "disk full" {
		t.Errorf("got %v", err)
	}
	if _, err := s.run("exit 3"); err == nil || err.Error() != "exit code 3" {
		t.Errorf("got %v", err)
	}
}

func TestShellRemovesItsDirectory(t *testing.T) {
	s := localShell(t)
	dir, err := s.tempDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := s.run(`touch "$1/file"`, dir); err != nil {
			t.Fatal(err)
		}
	}
	s.close()
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is left: %v", dir, err)
	}
	if _, err := s.run(":"); !errors.Is(err, errDisconnected) {
		t.Errorf("after close: %v", err)
	}
}

func TestShellReportsWhySSHFailed(t *testing.T) {
	for script, want := range map[string]string{
		"echo Permission denied >&2; exit 255":       "Permission denied",
		"echo Please login as admin; echo; exit 142": "Please login as admin",
		"PATH=/nonexistent; /bin/" + shellLoop:       "does not have the program base64",
	} {
		_, err := startShell(exec.Command("sh", "-c", script))
		if !errors.Is(err, errDisconnected) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
