package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// maxRenderers limits the processes that convert stored Compose files at the same time.
const maxRenderers = 2

// newSandbox returns the sandbox of a manager. parent returns the directory for its files.
func (run SelfRunner) newSandbox(parent func() string) control.Sandbox {
	running := make(chan struct{}, maxRenderers)
	return func(ctx context.Context, job api.RenderJob) (api.RenderResult, error) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
			return run.render(ctx, parent(), job)
		case <-ctx.Done():
			return api.RenderResult{}, fmt.Errorf("wait for other changes of variables: %w", ctx.Err())
		}
	}
}

// render uses the sandbox of git commits, in a new directory below parent, without a socket for the API.
func (run SelfRunner) render(ctx context.Context, parent string, job api.RenderJob) (result api.RenderResult, err error) {
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return result, err
	}
	dir := filepath.Join(parent, api.NewID())
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	// The process writes the files itself, as the user nobody. No other user can enter parent.
	for _, writable := range []string{dir, filepath.Join(dir, gitapi.Files)} {
		if err := errors.Join(os.Mkdir(writable, 0o700), os.Chmod(writable, 0o777)); err != nil {
			return result, err
		}
	}
	var said bytes.Buffer
	if err := run.ask(ctx, job, &result, &said, "render", dir); err != nil {
		why, _, _ := strings.Cut(said.String(), "\n")
		return result, fmt.Errorf("convert the Compose files of stack %s: %w: %.500s", job.Stack, err, why)
	}
	return result, nil
}
