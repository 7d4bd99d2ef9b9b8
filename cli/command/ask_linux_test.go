package command

import (
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"

	"shoal/cli/flags"
)

func TestQuestionsNeedATerminalAndNoYes(t *testing.T) {
	t.Setenv("CI", "")
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	for name, c := range map[string]struct {
		in   io.Reader
		out  io.Writer
		yes  string
		asks bool
	}{
		"a terminal":      {terminal, terminal, "false", true},
		"--yes":           {terminal, terminal, "true", false},
		"captured output": {terminal, io.Discard, "false", false},
		"piped input":     {strings.NewReader(""), terminal, "false", false},
	} {
		set := flags.Set{YesFlag()}
		var parser flag.FlagSet
		if err := errors.Join(set[0].Apply(&parser), parser.Set("yes", c.yes)); err != nil {
			t.Fatal(err)
		}
		cli := &CLI{In: c.in, Out: c.out, Err: c.out}
		if asks := cli.Asker(Input{Set: set}) != nil; asks != c.asks {
			t.Errorf("%s: asks is %v, want %v", name, asks, c.asks)
		}
	}
}

func TestPromptsDoNotWaitInCI(t *testing.T) {
	t.Setenv("CI", "true")
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	cli := &CLI{In: terminal, Out: io.Discard, Err: io.Discard}
	if _, err := cli.AskHidden("Password: "); !errors.Is(err, errPromptInCI) {
		t.Errorf("a password prompt returns %v", err)
	}
	if _, err := cli.Confirm("Continue?"); !errors.Is(err, errPromptInCI) {
		t.Errorf("a confirmation returns %v", err)
	}
	cli.In = strings.NewReader("y\n")
	if yes, err := cli.Confirm("Continue?"); !yes || err != nil {
		t.Errorf("a piped answer gives %t, %v", yes, err)
	}
}
