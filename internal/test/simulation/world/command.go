package world

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli"
	"github.com/shoal-cluster/shoal/cli/swarmimport"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/internal/daemon"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// defaultTimeout is how long the operator waits for a command before pressing Ctrl-C.
const defaultTimeout = 2 * time.Minute

// tracedLines is the number of lines at the end of a command's output that the trace shows.
const tracedLines = 4

// Command is a run of the shoal program. Paths in it must be absolute, because all commands share one
// working directory.
type Command struct {
	Args    []string
	Stdin   string
	Timeout time.Duration // defaultTimeout if 0
	Quiet   bool          // leaves the command out of the trace
}

// Outcome is the result of a Command.
type Outcome struct {
	Code           int
	Stdout, Stderr string
	// Interrupted is true if the command was still running after its timeout. Code then says nothing about
	// success, because some commands exit with 0 after Ctrl-C.
	Interrupted bool
	Began       time.Time
}

// OK reports whether the command has reported success.
func (o Outcome) OK() bool { return o.Code == 0 && !o.Interrupted }

// Shoal runs a shoal command on this host.
func (h *Host) Shoal(args ...string) Outcome { return h.Run(Command{Args: args}) }

// Run runs a shoal command on this host.
func (h *Host) Run(c Command) Outcome {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(c.Timeout, defaultTimeout))
	defer cancel()
	line := "shoal " + strings.Join(c.Args, " ")
	if !c.Quiet {
		h.world.Tracef("%s$ %s", h.Name, line)
	}
	var stdout, stderr bytes.Buffer
	outcome := Outcome{Began: time.Now()}
	args := append([]string{"shoal", "--host", "unix://" + h.Socket}, c.Args...)
	outcome.Code = newApp().Run(ctx, args, strings.NewReader(c.Stdin), &stdout, &stderr)
	outcome.Stdout, outcome.Stderr, outcome.Interrupted = stdout.String(), stderr.String(), ctx.Err() != nil
	if !c.Quiet {
		h.world.Tracef("%s: %.60s: %s", h.Name, line, outcome)
	}
	for _, hook := range h.world.Hooks.Command {
		hook(h, c, outcome)
	}
	return outcome
}

// String returns the exit code and the end of the output.
func (o Outcome) String() string {
	text := fmt.Sprint("exit ", o.Code)
	if o.Interrupted {
		text = "interrupted, " + text
	}
	lines := strings.FieldsFunc(o.Stdout+o.Stderr, func(r rune) bool { return r == '\n' })
	for _, line := range lines[max(0, len(lines)-tracedLines):] {
		text += "\n             | " + line
	}
	return text
}

func newApp() cli.App {
	return cli.App{Build: build.Of("simulated", "", ""), Checks: swarmimport.Checks(daemon.Checks()), FetchCommit: git.Fetch}
}

// runSelf implements daemon.SelfRunner within this process. The deployment of a git commit is not confined to
// the commit's files.
func (p *process) runSelf(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer, args ...string) error {
	w := p.host.world
	app := newApp()
	app.EnterCommit = func(dir string) (string, error) {
		w.workingDir.Lock()
		// A deployment needs the working directory only to find its files, which takes no virtual time.
		time.AfterFunc(time.Nanosecond, func() {
			Must(os.Chdir(w.Dir("home")))
			w.workingDir.Unlock()
		})
		return "unix://" + filepath.Join(dir, "api.sock"), os.Chdir(filepath.Join(dir, gitapi.Files))
	}
	code := app.Run(ctx, append([]string{"shoal"}, args...), stdin, stdout, stderr)
	if code != 0 {
		return fmt.Errorf("exit status %d", code)
	}
	return nil
}
