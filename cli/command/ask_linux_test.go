package command

import (
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cli/flags"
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
