package stacks

import (
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const previewName = "pr"

func (a *area) drawPreview(d *play.Draft) (story.Args, bool) {
	name, ok := a.drawStack(d, func(name string) bool { return isStackFile(name) && !a.lastDraft(name).has(withLatest) })
	if !ok {
		return nil, false
	}
	f := a.drawNextFile(d, name)
	if f.has(withCanary) { // A preview environment leaves canaries out.
		f = f.toggle(withCanary)
	}
	return f.args().With("preview", previewName).With("ttl", play.OneOf(d, "25s", "40s", "1h")), true
}

func (a *area) watchPreviews(r *play.Run) {
	r.Hooks.Change = append(r.Hooks.Change, func(_ *world.Host, _, now api.Object) {
		if p, _ := now.(*api.StackPreview); p != nil && p.Ending {
			a.acceptEndOfPreview(r, p)
		}
	})
}

// acceptEndOfPreview requires that the time of a preview environment is over or that the operator is removing it, and
// declares that its volumes may go. It runs under a store's lock.
func (a *area) acceptEndOfPreview(r *play.Run, p *api.StackPreview) {
	s := a.known(p.Stack)
	if s.last == nil {
		return // The preview environment belongs to another area.
	}
	// The last deployment may have failed before it could extend the time, so only the cluster knows the end.
	if time.Now().Before(p.Until) && !s.wasRemoved && !r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.Fault}) {
		r.Violationf(deploymentChecker, "the preview environment %s is removed %s before its time", p.Stack, time.Until(p.Until))
	}
	for _, volume := range p.Volumes {
		r.Facts.Begin(play.Fact{Kind: play.LossAccepted, Volume: volume})
	}
}

// isEndingPreview reports whether a stack is a preview environment whose time is over.
func isEndingPreview(r *play.Run, name string) bool {
	p, ok := r.State().StackPreviews.One(store.ByName, name)
	return strings.Contains(name, api.PreviewSeparator) && (!ok || p.Ending || time.Now().After(p.Until))
}

// previewsSettled returns an error while a preview environment is about to expire, or has expired and is not removed.
func previewsSettled(r *play.Run) error {
	v := r.State()
	for p := range v.StackPreviews.All() {
		if p.Ending || time.Until(p.Until) < time.Minute {
			return fmt.Errorf("the preview environment %s still exists, and its time ends at %s", p.Stack, p.Until.Format(time.TimeOnly))
		}
	}
	for s := range v.Services.All() {
		if name := ownerOf(s); strings.HasSuffix(name, api.PreviewSeparator+previewName) && isEndingPreview(r, name) {
			return fmt.Errorf("the service %s has outlived its preview environment", s.Spec.Name)
		}
	}
	return nil
}
