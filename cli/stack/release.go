package stack

import (
	"context"

	"shoal/cli/command"
)

func releaseCommands() []command.Spec { return nil }

// record keeps the deployment as a release, and returns its result.
func (d *deployment) record(ctx context.Context, result error) error { return result }
