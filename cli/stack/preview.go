package stack

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/internal/api"
	"shoal/internal/notify"
)

// stackPreview is what --preview asks for.
type stackPreview struct {
	of, name string
	ttl      time.Duration // 0 keeps the last one
	volumes  []string
}

func previewFlags() flags.Set {
	return flags.Set{
		previewFlag(),
		flags.Var("ttl", "", "duration", "Remove the preview this long after its last deployment", previewTTL).WithDefault("7d"),
	}
}

func previewFlag() *flags.Flag {
	return flags.Var("preview", "", "name", "A temporary copy beside the stack, as STACK--NAME, at NAME.HOST for each of its HTTP hosts", func(name string) (string, error) {
		if !api.ValidPreviewName(name) {
			return "", errors.New(api.PreviewNameRule)
		}
		return name, nil
	})
}

func previewTTL(text string) (time.Duration, error) {
	ttl, err := flags.ParseSpan(text)
	if err == nil && ttl <= 0 {
		err = errors.New("must be more than 0, such as 7d")
	}
	return ttl, err
}

// previewOf returns the preview that the flags ask for; nil if they ask for none.
func previewOf(in command.Input, stack string) (*stackPreview, error) {
	switch {
	case in.Changed("preview"):
		return &stackPreview{of: stack, name: in.Text("preview"), ttl: flags.Get[time.Duration](in.Set, "ttl")}, nil
	case in.Changed("ttl"):
		return nil, errors.New("--ttl is for previews: add --preview NAME")
	}
	return nil, nil
}

// stackName returns the name of the stack that is deployed.
func (p *stackPreview) stackName(stack string) string {
	if p == nil {
		return stack
	}
	return api.PreviewStack(stack, p.name)
}

// loadPlanned returns the stack that "stack plan" is about.
func loadPlanned(ctx context.Context, cli *command.CLI, in command.Input) (*compose.Stack, error) {
	stack, p, err := loadStack(ctx, cli, in)
	if err != nil || p == nil {
		return stack, err
	}
	c, err := p.convert(stack)
	cli.Warn(c.notes)
	return stack, err
}

// beginPreview makes the stack a preview if it is to be one, and has the cluster create or renew that.
func (d *deployment) beginPreview(ctx context.Context) error {
	p := d.asPreview
	if p == nil {
		return d.refusePreview(ctx)
	}
	c, err := p.convert(d.stack)
	if err != nil {
		return err
	}
	p.volumes = c.volumes
	made, err := d.askForPreview(ctx)
	if err != nil {
		return err
	}
	if len(made.Limits.Ports) > 0 {
		c.dropPorts("the ports of its quota are for the real stack")
	}
	d.Warn(c.notes)
	fmt.Fprintf(d.Out, "Preview %s of stack %s stays until %s\n", made.Stack, made.Of, made.Until.Local().Format("2006-01-02 15:04 MST"))
	if slices.Sort(c.hosts); len(c.hosts) > 0 {
		fmt.Fprintln(d.Out, "Its hosts:", strings.Join(slices.Compact(c.hosts), ", "))
	}
	return nil
}

// renewPreview asks for the preview again after builds, during which it may have ended.
func (d *deployment) renewPreview(ctx context.Context) (err error) {
	if d.asPreview != nil && slices.ContainsFunc(d.stack.Services, func(s compose.Service) bool { return s.Build != nil }) {
		_, err = d.askForPreview(ctx)
	}
	return err
}

// refusePreview returns an error if the stack is a preview: as they are, the files would give it what the real one has.
func (d *deployment) refusePreview(ctx context.Context) error {
	if !strings.Contains(d.stack.Name, api.PreviewSeparator) {
		return nil
	}
	previews, err := askPreviews(ctx, d.CLI)
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) { // older daemons have none
		return fmt.Errorf("cannot tell whether stack %s is a preview: %w", d.stack.Name, err)
	}
	p, ok := previews[d.stack.Name]
	if !ok {
		return nil
	}
	return fmt.Errorf("stack %s is a preview: deploy stack %s with --preview %s", p.Stack, p.Of, strings.TrimPrefix(p.Stack, api.PreviewStack(p.Of, "")))
}

// removalPatience bounds the wait for an earlier preview of the same name to be removed.
const removalPatience = 2 * time.Minute

func (d *deployment) askForPreview(ctx context.Context) (api.StackPreview, error) {
	p := d.asPreview
	req := api.StackPreviewRequest{Of: p.of, Name: p.name, TTL: p.ttl, Volumes: p.volumes}
	giveUp := time.Now().Add(removalPatience)
	for told := false; ; told = true {
		var made api.StackPreview
		if err := d.Ask(ctx, http.MethodPost, "/shoal/stack-previews", req, &made); err != nil || !made.Ending {
			return made, olderManagers(err, "previews")
		}
		if time.Now().After(giveUp) {
			return made, fmt.Errorf("the earlier preview %s is still being removed: try again in ten minutes, or choose another name", made.Stack)
		}
		if !told {
			fmt.Fprintf(d.Out, "Waiting until the earlier preview %s is removed\n", made.Stack)
		}
		if !notify.Sleep(ctx, command.NodesEvery) {
			return made, ctx.Err()
		}
	}
}

// previewsByStack returns the previews by the names of their stacks; none if the daemon does not tell.
func previewsByStack(ctx context.Context, cli *command.CLI) map[string]api.StackPreview {
	previews, _ := askPreviews(ctx, cli) // older daemons have none
	return previews
}

func askPreviews(ctx context.Context, cli *command.CLI) (map[string]api.StackPreview, error) {
	var list []api.StackPreview
	err := cli.Ask(ctx, http.MethodGet, "/shoal/stack-previews", nil, &list)
	out := map[string]api.StackPreview{}
	for _, p := range list {
		out[p.Stack] = p
	}
	return out, err
}

// previewState says what a preview is of, and when it ends.
func previewState(p api.StackPreview, now time.Time) string {
	if p.Ending || !p.Until.After(now) {
		return "preview of " + p.Of + ", being removed"
	}
	return "preview of " + p.Of + ", ends in " + strings.ToLower(units.HumanDuration(p.Until.Sub(now)))
}
