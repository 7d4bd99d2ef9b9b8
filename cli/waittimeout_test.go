package cli

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

func TestWaitTimeout(t *testing.T) {
	for _, c := range []struct {
		name, value string
		code        int
		timeout     time.Duration // what the command gets as --timeout
	}{
		{name: "node reboot", value: "30", code: command.ExitTimedOut},
		{name: "node reboot", value: "2m"},
		{name: "node reboot", value: "0"},
		{name: "stack deploy", value: "30", timeout: 30 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			spec := withWaitTimeout(c.name, command.Spec{
				Flags: flags.Set{flags.Bool("detach", "d", ""), flags.Duration("timeout", "")},
				Run: func(ctx context.Context, _ *command.CLI, _ command.Input) error {
					notify.Sleep(ctx, time.Minute)
					return nil // Some commands report no error when they are interrupted.
				},
			})
			if err := spec.Flags.Assign("--wait-timeout=" + c.value); err != nil {
				t.Fatal(err)
			}
			exit, _ := errors.AsType[command.ExitError](spec.Run(t.Context(), nil, command.Input{Set: spec.Flags}))
			if timeout := flags.Get[time.Duration](spec.Flags, "timeout"); exit.Code != c.code || timeout != c.timeout {
				t.Errorf("%+v: exit code %d, --timeout %s", c, exit.Code, timeout)
			}
		})
	}
}
