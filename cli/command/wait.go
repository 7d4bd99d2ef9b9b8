package command

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/service/rollout/manage"
)

const (
	// PollEvery is for waits for something that is not in the cluster state. All other waits use client.Changes.
	PollEvery = 100 * time.Millisecond
	// UnreachableFor is how long the daemon may be unreachable during any wait.
	UnreachableFor = manage.UnreachableFor
)

// WaitTimeoutFlag returns --wait-timeout.
func WaitTimeoutFlag() *flags.Flag {
	const usage = "Stop waiting after this duration or number of seconds, with exit code 4"
	return flags.Var("wait-timeout", "", "duration", usage, SecondsOrDuration).WithDefault("none")
}

// SecondsOrDuration parses a timeout. Docker Compose takes a number of seconds, and the stack commands take a duration.
func SecondsOrDuration(text string) (time.Duration, error) {
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		text += "s"
	}
	return flags.ParseDuration(text)
}

// InterruptAfter ends a command in the same way as Ctrl-C does, but with the exit code for a timeout. A timeout of 0 means
// no limit.
func InterruptAfter(ctx context.Context, timeout time.Duration, run func(context.Context) error) error {
	if timeout == 0 {
		return run(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(timeout, cancel)
	err := run(ctx)
	if timer.Stop() {
		return err
	}
	message := fmt.Sprintf("not finished after --wait-timeout %s; the cluster continues the changes that have started", timeout)
	// The command's own error may say how to continue.
	if err != nil && !errors.Is(err, ErrInterrupted) && err.Error() != context.Canceled.Error() {
		message += "\n" + err.Error()
	}
	return ExitError{Code: ExitTimedOut, Msg: message}
}

// WaitResult converts the error of a wait for services to the error of the command, which has the exit code.
func WaitResult(ctx context.Context, err error) error {
	_, isUnplaceable := errors.AsType[manage.UnplaceableError](err)
	switch {
	case err != nil && errors.Is(err, ctx.Err()):
		return ErrInterrupted
	case isUnplaceable:
		return ExitError{Code: ExitUnplaceable, Msg: err.Error()}
	}
	return err
}

// Manage returns the API client for changing services and nodes. The client prints any warnings to the user.
func (c *CLI) Manage() (manage.Client, error) {
	docker, err := c.API()
	return manage.Client{Docker: docker, Cluster: c.Cluster(), OnWarning: func(text string) { c.Warn([]string{text}) }}, err
}
