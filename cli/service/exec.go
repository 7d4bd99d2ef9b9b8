package service

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// exitUnknown means that the command's exit code is unknown. Docker, too, uses 125 for its own failures.
const exitUnknown = 125

// exitInterrupted is the exit code that shells report after Ctrl-C.
const exitInterrupted = 130

// execFrameSize is the size of the frames of a command's input. It is small, because a node reads no more input until
// the command has taken a whole frame, and an older leader accepts little output meanwhile.
const execFrameSize = 32 << 10

// ExecCommand returns the "shoal exec" command.
func ExecCommand() command.Spec {
	return command.Spec{
		Name: "exec", Args: "SERVICE|TASK [--] COMMAND [ARG...]", Usage: "Execute a command in a running task on any node",
		Arity: command.Arity{Min: 2, Max: -1}, Verbatim: true, Run: runExec, Targets: command.FirstArgument,
		Flags: flags.Set{
			flags.Bool("detach", "d", "Detached mode: run command in the background"),
			flags.List("env", "e", "Set environment variables"),
			flags.List("env-file", "", "Read in a file of environment variables"),
			flags.Bool("interactive", "i", "Keep STDIN open even if not attached"),
			flags.Bool("privileged", "", "Give extended privileges to the command"),
			flags.Bool("tty", "t", "Allocate a pseudo-TTY"),
			flags.Text("user", "u", "Username or UID (format: \"<name|uid>[:<group|gid>]\")"),
			flags.Text("workdir", "w", "Working directory inside the container"),
		},
		Examples: execExamples,
	}
}

func runExec(ctx context.Context, cli *command.CLI, in command.Input) error {
	if err := checkTargetName(in.Args[0]); err != nil {
		return err
	}
	cmd, err := execCommandLine(in.Args[1:])
	if err != nil {
		return err
	}
	options := api.ExecOptions{
		Cmd: cmd, User: in.Text("user"), Dir: in.Text("workdir"), Privileged: in.Bool("privileged"),
		TTY: in.Bool("tty"), Stdin: in.Bool("interactive") && !in.Bool("detach"), Detach: in.Bool("detach"),
	}
	if options.Env, err = spec.Environment(in.Set); err != nil {
		return err
	}
	if !options.Stdin && !options.Detach {
		defer warnOfUnreadInput(cli)
	}
	return Exec(ctx, cli, in.Args[0], options)
}

// Exec runs a command in a task, and connects it to the streams of cli. It returns the command's exit code as an error.
func Exec(ctx context.Context, cli *command.CLI, task string, options api.ExecOptions) error {
	x := &execution{CLI: cli, options: options}
	x.fd, x.terminal = term.GetFdInfo(cli.In)
	if options.TTY && options.Stdin && !x.terminal {
		return errors.New("the input device is not a TTY")
	}
	return x.run(ctx, task)
}

// execCommandLine returns the command in the arguments that follow the task.
func execCommandLine(args []string) ([]string, error) {
	switch {
	case args[0] == "--" && len(args) == 1:
		return nil, errors.New("the command after -- is missing")
	case args[0] == "--":
		return args[1:], nil
	case strings.HasPrefix(args[0], "-"):
		return nil, fmt.Errorf("the option %s must come before the service or task, as in 'shoal exec -it web -- sh'", args[0])
	}
	return args, nil
}

// execution is the client's side of a command running in a task.
type execution struct {
	*command.CLI
	options  api.ExecOptions
	fd       uintptr // the file descriptor of standard input, if that is a terminal
	terminal bool
	// to is the body of the request. It keeps the frames of concurrent writers apart.
	to *bulk.Writer
}

