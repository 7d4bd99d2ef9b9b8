package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// stage prints the output of the demo: explanations, commands as if they were typed at a prompt, and the
// output of these commands.
type stage struct {
	out   io.Writer
	color bool
	pause time.Duration // How long to pause so that the viewer can read. It is 0 if the output is not a terminal.
	step  int
}

func newStage(out *os.File, pause time.Duration) *stage {
	s := &stage{out: out}
	if term.IsTerminal(int(out.Fd())) {
		s.pause = pause
		s.color = os.Getenv("NO_COLOR") == ""
	}
	return s
}

const (
	bold  = "1"
	dim   = "2"
	green = "32"
	red   = "31"
	cyan  = "36"
)

func (s *stage) paint(code, text string) string {
	if !s.color {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

func (s *stage) printf(format string, args ...any) { fmt.Fprintf(s.out, format, args...) }

// chapter starts a new part of the demonstration.
func (s *stage) chapter(ctx context.Context, title string, text ...string) error {
	s.step++
	s.printf("\n%s\n", s.paint(bold, fmt.Sprintf("%d. %s", s.step, title)))
	for _, line := range text {
		s.printf("   %s\n", s.paint(dim, line))
	}
	s.printf("\n")
	return s.rest(ctx)
}

// rest waits, so that the viewer can read.
func (s *stage) rest(ctx context.Context) error {
	if s.pause == 0 {
		return ctx.Err()
	}
	t := time.NewTimer(s.pause)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// prompt prints a command as if it were typed.
func (s *stage) prompt(command string) {
	s.printf("%s %s\n", s.paint(cyan, "$"), s.paint(bold, command))
}

// perform runs a command attached to the current terminal, so that the command can display its progress.
func (s *stage) perform(ctx context.Context, h *testbed.Host, argv ...string) error {
	cmd := h.Command(ctx, argv...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, s.out, os.Stderr
	err := h.StartOn(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	s.printf("\n")
	if err != nil {
		return err
	}
	return s.rest(ctx)
}

// quietly runs a command and returns its output. If it fails, the output is
// part of the error.
func quietly(ctx context.Context, h *testbed.Host, argv ...string) (string, error) {
	res := h.Run(ctx, argv...)
	return strings.TrimSpace(res.Stdout), res.Err()
}
