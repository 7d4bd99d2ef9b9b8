package serviceapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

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

// refreshTries is the maximum number of attempts to update a service that is being changed concurrently.
const refreshTries = 10

// Refresh updates services to the images that their tags point to, or to the newest versions that their automatic image
// updates allow. The services must all belong to one stack, which gets a single deployment with the given source. The
// error is deployments.ErrBusy while another deployment is in progress.
//
// given and the result are as api.Hook.Given. A service that no longer has its given image does not get it again.
func (r *Refresher) Refresh(ctx context.Context, source string, services []*api.Service, given map[string]string) (map[string]string, error) {
	var problems error
	newest, deployed := map[string]string{}, map[string]string{}
	for _, s := range services {
		image, err := r.refresh(ctx, s.ID, given[s.ID], deployed)
		for try := 1; try < refreshTries && errors.Is(err, control.ErrOutOfSequence); try++ {
			image, err = r.refresh(ctx, s.ID, given[s.ID], deployed)
		}
		if err != nil {
			problems, image = errors.Join(problems, fmt.Errorf("service %s: %w", s.Spec.Name, err)), given[s.ID]
		}
		newest[s.ID] = image
	}
	if len(deployed) == 0 {
		return newest, problems
	}
	if err := submitImages(ctx, r.by, services[0].Spec.Labels[api.StackLabel], source, deployed); err != nil {
		return given, errors.Join(problems, err)
	}
	return newest, problems
}

// refresh returns the newest image of a service. If the service has another image, refresh updates the service, or adds
// the image to those that are deployed.
func (r *Refresher) refresh(ctx context.Context, id, given string, deployed map[string]string) (string, error) {
	v := r.by.View()
	s, exists := v.Services.Get(id)
	if !exists {
		return "", nil
	}
	if err := Refreshable(v, s); err != nil {
		return "", err
	}
	skipped, avoided := skippedImages(s), avoidedImages(v, s)
	next, err := r.newest(ctx, s, avoided)
	// Query the registry again without skipping any images, so that the caller does not assume that a skipped
	// newer image is running.
	if err == nil && next == "" && len(avoided) > 0 {
		next, err = r.newest(ctx, s, nil)
	}
	switch {
	case err != nil || next == "":
		return specs.ImageOf(&s.Spec), err
	case r.retries(s, next):
		skipped = slices.DeleteFunc(slices.Clone(skipped), func(image string) bool { return sameImage(image, next) })
	case next == given || slices.Contains(avoided, next):
		return "", fmt.Errorf("image %s was rolled back or replaced, so it is not tried again: "+
			"push a new image, or use \"shoal service update --image\"", next)
	case s.Rollout().Is(api.RolloutUpdate, api.RolloutPaused) && !mayFollow(v, s):
		return "", errors.New("an update that changes more than the image is paused: roll that update back, or correct it")
	}
	r.by.Log.Info("a webhook updates a service", zap.String("service", s.Spec.Name), zap.String("image", next))
	if !needsDeployment(r.by, s) {
		return next, changeService(ctx, r.by, imageChange(s, next, skipped))
	}
	deployed[s.Spec.Name] = next
	return next, nil
}

// Newest returns the image that a service's tag points to now, or "" if the service has that image. It changes nothing.
// rolledBack is true if the service was rolled back from that image, and the Refresher does not try it again.
func (r *Refresher) Newest(ctx context.Context, s *api.Service) (image string, rolledBack bool, err error) {
	image, err = r.newest(ctx, s, nil)
	isImage := func(other string) bool { return sameImage(other, image) }
	return image, image != "" && !r.retries(s, image) && slices.ContainsFunc(slices.Concat(skippedImages(s), s.RolledBackImages), isImage), err
}

func (r *Refresher) newest(ctx context.Context, s *api.Service, skipped []string) (string, error) {
	host := api.ImageHost(specs.ImageOf(&s.Spec))
	if r.byHost[host] == nil {
		r.byHost[host] = &follower{c: r.by, from: r.from}
	}
	return r.byHost[host].newest(ctx, s, skipped, time.Time{})
}

// retries reports whether the Refresher tries an image again. It never undoes a user's rollback.
func (r *Refresher) retries(s *api.Service, image string) bool {
	last := s.Rollout()
	hasFailed := last.Reason.Code == api.ReasonTaskFailed || last.Reason.Code == api.ReasonBeforeFailed
	isAutomatic := last.Is(api.RolloutRollback, api.RolloutFinished) && hasFailed
	wasRolledBack := isAutomatic && s.Previous != nil && sameImage(specs.ImageOf(s.Previous), image)
	return r.Retry && (wasRolledBack || hasJustFailed(r.by.View(), s, image))
}
