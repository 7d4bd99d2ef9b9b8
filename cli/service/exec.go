package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"

	"github.com/moby/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/spec"
	"shoal/internal/api"
	"shoal/internal/visible"
)

// exitUnknown means that the command's exit code is unknown. Docker, too, uses 125 for its own failures.
const exitUnknown = 125

// exitInterrupted is what shells report after Ctrl-C.
const exitInterrupted = 130

// ExecCommand is "shoal exec".
func ExecCommand() command.Spec {
	return command.Spec{
		Name: "exec", Args: "TASK COMMAND [ARG...]", Usage: "Execute a command in a running task, on whatever node it runs",
		Arity: command.Arity{Min: 2, Max: -1}, Verbatim: true, Run: runExec,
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
	}
}

func runExec(ctx context.Context, cli *command.CLI, in command.Input) error {
	options := api.ExecOptions{
		Cmd: in.Args[1:], User: in.Text("user"), Dir: in.Text("workdir"), Privileged: in.Bool("privileged"),
		TTY: in.Bool("tty"), Stdin: in.Bool("interactive") && !in.Bool("detach"), Detach: in.Bool("detach"),
	}
	var err error
	if options.Env, err = spec.Environment(in.Set); err != nil {
		return err
	}
	x := &execution{CLI: cli, options: options}
	x.fd, x.terminal = term.GetFdInfo(cli.In)
	if options.TTY && options.Stdin && !x.terminal {
		return errors.New("the input device is not a TTY")
	}
	return x.run(ctx, in.Args[0])
}

// execution is the client's side of a command running in a task.
type execution struct {
	*command.CLI
	options  api.ExecOptions
	fd       uintptr // of the input, if it is a terminal
	terminal bool

	mu sync.Mutex // guards writes: frames must not mix
	to *io.PipeWriter
}

func (x *execution) run(ctx context.Context, task string) error {
	if x.raw() {
		x.options.Size = x.size()
	}
	body, to := io.Pipe()
	x.to = to
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()              // a request does not end while its body is being read
	go func() { _ = api.WriteFrameJSON(x, api.FrameOptions, x.options) }() // blocks until send reads the pipe
	response, err := x.Send(ctx, http.MethodPost, "/shoal/tasks/"+url.PathEscape(task)+"/exec", "", body)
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
		// A read from a terminal cannot be interrupted; it ends with this process.
		go x.feed(nil)
	}
	return x.show(ctx, response.Body)
}

// takeTerminal gives the command the local terminal, if it asks for one, until restore is called.
func (x *execution) takeTerminal() (restore func(), err error) {
	if !x.raw() {
		return func() {}, nil
	}
	state, err := term.SetRawTerminal(x.fd)
	if err != nil {
		return nil, fmt.Errorf("switch the terminal to raw mode: %w", err)
	}
	stop := command.OnResize(x.fd, x.resize)
	return func() {
		stop()
		_ = term.RestoreTerminal(x.fd, state)
	}, nil
}

// raw reports whether the command gets the local terminal in raw mode.
func (x *execution) raw() bool { return x.options.TTY && x.options.Stdin && x.terminal }

// Write sends one frame.
func (x *execution) Write(p []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.to.Write(p)
}

// feed sends stdin until it ends. It ignores write errors, as show reports the command's end. Each
// frame waits for room in window, unless that is nil.
func (x *execution) feed(window chan<- struct{}) {
	buf := make([]byte, 32<<10)
	for {
		n, err := x.In.Read(buf)
		if n > 0 && window != nil {
			window <- struct{}{}
		}
		if n > 0 && api.WriteFrame(x, api.FrameStdin, buf[:n]) != nil {
			return
		}
		if err != nil {
			_ = api.WriteFrame(x, api.FrameEOF, nil)
			return
		}
	}
}

func (x *execution) resize() {
	if size := x.size(); size != (api.Size{}) {
		_ = api.WriteFrameJSON(x, api.FrameSize, size)
	}
}

// size returns that of the local terminal; zero if it is unknown.
func (x *execution) size() api.Size {
	size, err := term.GetWinsize(x.fd)
	if err != nil {
		return api.Size{}
	}
	return api.Size{Height: uint(size.Height), Width: uint(size.Width)}
}

// show prints the command's output and returns its exit code as an error.
func (x *execution) show(ctx context.Context, from io.Reader) error {
	for {
		kind, payload, err := api.ReadFrame(from)
		switch {
		case ctx.Err() != nil:
			return command.ExitError{Code: exitInterrupted}
		case err != nil:
			return command.ExitError{Code: exitUnknown, Msg: "the connection was lost: how the command ended is not known"}
		}
		switch kind {
		case api.FrameStdout:
			_, err = visible.Raw(x.Out).Write(payload)
		case api.FrameStderr:
			_, err = visible.Raw(x.CLI.Err).Write(payload)
		case api.FrameResult:
			return ended(payload)
		}
		if err != nil {
			return err
		}
	}
}

func ended(payload []byte) error {
	var result api.ExecResult
	switch err := json.Unmarshal(payload, &result); {
	case err != nil:
		return command.ExitError{Code: exitUnknown, Msg: "unreadable result: " + err.Error()}
	case result.Error != "":
		return command.ExitError{Code: exitUnknown, Msg: "how the command ended is not known: " + result.Error}
	case result.ExitCode != 0:
		return command.ExitError{Code: result.ExitCode}
	}
	return nil
}
