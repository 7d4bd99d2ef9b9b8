package stack

import (
	"context"

	"shoal/cli/command"
	"shoal/cli/flags"
)

func buildFlags() flags.Set { return nil }

// build builds the images of services that have a build section.
func (d *deployment) build(ctx context.Context, in command.Input) error { return nil }
