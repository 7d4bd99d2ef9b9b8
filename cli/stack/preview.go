package stack

import (
	"context"

	"shoal/cli/command"
	"shoal/cli/flags"
)

type stackPreview struct{}

func previewFlags() flags.Set { return nil }

func previewOf(in command.Input, stack string) (*stackPreview, error) { return nil, nil }

func (p *stackPreview) stackName(stack string) string { return stack }

func (d *deployment) beginPreview(ctx context.Context) error { return nil }
