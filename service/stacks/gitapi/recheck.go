package gitapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// CI often pushes a commit's images after the leader has deployed that commit, and then calls the stack's webhook. Such
// a call is a recheck: if there is no new commit, the leader deploys the same commit again, provided that one of its tags
// has a new image or its deployment has failed.

const (
	// maxRetries is how often webhooks can have a commit tried again with the same images.
	maxRetries = 3
	// imagesTimeout is the timeout for asking the registries about all images of a stack.
	imagesTimeout = time.Minute
)

// recheckOf returns the sequence number of the recheck that a stack waits for, or 0 if there is none.
func recheckOf(g *api.GitStack) uint64 {
	if g.Asked > g.Looked && !g.PollOnly {
		return g.Asked
	}
	return g.PendingRecheck
}

// recheckFacts is what the decision to deploy a commit again depends on.
type recheckFacts struct {
	last *api.GitDeployment
	// asked is the sequence number of the recheck.
	asked uint64
	// newImages lists the images that the services' tags point to and that the services do not have, except for those
	// that a user has rolled back. rolledBack has a message for each of the latter.
	newImages, rolledBack []string
	// changed names the services that a user has changed since the last deployment finished.
	changed []string
}

// repeat is the decision to deploy a commit again.
type repeat struct {
	retries   int
	newImages string
	outages   int
	// retriesImages is set unless an attempt could undo a user's rollback.
	retriesImages bool
}

// planRecheck decides whether to deploy the last commit again. If it returns nil, problem says what is left undone.
func planRecheck(f recheckFacts) (again *repeat, problem string) {
	images, failed := strings.Join(f.newImages, ","), f.last.State != api.GitDeployed
	untried := images != "" && images != f.last.NewImages
	beganAfterCall := f.last.Asked >= f.asked
	rolledBack := strings.Join(f.rolledBack, "; ")
	switch {
	case !failed && images == "", failed && beganAfterCall:
		return nil, rolledBack
	case len(f.changed) > 0:
		return nil, fmt.Sprintf("the commit is not deployed again, because that would undo the changes to %s: "+
			"push a new commit, or repeat the --git command", strings.Join(f.changed, ", "))
	case untried:
		return &repeat{newImages: images}, ""
	case failed && rolledBack != "":
		return nil, rolledBack
	case beganAfterCall:
		return nil, "the deployment has not given the services their newest images " + images + ": see \"shoal stack status\""
	case f.last.Retries >= maxRetries:
		return nil, "webhooks do not try this commit again: push a new commit or image, or repeat the --git command"
	}
	return &repeat{retries: f.last.Retries + 1, newImages: images}, ""
}

// recheck asks the registries for new images, and decides whether to deploy the stack's last commit again.
func (f *follower) recheck(ctx context.Context, g *api.GitStack, asked uint64) (again *repeat, problem string) {
	facts := recheckFacts{last: g.Last, asked: asked}
	unknown := f.findNewImages(ctx, g, &facts)
	facts.changed = changedByUsers(f.Control.View(), g)
	again, problem = planRecheck(facts)
	if again != nil {
		again.retriesImages = len(facts.rolledBack) == 0
	}
	// A deployment that began after the call has asked the registries itself.
	if again == nil && g.Last.Asked < asked {
		problem = cmp.Or(problem, unknown)
	}
	return again, strings.ToValidUTF8(problem[:min(len(problem), maxProblem)], "")
}

// changedByUsers returns the services that have changed since the last deployment ended, or that a user has rolled back
// while it ran. This differs from drift after a failed commit: a rollback to the last good commit is no drift.
func changedByUsers(v *store.View, g *api.GitStack) []string {
	names := releaseapi.Drift(v, g.Stack, g.Last.Release, g.Last.EndedAt)
	for s, id := range rollbacksByUsers(v, g.Stack) {
		if !slices.Contains(strings.Split(g.Last.Rollbacks, ","), id) {
			names = append(names, s.Spec.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// rollbacksByUsers returns the ID of the last rollout for each service of a stack that a user has last rolled back.
func rollbacksByUsers(v *store.View, stack string) map[*api.Service]string {
	ids := map[*api.Service]string{}
	for s := range v.Services.By(store.ByStack, stack) {
		r := s.Rollout()
		isRequested := r.Reason.Code == api.ReasonRollbackCompleted || r.Reason.Code == api.ReasonRollbackRequested
		if isRequested && !strings.HasSuffix(r.Release, api.RevertSuffix) {
			ids[s] = r.ID
		}
	}
	return ids
}

// findNewImages adds the stack's new images to the facts. It returns the first reason why an image could not be checked.
func (f *follower) findNewImages(ctx context.Context, g *api.GitStack, facts *recheckFacts) (unknown string) {
	by, err := f.Control.For(g.Requester)
	if err != nil {
		return err.Error()
	}
	ctx, cancel := context.WithTimeout(ctx, imagesTimeout)
	defer cancel()
	registries := serviceapi.NewRefresher(by, f.Registries())
	registries.Retry = true
	var withRange []*api.Service
	for s := range by.Visible().Services.By(store.ByStack, g.Stack) {
		if serviceapi.Refreshable(by.View(), s) != nil {
			continue
		}
		if _, err := api.ParseVersionRange(s.Spec.Labels[api.FollowLabel]); err == nil {
			withRange = append(withRange, s)
			continue
		}
		if !resolvesTag(g, s) {
			continue
		}
		image, rolledBack, err := registries.Newest(ctx, s)
		// An image without a digest was in no registry when it was deployed, and may exist only on the nodes.
		hasDigest := strings.Contains(s.Spec.TaskTemplate.ContainerSpec.Image, "@")
		switch {
		case err != nil && hasDigest:
			unknown = cmp.Or(unknown, fmt.Sprintf("service %s: %v", s.Spec.Name, err))
		case rolledBack:
			facts.rolledBack = append(facts.rolledBack, fmt.Sprintf("service %s: image %s was rolled back, so it is not tried again: "+
				"push a new image", s.Spec.Name, image))
		case image != "":
			facts.newImages = append(facts.newImages, image)
		}
	}
	// A commit's deployment never changes the tag, so the newest version in a range is set as by an automatic image update.
	if _, err := registries.Refresh(ctx, "webhook", withRange, nil); err != nil {
		unknown = cmp.Or(unknown, err.Error())
	}
	slices.Sort(facts.rolledBack)
	slices.Sort(facts.newImages)
	facts.newImages = slices.Compact(facts.newImages)
	return unknown
}

// resolvesTag reports whether deploying the commit again would give a service the newest image of its tag.
func resolvesTag(g *api.GitStack, s *api.Service) bool {
	inFile := s.Spec.Labels[api.StackImageLabel]
	return cmp.Or(g.ResolveImage, "always") == "always" && inFile != "" && !strings.Contains(inFile, "@")
}
