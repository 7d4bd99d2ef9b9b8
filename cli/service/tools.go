package service

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
)

// waitNoticeDelay is how long a tool waits for a task before it tells the user.
const waitNoticeDelay = 3 * time.Second

// checkTargetName rejects names that cannot be part of a URL path. The daemon would report an unknown endpoint.
func checkTargetName(ref string) error {
	switch {
	case ref == "":
		return errors.New("the name of the service or task is empty")
	case strings.Contains(ref, "/") || ref == "." || ref == "..":
		return fmt.Errorf("invalid service or task name %q: use a name that 'shoal ps' lists, without a prefix such as svc/", ref)
	}
	return nil
}

// checkTool checks that the user may use a tool on a service or task.
func checkTool(ctx context.Context, cli *command.CLI, tool tunnel.Endpoint, ref string) error {
	if err := checkTargetName(ref); err != nil {
		return err
	}
	response, err := client.Open(ctx, cli.Cluster(), tool, ref, endpoint.ToolParams{DryRun: true}, nil)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func openTool(ctx context.Context, cli *command.CLI, tool tunnel.Endpoint, ref string, options any) (*tunnel.Stream, api.ToolTarget, error) {
	if err := checkTool(ctx, cli, tool, ref); err != nil {
		return nil, api.ToolTarget{}, err
	}
	if command.IsTerminal(cli.Err) {
		notice := time.AfterFunc(waitNoticeDelay, func() { fmt.Fprintf(cli.Err, "Waiting for a running task of %s\n", ref) })
		defer notice.Stop()
	}
	return tunnel.Open(ctx, cli.Cluster(), tool, ref, options)
}

// unlessInterrupted replaces an error that Ctrl-C has caused with the exit code for Ctrl-C.
func unlessInterrupted(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return command.ExitError{Code: exitInterrupted}
	}
	return err
}
