package testbed

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"
)

// Exec runs a command in a container through the engine's API. It avoids starting `docker exec`, which uses
// as much CPU time as the command itself. stdin may be nil.
func (h *Host) Exec(ctx context.Context, stdin io.Reader, id string, argv ...string) Result {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	res := Result{Args: append([]string{"exec", id}, argv...), Code: -1}
	engine, err := h.Engine()
	if err != nil {
		res.err = err
		return res
	}
	defer engine.Close()
	var stdout, stderr bytes.Buffer
	code, err := execute(ctx, engine, id, argv, stdin, &stdout, &stderr)
	res.Stdout, res.Stderr = stdout.String(), stderr.String()
	if err != nil {
		res.err = err
		return res
	}
	res.Code = code
	return res
}

var errStillRuns = errors.New("the command still runs")

func execute(ctx context.Context, engine *client.Client, id string, argv []string, stdin io.Reader, stdout, stderr io.Writer) (code int, err error) {
	made, err := engine.ContainerExecCreate(ctx, id, container.ExecOptions{
		Cmd: argv, AttachStdin: stdin != nil, AttachStdout: true, AttachStderr: true,
	})
	if err != nil {
		return 0, err
	}
	stream, err := engine.ContainerExecAttach(ctx, made.ID, container.ExecAttachOptions{})
	if err != nil {
		return 0, err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)() // Closing the stream on cancellation stops the copying of input and output.
	if stdin != nil {
		go func() { // If the command does not read its input, this goroutine exits when the stream is closed.
			_, _ = io.Copy(stream.Conn, stdin)
			_ = stream.CloseWrite()
		}()
	}
	if _, err := stdcopy.StdCopy(stdout, stderr, stream.Reader); err != nil {
		return 0, errors.Join(err, ctx.Err())
	}
	// The output may end just before the engine knows the exit code.
	err = poll(ctx, 5*time.Millisecond, func() error {
		now, err := engine.ContainerExecInspect(ctx, made.ID)
		if err == nil && now.Running {
			err = errStillRuns
		}
		code = now.ExitCode
		return err
	})
	return code, err
}
