package serviceapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// Refresher updates services to their newest image immediately. It caches registry responses, so that each
// registry query is sent only once.
type Refresher struct {
	// Retry allows another attempt with an image whose update has failed and was rolled back automatically. The cause
	// may have been elsewhere, such as in a database that was down.
	Retry bool

	byHost map[string]*follower
	by     *control.Control
	from   Registries
	// pending has the images for Submit, by the name of their service in the stack.
	pending map[string]string
	stack   string
}

// NewRefresher returns a Refresher that acts with the caller's permissions.
func NewRefresher(by *control.Control, from Registries) *Refresher {
	return &Refresher{byHost: map[string]*follower{}, by: by, from: from}
}

// Refreshable returns an error if a service's image cannot be updated from a registry, or if the service must
// not get a new image right now.
func Refreshable(v *store.View, s *api.Service) error {
	image := s.Spec.TaskTemplate.ContainerSpec.Image
	_, rebuilt := specs.CutRebuilt(image)
	r, _ := v.Revisions.Get(s.Revision)
	_, hasCanary := v.Services.One(store.ByCanary, s.Spec.Name)
	switch _, tag := api.SplitImage(image); {
	case tag == "":
		return fmt.Errorf("its image %s has no tag", image)
	case rebuilt || r != nil && r.Images.Built:
		return errors.New("its image was built on a node, and is not from a registry")
	case hasCanary || s.Spec.Labels[api.CanaryOfLabel] != "":
		return errors.New("a canary is running: promote or abort the canary first")
	}
	return nil
}

// Refresh updates a service to the image that its tag currently points to, or to the newest version that its
// automatic image updates allow. The update replaces any update in progress. Refresh returns the new image,
// or "" if there is no newer image. If the newest image is the one that the service was given last, Refresh
// does not apply it again, because the service has been rolled back from that image.
//
// The services of a stack are updated only by the following call of Submit. They must all belong to one stack.
func (r *Refresher) Refresh(ctx context.Context, s *api.Service, given string) (string, error) {
	host := api.ImageHost(s.Spec.TaskTemplate.ContainerSpec.Image)
	if r.byHost[host] == nil {
		r.byHost[host] = &follower{c: r.by, from: r.from}
	}
	skipped := skippedImages(s)
	avoided := avoidedImages(r.by.View(), s)
	next, err := r.byHost[host].newest(ctx, s, avoided, time.Time{})
	// Query the registry again without skipping any images, so that the caller does not assume that a skipped
	// newer image is running.
	if err == nil && next == "" && len(avoided) > 0 {
		next, err = r.byHost[host].newest(ctx, s, nil, time.Time{})
	}
	switch {
	case err != nil || next == "":
		return "", err
	case r.retries(s, next):
		skipped = slices.DeleteFunc(slices.Clone(skipped), func(image string) bool { return sameImage(image, next) })
	case next == given || slices.Contains(avoided, next):
		return "", fmt.Errorf("image %s was rolled back or replaced, so it is not tried again: "+
			"push a new image, or use \"shoal service update --image\"", next)
	case s.Rollout().Is(api.RolloutUpdate, api.RolloutPaused) && !mayFollow(r.by.View(), s):
		return "", errors.New("an update that changes more than the image is paused: roll that update back, or correct it")
	}
	if !needsDeployment(r.by, s) {
		return next, changeService(ctx, r.by, imageChange(s, next, skipped))
	}
	if r.pending == nil {
		r.stack, r.pending = s.Spec.Labels[api.StackLabel], map[string]string{}
	}
	r.pending[s.Spec.Name] = next
	return next, nil
}

// Submit submits one deployment with the images that Refresh has chosen for the services of a stack. It returns
// deployments.ErrBusy while another deployment is in progress. source is shown in the stack's history.
func (r *Refresher) Submit(ctx context.Context, source string) error {
	if len(r.pending) == 0 {
		return nil
	}
	return submitImages(ctx, r.by, r.stack, source, r.pending)
}

// retries reports whether the Refresher tries an image again. It never undoes a user's rollback.
func (r *Refresher) retries(s *api.Service, image string) bool {
	last := s.Rollout()
	hasFailed := last.Reason.Code == api.ReasonTaskFailed || last.Reason.Code == api.ReasonBeforeFailed
	isAutomatic := last.Is(api.RolloutRollback, api.RolloutFinished) && hasFailed
	wasRolledBack := isAutomatic && s.Previous != nil && sameImage(specs.ImageOf(s.Previous), image)
	return r.Retry && (wasRolledBack || hasJustFailed(r.by.View(), s, image))
}
