package service

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync/atomic"

	"github.com/moby/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/spec"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// RunCommand returns the "shoal run" command.
func RunCommand() command.Spec {
	return command.Spec{
		Name: "run", Args: "--like SERVICE [COMMAND] [ARG...]", Usage: "Run a one-off command in a new container with the same " +
			"configuration as a service",
		Arity: command.AnyNumber, Verbatim: true, Run: runLike, Targets: likeTarget,
		Flags: flags.Set{
			flags.Text("entrypoint", "", "Overwrite the entrypoint of the service and its image"),
			flags.List("env", "e", "Set environment variables"),
			flags.List("env-file", "", "Read in a file of environment variables"),
			flags.Text("image", "", "Use this image instead of the service's image"),
			flags.Bool("interactive", "i", "Keep STDIN open"),
			flags.Text("like", "", "Service whose image, environment, networks, mounts, secrets and configs the container gets"),
			flags.Bool("rm", "", "Remove the container when it exits (this always happens, even without the flag)"),
			flags.Bool("tty", "t", "Allocate a pseudo-TTY"),
			flags.Text("user", "u", "Username or UID (format: \"<name|uid>[:<group|gid>]\")"),
			flags.Text("workdir", "w", "Working directory inside the container"),
		},
		Examples: oneOffExamples,
	}
}

func likeTarget(in command.Input) []command.Target {
	rename := func(name string) { _ = in.Assign("--like=" + name) } // The flag accepts any text.
	return []command.Target{{Name: in.Text("like"), Rename: rename}}
}

func runLike(ctx context.Context, cli *command.CLI, in command.Input) error {
	err := runContainer(ctx, cli, in)
	if exit := (command.ExitError{}); err == nil || errors.As(err, &exit) {
		return err
	}
	// This exit code marks shoal's own failures. All other exit codes come from the command.
	return command.ExitError{Code: api.ExitNotRun, Msg: cli.Explain(err)}
}

func runContainer(ctx context.Context, cli *command.CLI, in command.Input) (err error) {
	name := in.Text("like")
	if name == "" {
		return errors.New("specify the service whose configuration the container should use: shoal run --like SERVICE COMMAND; " +
			"to run an image on a single engine, use 'docker run'")
	}
	options := api.RunOptions{
		Cmd: in.Args, Image: in.Text("image"), User: in.Text("user"), Dir: in.Text("workdir"), TTY: in.Bool("tty"), Stdin: in.Bool("interactive"),
	}
	if in.Changed("entrypoint") {
		options.Entrypoint = new(in.Text("entrypoint"))
	}
	if options.Env, err = spec.Environment(in.Set); err != nil {
		return err
	}
	if !options.Stdin {
		defer warnOfUnreadInput(cli)
	}
	r, err := newContainerRun(cli, options)
	if err != nil {
		return err
	}
	if err := cli.Cluster().CheckRunCommand(ctx, name); err != nil {
		return err
	}
	return r.run(ctx, name, options)
}

// Run runs a one-off command in a new container of a service that the caller has just found, and connects it to the streams
// of cli. It returns the command's exit code as an error.
func Run(ctx context.Context, cli *command.CLI, name string, options api.RunOptions) error {
	r, err := newContainerRun(cli, options)
	if err != nil {
		return err
	}
	return r.run(ctx, name, options)
}

func newContainerRun(cli *command.CLI, options api.RunOptions) (*containerRun, error) {
	r := &containerRun{execution: execution{CLI: cli, options: api.ExecOptions{TTY: options.TTY, Stdin: options.Stdin}}}
	r.fd, r.terminal = term.GetFdInfo(cli.In)
	if options.TTY && options.Stdin && !r.terminal {
		return nil, errors.New("the input device is not a TTY")
	}
	return r, nil
}

// containerRun is the client side of a one-off command that runs in its own container.
type containerRun struct {
	execution
	started atomic.Bool
}

func (r *containerRun) run(ctx context.Context, service string, options api.RunOptions) error {
	if options.TTY && r.terminal {
		options.Size = r.size()
	}
	// Once the command has started, an interrupt is forwarded to the command instead of canceling the request.
	request, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	signals := make(chan os.Signal, 8)
	for s := range passedSignals() {
		if !signal.Ignored(s) { // Do not forward a signal that this process ignores, such as SIGHUP under nohup.
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	defer context.AfterFunc(ctx, func() {
		if !r.started.Load() {
			cancel()
		}
	})()
	body, to := bulk.Pipe(bulk.BlockSize)
	r.to = to
	defer to.Close()
	// Close the pipe on cancellation, because an HTTP request does not return while its body is still being read.
	context.AfterFunc(request, func() { _ = to.Close() })
	if err := api.WriteFrameJSON(to, api.FrameOptions, options); err != nil && request.Err() == nil {
		return err
	}
	go r.forwardSignals(request, signals, cancel)
	response, err := r.Cluster().RunCommand(request, service, body)
	switch {
	case request.Err() != nil:
		return command.ExitError{Code: exitInterrupted}
	case err != nil:
		return err
	}
	defer response.Body.Close()
	return r.show(request, response.Body)
}

// forwardSignals forwards signals to the remote command. A signal that arrives before the command has started cancels
// the request instead.
func (r *containerRun) forwardSignals(ctx context.Context, signals <-chan os.Signal, cancel func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-signals:
			if !r.started.Load() {
				cancel()
				return
			}
			// The write error is ignored, because the show method reports a lost connection.
			_ = api.WriteFrame(r.to, api.FrameSignal, []byte(passedSignals()[s]))
		}
	}
}

// readAhead keeps reading the input while the window is full. The window counts frames, and a pipe alone gives only small
// ones, which would limit the speed on a link with long round trips.
func readAhead(in io.Reader) io.Reader {
	ahead, queue := bulk.Pipe(api.StdinWindow * bulk.BlockSize)
	go func() { _ = queue.CloseWithError(bulk.Copy(queue, in)) }()
	return ahead
}

// show prints the remote command's output and attaches the local terminal once the command has started. It
// returns the command's exit code as an error.
func (r *containerRun) show(ctx context.Context, from io.Reader) error {
	untaken := make(chan struct{}, api.StdinWindow)
	var buffer api.FrameBuffer
	for {
		kind, payload, err := buffer.ReadFrame(from)
		switch {
		case ctx.Err() != nil:
			return command.ExitError{Code: exitInterrupted}
		case err != nil:
			return errors.New("the connection was lost: the command is stopped, and it is unknown how much of its work was completed")
		}
		switch kind {
		case api.FrameStarted:
			restore, err := r.takeTerminal()
			if err != nil {
				return err
			}
			defer restore()
			if r.started.Store(true); r.options.Stdin {
				go r.forwardStdin(readAhead(r.In), bulk.BlockSize, untaken) // A read from a terminal cannot be interrupted, so this goroutine runs until the process exits.
			}
		case api.FrameTaken:
			select {
			case <-untaken:
			default:
			}
		case api.FrameStdout:
			_, err = visible.Raw(r.Out).Write(payload)
		case api.FrameStderr:
			_, err = visible.Raw(r.CLI.Err).Write(payload)
		case api.FrameResult:
			var result api.ExecResult
			if err := json.Unmarshal(payload, &result); err != nil || result == (api.ExecResult{}) {
				return err
			}
			return command.ExitError{Code: result.ExitCode, Msg: result.Error}
		}
		if err != nil {
			return err
		}
	}
}
