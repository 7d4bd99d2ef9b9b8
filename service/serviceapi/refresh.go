package serviceapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/specs"
)

// Refresher gives services the newest image now. It asks a registry each question once.
type Refresher struct {
	byHost map[string]*follower
	by     *control.Control
	from   Registries
}

// NewRefresher returns a Refresher that works with the rights of a caller.
func NewRefresher(by *control.Control, from Registries) *Refresher {
	return &Refresher{byHost: map[string]*follower{}, by: by, from: from}
}

// Refreshable returns an error if no registry can have a newer image for a service, or if it must not get one now.
func Refreshable(v *store.View, s *api.Service) error {
	image := s.Spec.TaskTemplate.ContainerSpec.Image
	_, rebuilt := specs.CutRebuilt(image)
	r, _ := v.Revisions.Get(s.Revision)
	_, hasCanary := v.Services.One(store.ByCanary, s.Spec.Name)
	switch _, tag := api.SplitImage(image); {
	case tag == "":
		return fmt.Errorf("its image %s has no tag", image)
	case rebuilt || r != nil && r.Images.Built:
		return errors.New("its image was built on a node, and is from no registry")
	case hasCanary || s.Spec.Labels[api.CanaryOfLabel] != "":
		return errors.New("a new version is being tried: promote or abort that first")
	}
	return nil
}

// Refresh updates a service to what its tag is now, or to the newest version that it follows. That replaces an update
// that is under way. It returns the image; "" if there is no other one. A service does not get the image again that
// it was given last, as it was rolled back from that.
func (r *Refresher) Refresh(ctx context.Context, s *api.Service, given string) (string, error) {
	host := api.ImageHost(s.Spec.TaskTemplate.ContainerSpec.Image)
	if r.byHost[host] == nil {
		r.byHost[host] = &follower{c: r.by, from: r.from}
	}
	skipped := skippedImages(s)
	next, err := r.byHost[host].newest(ctx, s, skipped, time.Time{})
	if err == nil && next == "" && len(skipped) > 0 { // the caller must not take an image that was skipped for one that runs
		next, err = r.byHost[host].newest(ctx, s, nil, time.Time{})
	}
	switch {
	case err != nil || next == "":
		return "", err
	case next == given || slices.Contains(skipped, next):
		return "", fmt.Errorf("image %s was rolled back or replaced, and is not tried again: push another, or use \"shoal service update --image\"", next)
	case s.UpdateStatus != nil && s.UpdateStatus.State == swarm.UpdateStatePaused && !mayFollow(r.by.View(), s):
		return "", errors.New("an update of more than its image is paused: roll that back, or correct it")
	}
	return next, updateImage(ctx, r.by, s, next, skipped)
}
