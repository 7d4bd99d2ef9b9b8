package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// Preview names a preview environment: a temporary copy of a stack, with its own hosts, ports and volumes.
type Preview struct {
	// Of is the name of the original stack. Name is the name of the preview environment, such as "pr-42".
	Of, Name string
	// TTL is how long the preview stays after its last deployment. 0 keeps the earlier TTL, or the default.
	TTL time.Duration
	// WithData replaces the preview's data by a copy of the original stack's data. From then on, the preview is isolated.
	// Options.Allow lifts restrictions, with or without data.
	WithData bool
}

// Stack returns the preview environment's stack name. The Compose files must be loaded under this name.
func (p Preview) Stack() string { return api.PreviewStack(p.Of, p.Name) }

// stackPreview describes the preview environment that the --preview flag requests.
type stackPreview struct {
	of, name string
	ttl      time.Duration // 0 keeps the preview environment's previous TTL
	volumes  []string
	withData bool
	allowed  []api.Allowance
}

// beginPreview converts the stack to a preview environment if --preview is set, and asks the managers to
// create or renew the preview.
func (d *deployment) beginPreview(ctx context.Context) error {
	p := d.asPreview
	if p == nil {
		return d.refusePreview(ctx)
	}
	c, err := p.convert(d.stack)
	if err != nil {
		return err
	}
	if p.withData && d.stack.IsPartial {
		return errors.New("--with-data replaces the data of all services of the preview: do not name services")
	}
	p.volumes = c.volumes
	made, err := d.askForPreview(ctx)
	if err != nil {
		return err
	}
	c.restrict(made)
	if err := d.isolatePreview(ctx, c, made.HasData); err != nil {
		return err
	}
	d.warnOfFiles(c.notes...)
	hasRoutes := slices.ContainsFunc(d.stack.Services, func(s compose.Service) bool { return route.Routed(s.Spec.Labels) })
	d.emit(PreviewStarted{Preview: made, Hosts: c.hosts, HasRoutes: hasRoutes})
	return nil
}

// renewPreview registers the preview environment again after image builds, because the preview may have
// expired during the builds.
func (d *deployment) renewPreview(ctx context.Context) (err error) {
	if d.asPreview != nil && slices.ContainsFunc(d.stack.Services, func(s compose.Service) bool { return s.Build != nil }) {
		_, err = d.askForPreview(ctx)
	}
	return err
}

// refusePreview returns an error if an existing preview environment is deployed without --preview. The
// unconverted Compose files would give the preview the resources of the original stack.
func (d *deployment) refusePreview(ctx context.Context) error {
	if !strings.Contains(d.stack.Name, api.PreviewSeparator) {
		return nil
	}
	previews, err := d.cluster.StackPreviews(ctx)
	if err != nil && !errdefs.IsPermissionDenied(err) {
		return fmt.Errorf("cannot tell whether stack %s is a preview: %w", d.stack.Name, err)
	}
	i := slices.IndexFunc(previews, func(p api.StackPreview) bool { return p.Stack == d.stack.Name })
	if i < 0 {
		return nil
	}
	p := previews[i]
	return fmt.Errorf("stack %s is a preview: deploy stack %s with --preview %s", p.Stack, p.Of, strings.TrimPrefix(p.Stack, api.PreviewStack(p.Of, "")))
}

// removalPatience is the timeout for waiting until an earlier preview environment of the same name has been removed.
const removalPatience = 2 * time.Minute

func (d *deployment) askForPreview(ctx context.Context) (api.StackPreview, error) {
	p := d.asPreview
	req := api.StackPreviewRequest{Of: p.of, Name: p.name, TTL: p.ttl, Volumes: p.volumes, WithData: p.withData, Allow: p.allowed}
	giveUp := time.Now().Add(removalPatience)
	changes := d.cluster.Changes()
	for told := false; ; told = true {
		made, err := d.cluster.BeginStackPreview(ctx, req)
		if err != nil {
			return made, err
		}
		if !made.Ending {
			return made, d.markPreviewFiles(made.ID)
		}
		if time.Now().After(giveUp) {
			return made, fmt.Errorf("the earlier preview %s is still being removed: try again in ten minutes, or choose another name", made.Stack)
		}
		if !told {
			d.emit(events.Notice("Waiting until the earlier preview " + made.Stack + " is removed"))
		}
		if !changes.WaitUntil(ctx, giveUp) {
			return made, ctx.Err()
		}
	}
}
