package stack

import (
	"context"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// findPreview returns the record of a stack that is a preview environment, and otherwise nil.
func findPreview(ctx context.Context, cli *command.CLI, stack string) (*api.StackPreview, error) {
	if !api.AsPreview(stack).IsPreview() {
		return nil, nil
	}
	previews, err := cli.Cluster().StackPreviews(ctx)
	if i := slices.IndexFunc(previews, func(p api.StackPreview) bool { return p.Stack == stack }); i >= 0 {
		return &previews[i], nil
	}
	return nil, err
}

// previewAccessLines says how users get into a private preview environment.
func previewAccessLines(preview *api.StackPreview, services []healthRow, line func(label, value string)) {
	if preview == nil || !preview.IsPrivate() {
		return
	}
	if preview.LoginAt != "" {
		line("Login", "a token or single sign-on, at "+preview.LoginAt)
	}
	lacksHTTPS := func(service healthRow) bool { return strings.Contains(service.Endpoints, "http://") }
	if preview.LoginAt == "" || slices.ContainsFunc(services, lacksHTTPS) {
		line("Password", preview.Password.Reveal()+" (user "+api.PreviewUser+")")
	}
}
