package service

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/moby/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/spec"
	"shoal/internal/api"
	"shoal/internal/visible"
)

// RunCommand is "shoal run".
func RunCommand() command.Spec {
	return command.Spec{
		Name: "run", Args: "--like SERVICE [COMMAND] [ARG...]", Usage: "Run a command once, in a new container like those of a service",
		Arity: command.AnyNumber, Verbatim: true, Run: runLike,
		Flags: flags.Set{
			flags.Text("entrypoint", "", "Overwrite the entrypoint of the service and its image"),
			flags.List("env", "e", "Set environment variables"),
			flags.List("env-file", "", "Read in a file of environment variables"),
			flags.Text("image", "", "Use another image than the service's"),
			flags.Bool("interactive", "i", "Keep STDIN open"),
			flags.Text("like", "", "Service whose image, environment, networks, mounts, secrets and configs the container gets"),
			flags.Bool("rm", "", "Remove the container when it exits, which is always done"),
			flags.Bool("tty", "t", "Allocate a pseudo-TTY"),
			flags.Text("user", "u", "Username or UID (format: \"<name|uid>[:<group|gid>]\")"),
			flags.Text("workdir", "w", "Working directory inside the container"),
		},
	}
}

func runLike(ctx context.Context, cli *command.CLI, in command.Input) error {
	err := runContainer(ctx, cli, in)
	if exit := (command.ExitError{}); err == nil || errors.As(err, &exit) {
		return err
	}
	return command.ExitError{Code: api.ExitNotRun, Msg: cli.Explain(err)} // all other codes are the command's
}

func runContainer(ctx context.Context, cli *command.CLI, in command.Input) (err error) {
	name := in.Text("like")
	if name == "" {
		return errors.New("name the service that the container is like: shoal run --like SERVICE COMMAND; 'docker run' runs an image on one engine")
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
	r := &containerRun{execution: execution{CLI: cli, options: api.ExecOptions{TTY: options.TTY, Stdin: options.Stdin}}}
	r.fd, r.terminal = term.GetFdInfo(cli.In)
	if options.TTY && options.Stdin && !r.terminal {
		return errors.New("the input device is not a TTY")
	}
	if options.TTY && r.terminal {
		options.Size = r.size()
	}
	path := "/shoal/services/" + url.PathEscape(name) + "/run-like"
	switch err := cli.Ask(ctx, http.MethodGet, path, nil, nil); {
	case errdefs.IsNotFound(err) && cli.Ask(ctx, http.MethodGet, "/services/"+url.PathEscape(name), nil, nil) == nil:
		return errors.New("the managers run an older version of shoal, which cannot run commands like a service: upgrade them")
	case err != nil:
		return err
	}
	return r.run(ctx, path, options)
}

// containerRun is the client's side of a command in a container of its own.
type containerRun struct {
	execution
	started atomic.Bool
}

func (r *containerRun) run(ctx context.Context, path string, options api.RunOptions) error {
	// Once the command runs, it decides what an interrupt means.
	request, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	signals := make(chan os.Signal, 8)
	for s := range passedSignals() {
		if !signal.Ignored(s) { // as under nohup
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	defer context.AfterFunc(ctx, func() {
		if !r.started.Load() {
			cancel()
		}
	})()
	body, to := io.Pipe()
	r.to = to
	defer to.Close()
	context.AfterFunc(request, func() { _ = to.Close() }) // a request does not end while its body is being read
	go func() {
		_ = api.WriteFrameJSON(r, api.FrameOptions, options) // blocks until Send reads the pipe
		r.passOn(request, signals, cancel)
	}()
	response, err := r.Send(request, http.MethodPost, path, "", body)
	switch {
	case request.Err() != nil:
		return command.ExitError{Code: exitInterrupted}
	case err != nil:
		return err
	}
	defer response.Body.Close()
	return r.show(request, response.Body)
}

// passOn sends signals to the command. Before it runs, they end the request.
func (r *containerRun) passOn(ctx context.Context, signals <-chan os.Signal, cancel func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-signals:
			if !r.started.Load() {
				cancel()
				return
			}
			_ = api.WriteFrame(r, api.FrameSignal, []byte(passedSignals()[s])) // show reports a lost connection
		}
	}
}

// show prints the command's output, gives it the terminal once it runs, and returns its exit code as an error.
func (r *containerRun) show(ctx context.Context, from io.Reader) error {
	untaken := make(chan struct{}, api.StdinWindow)
	for {
		kind, payload, err := api.ReadFrame(from)
		switch {
		case ctx.Err() != nil:
			return command.ExitError{Code: exitInterrupted}
		case err != nil:
			return errors.New("the connection was lost: the command is stopped, and how far it got is not known")
		}
		switch kind {
		case api.FrameStarted:
			restore, err := r.takeTerminal()
			if err != nil {
				return err
			}
			defer restore()
			if r.started.Store(true); r.options.Stdin {
				go r.feed(untaken) // a read from a terminal cannot be interrupted; it ends with this process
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
