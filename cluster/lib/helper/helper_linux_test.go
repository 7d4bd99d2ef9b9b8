package helper

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

func TestStart(t *testing.T) {
	t.Setenv("HELPER_TEST", "inherited")
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	// The sixth field of a process's stat file is its session.
	script := `echo "$0 $(pwd) $HELPER_TEST $(cut -d ' ' -f 6 /proc/$$/stat)" >&3`
	p, err := Start(Command{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Files: []*os.File{write}})
	_ = write.Close()
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(read)
	if want := fmt.Sprintf("sh / inherited %d\n", p.process.Pid); err != nil || string(got) != want {
		t.Errorf("the process wrote %q (%v), want %q", got, err, want)
	}
	if _, err := Start(Command{}); err == nil {
		t.Error("an empty command was started")
	}
}

func TestAwaitReady(t *testing.T) {
	start := func(args ...string) *Process {
		p, err := Start(Command{Args: args})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = p.process.Kill() })
		return p
	}
	never := func() (bool, error) { return false, nil }

	err := start("sh", "-c", "exit 3").AwaitReady(t.Context(), "the helper", time.Minute, never)
	if err == nil || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("a process that exits: %v", err)
	}

	p, checks := start("sleep", "60"), 0
	third := func() (bool, error) {
		checks++
		return checks == 3, nil
	}
	if err := p.AwaitReady(t.Context(), "the helper", time.Minute, third); err != nil || checks != 3 {
		t.Errorf("a process that becomes ready: %v after %d checks", err, checks)
	}
	if err := p.AwaitReady(t.Context(), "the helper", 20*time.Millisecond, never); err == nil {
		t.Error("a process that is never ready caused no error")
	}
	if err := <-p.exited; err == nil {
		t.Error("a process that is never ready was not killed")
	}
}