func (x *execution) run(ctx context.Context, task string) error {
	if x.raw() {
		x.options.Size = x.size()
	}
	body, to := bulk.Pipe(bulk.BlockSize)
	x.to = to
	defer to.Close()
	// Close the pipe on cancellation, because an HTTP request does not return while its body is still being read.
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	if err := api.WriteFrameJSON(to, api.FrameOptions, x.options); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	response, err := x.Cluster().Exec(ctx, task, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	restore, err := x.takeTerminal()
	if err != nil {
		return err
	}
	defer restore()
	if x.options.Stdin {
		// A read from a terminal cannot be interrupted, so this goroutine runs until the process exits.
		go x.forwardStdin(x.In, execFrameSize, nil)
	}
	return x.show(ctx, task, response.Body)
}

// takeTerminal switches the local terminal to raw mode and forwards window resizes if the remote command uses
// an interactive TTY. Calling restore undoes both.
func (x *execution) takeTerminal() (restore func(), err error) {
	if !x.raw() {
		return func() {}, nil
	}
	return makeRaw(x.fd, x.resize)
}

// makeRaw switches a terminal to raw mode, and calls resized when its size changes. Calling restore undoes both.
func makeRaw(fd uintptr, resized func()) (restore func(), err error) {
	state, err := term.SetRawTerminal(fd)
	if err != nil {
		return nil, fmt.Errorf("switch the terminal to raw mode: %w", err)
	}
	stop := command.OnResize(fd, resized)
	return func() {
		stop()
		_ = term.RestoreTerminal(fd, state)
	}, nil
}

// raw reports whether the local terminal must be switched to raw mode for the remote command.
func (x *execution) raw() bool { return x.options.TTY && x.options.Stdin && x.terminal }

// forwardStdin forwards standard input to the remote command until the input ends. Write errors are ignored,
// because the show method reports how the command exited. If the window channel is not nil, it provides flow
// control: forwardStdin waits for a free slot in the channel before sending each frame.
func (x *execution) forwardStdin(in io.Reader, frameSize int, window chan<- struct{}) {
	buf := make([]byte, frameSize)
	var frame api.FrameBuffer
	for {
		n, err := in.Read(buf)
		if n > 0 && window != nil {
			window <- struct{}{}
		}
		if n > 0 && frame.WriteFrame(x.to, api.FrameStdin, buf[:n]) != nil {
			return
		}
		if err != nil {
			_ = api.WriteFrame(x.to, api.FrameEOF, nil)
			return
		}
	}
}

func (x *execution) resize() {
	if size := x.size(); size != (api.Size{}) {
		_ = api.WriteFrameJSON(x.to, api.FrameSize, size)
	}
}

// size returns the size of the local terminal, or zero if the size is unknown.
func (x *execution) size() api.Size { return terminalSize(x.fd) }

func terminalSize(fd uintptr) api.Size {
	size, err := term.GetWinsize(fd)
	if err != nil {
		return api.Size{}
	}
	return api.Size{Height: uint(size.Height), Width: uint(size.Width)}
}

// missingProgram matches the error that the engine sends as the output of a command that does not exist.
var missingProgram = lazyregexp.New(`^OCI runtime exec failed: .*exec: ".*(executable file not found|no such file or directory)`)

// show prints the command's output and returns its exit code as an error.
func (x *execution) show(ctx context.Context, task string, from io.Reader) error {
	isMissing := false
	var buffer api.FrameBuffer
	from = bufio.NewReaderSize(from, bulk.BlockSize)
	for {
		kind, payload, err := buffer.ReadFrame(from)
		switch {
		case ctx.Err() != nil:
			return command.ExitError{Code: exitInterrupted}
		case err != nil:
			return command.ExitError{Code: exitUnknown, Msg: "the connection was lost, so the command's exit status is unknown"}
		}
		switch kind {
		case api.FrameStdout:
			_, err = visible.Raw(x.Out).Write(payload)
		case api.FrameStderr:
			_, err = visible.Raw(x.CLI.Err).Write(payload)
		case api.FrameResult:
			err = execResultError(payload)
			if exit, ok := errors.AsType[command.ExitError](err); ok && isMissing && exit.Msg == "" {
				exit.Msg = fmt.Sprintf("the task has no program %q: 'shoal debug %s' opens a shell with tools beside the task", x.options.Cmd[0], task)
				return exit
			}
			return err
		}
		isMissing = isMissing || missingProgram().Match(payload)
		if err != nil {
			return err
		}
	}
}

func execResultError(payload []byte) error {
	var result api.ExecResult
	switch err := json.Unmarshal(payload, &result); {
	case err != nil:
		return command.ExitError{Code: exitUnknown, Msg: "cannot parse the command's result: " + err.Error()}
	case result.Error != "":
		return command.ExitError{Code: exitUnknown, Msg: "the command's exit status is unknown: " + result.Error}
	case result.ExitCode != 0:
		return command.ExitError{Code: result.ExitCode}
	}
	return nil
}
