package serviceapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/policy/admission"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	defaultFollowEvery = 5 * time.Minute
	// followTick is how often the services with automatic image updates are scanned for those that are due
	// for a check.
	followTick = 5 * time.Second
	// registryTimeout is the total timeout for the registry requests for one service.
	registryTimeout = 30 * time.Second
	// After a registry responds with 429, it is not queried for as long as it asks, within these limits.
	leastBusy, mostBusy = 15 * time.Minute, 24 * time.Hour
	// maxSkipped is how many rolled-back images a service remembers. Only the latest maxTried versions are
	// tried, so none of those is ever forgotten.
	maxSkipped, maxTried = 20, 3
)

// Registries queries image registries for new images. An error that has a RetryAfter method means that the
// registry is rate-limiting requests.
type Registries interface {
	// Current returns the digest that an image's tag currently points to.
	Current(ctx context.Context, image string, logins []string) (digest string, err error)
	Tags(ctx context.Context, repository string, logins []string) ([]string, error)
}

// validateFollow rejects labels for automatic image updates that could never cause an update.
func validateFollow(s *swarm.ServiceSpec) error {
	rule, c := s.Labels[api.FollowLabel], s.TaskTemplate.ContainerSpec
	if every, has := s.Labels[api.FollowEveryLabel]; has && rule == "" {
		return control.Invalid("label %s=%s has no effect without %s", api.FollowEveryLabel, every, api.FollowLabel)
	}
	if rule == "" || c == nil {
		return nil
	}
	image, _ := specs.CutRebuilt(c.Image)
	_, tag := api.SplitImage(image)
	versions, err := api.ParseVersionRange(rule)
	switch t, isVersion := api.ParseVersionTag(tag); {
	case api.IsBuilt(image):
		return control.Invalid("label %s=%s: automatic image updates need a registry, but this image is built on a node", api.FollowLabel, rule)
	case tag == "":
		return control.Invalid("label %s=%s: image %s has no tag to check for updates", api.FollowLabel, rule, image)
	case err != nil: // The rule is "digest". validateSettings rejects all other values that are not a version range.
	case !isVersion:
		return control.Invalid("label %s=%s: tag %s is not a version such as 1.4.2 or v1.4-alpine: "+
			"start with a version tag, or track the digest of this tag with %[1]s=digest", api.FollowLabel, rule, tag)
	case !versions.Has(t):
		return control.Invalid("label %s=%s: tag %s is not in this version range: change the tag or the range", api.FollowLabel, rule, tag)
	}
	return nil
}

// FollowImages performs automatic image updates for services whose registry has a newer image. It runs while
// this manager is the leader.
func FollowImages(ctx context.Context, c *control.Control, from Registries) error {
	followers := map[string]*follower{} // one follower per registry, so that an unresponsive registry does not delay the others
	var looking reconcile.Workers[string]
	defer looking.Wait()
	for range poll.Every(ctx, followTick) {
		byHost := map[string][]*api.Service{}
		for s := range c.View().Services.All() {
			if s.Spec.Labels[api.FollowLabel] != "" {
				host := api.ImageHost(s.Spec.TaskTemplate.ContainerSpec.Image)
				byHost[host] = append(byHost[host], s)
			}
		}
		for host, services := range byHost {
			f := cmp.Or(followers[host], &follower{c: c, from: from})
			followers[host] = f
			looking.Start(ctx, host, func(ctx context.Context) { f.round(ctx, services) })
		}
	}
	return nil
}

// follower checks one registry for new images.
type follower struct {
	c    *control.Control
	from Registries

	notBefore time.Time
	// answers caches the registry's responses by query, so that services with the same image, credentials and
	// restrictions share them.
	answers map[string]*registryAnswer
	// looked records, for each service ID, when the service was last checked and with which image and rule.
	looked map[string]look
}

type registryAnswer struct {
	at     time.Time
	values []string
	err    error
}

type look struct {
	at   time.Time
	what string
}

func (f *follower) round(ctx context.Context, services []*api.Service) {
	looked := make(map[string]look, len(services))
	for _, s := range services {
		every, err := parse.Duration(s.Spec.Labels[api.FollowEveryLabel])
		if err != nil {
			every = defaultFollowEvery
		}
		last, what := f.looked[s.ID], s.Spec.Labels[api.FollowLabel]+" "+s.Spec.TaskTemplate.ContainerSpec.Image
		looked[s.ID] = last
		if last.what == what && time.Since(last.at) < every || time.Now().Before(f.notBefore) || !mayFollow(f.c.View(), s) {
			continue
		}
		if isBeingDeployed(f.c.View(), s) {
			continue
		}
		// Do not use a cached response from before a user's deployment, because it could undo that deployment.
		fresh := time.Now().Add(-every + followTick)
		if last.what != what && s.UpdatedAt.After(fresh) {
			fresh = s.UpdatedAt
		}
		err = f.follow(ctx, s, fresh)
		if !errors.Is(err, control.ErrOutOfSequence) && ctx.Err() == nil {
			looked[s.ID] = look{time.Now(), what}
			f.note(ctx, s, err)
		}
	}
	f.looked = looked
	for question, a := range f.answers {
		if time.Since(a.at) > mostBusy {
			delete(f.answers, question)
		}
	}
}

// mayFollow reports whether a service may be updated automatically now: no update is in progress, and it has
// no canary. A paused update by a user also blocks it, because that spec is broken and another update would
// roll it out further.
func mayFollow(v *store.View, s *api.Service) bool {
	if _, hasCanary := v.Services.One(store.ByCanary, s.Spec.Name); hasCanary || s.Spec.Labels[api.CanaryOfLabel] != "" || s.Settings().Stopped {
		return false
	}
	switch r := s.Rollout(); {
	case r.InProgress(), r.Is(api.RolloutRollback, api.RolloutPaused):
		return false
	case r.Paused():
		if s.Previous == nil {
			return s.Hold != nil // The pre-deploy command for the service's first tasks has failed.
		}
		return onlyImageDiffers(*s.Previous, &s.Spec)
	}
	return true
}

// isBeingDeployed reports whether a deployment of the service's stack is in progress. An automatic update would overtake
// the deployment's migrations, and the deployment would then apply a plan that is outdated.
func isBeingDeployed(v *store.View, s *api.Service) bool {
	return deployments.InProgress(v, s.Spec.Labels[api.StackLabel]) != nil
}

func onlyImageDiffers(was swarm.ServiceSpec, is *swarm.ServiceSpec) bool {
	was = specs.Copy(was)
	was.TaskTemplate.ContainerSpec.Image = is.TaskTemplate.ContainerSpec.Image
	return specs.Same(&was, is)
}

// givenUp reports whether a service has been moved away from the image that it was last updated to
// automatically. Deploying the same tag without a digest does not count.
func givenUp(s *api.Service) bool {
	image, last := s.Spec.TaskTemplate.ContainerSpec.Image, cmp.Or(s.Followed, &api.Followed{}).Last
	name, _, _ := strings.Cut(last, "@")
	rolledBack := s.Rollout().Kind == api.RolloutRollback
	return last != "" && !sameImage(last, image) && (rolledBack || !sameImage(name, image))
}

// skippedImages returns the images that a service was automatically updated to and then rolled back from.
func skippedImages(s *api.Service) []string {
	was := cmp.Or(s.Followed, &api.Followed{})
	if !givenUp(s) || slices.Contains(was.Skipped, was.Last) {
		return was.Skipped
	}
	return append(slices.Clone(was.Skipped[max(0, len(was.Skipped)+1-maxSkipped):]), was.Last)
}

// follow updates a service to the newest image that it has not been rolled back from. The update runs with
// the permissions of the user who enabled automatic updates.
func (f *follower) follow(ctx context.Context, s *api.Service, fresh time.Time) error {
	skipped := skippedImages(s)
	next, err := f.newest(ctx, s, avoidedImages(f.c.View(), s), fresh)
	if err != nil || next == "" {
		return err
	}
	if isBeingDeployed(f.c.View(), s) {
		return control.ErrOutOfSequence // The deployment began while the registry was being asked.
	}
	by, err := f.c.AsRequester(s)
	switch {
	case err != nil:
	case s.Requester != nil && needsDeployment(f.c, s): // A deployment needs a submitter whose rights can be looked up.
		err = submitImages(ctx, by, s.Spec.Labels[api.StackLabel], "automatic image update", fellowFollowers(f.c.View(), s, next))
	default:
		err = changeService(ctx, by, imageChange(s, next, skipped))
	}
	if errors.Is(err, deployments.ErrBusy) {
		return control.ErrOutOfSequence
	}
	if err != nil {
		return fmt.Errorf("update to %s: %w", next, err)
	}
	f.c.Log.Info("updating a service to a newer image", zap.String("service", s.Spec.Name), zap.String("image", next))
	return nil
}

// imageChange returns the change with which an automatic update gives a service an image.
func imageChange(s *api.Service, image string, skipped []string) *change {
	spec := specs.Copy(s.Spec)
	spec.TaskTemplate.ContainerSpec.Image = image
	return &change{ref: s.ID, UpdateRequest: UpdateRequest{Version: s.Version, Spec: spec}, followed: &api.Followed{Last: image, Skipped: skipped}}
}

// newest returns the image that a service should have, with its digest. It returns "" if the service already
// has that image.
func (f *follower) newest(ctx context.Context, s *api.Service, skipped []string, fresh time.Time) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	guarded := s.Requester.HasGuardedImages()
	ctx = f.c.LimitImages(ctx, &s.Spec, guarded)
	image := s.Spec.TaskTemplate.ContainerSpec.Image
	repository, tag := api.SplitImage(image)
	logins, tags := admission.LoginsFor(f.c.View(), s, &s.Spec, "")(image), []string{tag}
	if versions, err := api.ParseVersionRange(s.Spec.Labels[api.FollowLabel]); err == nil {
		all, err := f.ask(repository, logins, guarded, fresh, func() ([]string, error) { return f.from.Tags(ctx, repository, logins) })
		if err != nil {
			return "", err
		}
		tags = versions.Newer(tag, all)
		tags = tags[:min(len(tags), maxTried)]
	}
	for _, tag := range tags {
		name := repository + ":" + tag
		digest, err := f.ask(name, logins, guarded, fresh, func() ([]string, error) {
			digest, err := f.from.Current(ctx, name, logins)
			return []string{digest}, err
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		next := name + "@" + digest[0]
		if !sameImage(next, image) && !slices.Contains(skipped, next) && !f.isOnlyNewIndex(ctx, image, next, logins, guarded) {
			return next, nil
		}
	}
	return "", nil
}

// isOnlyNewIndex reports whether a tag has a new digest with the same images for all nodes. Registries count the requests
// as pulls, so the answer is used for as long as it is cached.
func (f *follower) isOnlyNewIndex(ctx context.Context, current, next string, logins []string, guarded bool) bool {
	name, _, isPinned := strings.Cut(current, "@")
	if nextName, _, _ := strings.Cut(next, "@"); !isPinned || !sameImage(name, nextName) {
		return false
	}
	same, err := f.ask(current+" "+next, logins, guarded, time.Time{}, func() ([]string, error) {
		if admission.SameOnAllNodes(ctx, f.c, current, next, logins) {
			return []string{next}, nil
		}
		return nil, nil
	})
	return err == nil && len(same) > 0
}

// sameImage reports whether two references have the same name and digest, however they are written.
func sameImage(a, b string) bool { return specs.ImageName(a) == specs.ImageName(b) }

// ask queries the image registry, unless there is a cached response to the same query that is not older than
// the time in the "fresh" parameter.
func (f *follower) ask(about string, logins []string, guarded bool, fresh time.Time, request func() ([]string, error)) ([]string, error) {
	question := fmt.Sprintf("%s %q %t", about, logins, guarded)
	if a := f.answers[question]; a != nil && !a.at.Before(fresh) {
		return a.values, a.err
	}
	a := &registryAnswer{at: time.Now()}
	a.values, a.err = request()
	if busy := interface{ RetryAfter() time.Duration }(nil); errors.As(a.err, &busy) {
		f.notBefore = time.Now().Add(min(max(busy.RetryAfter(), leastBusy), mostBusy))
		a.err = fmt.Errorf("%w; the next attempt is at %s", a.err, f.notBefore.UTC().Format("15:04 MST"))
	}
	if f.answers == nil {
		f.answers = map[string]*registryAnswer{}
	}
	f.answers[question] = a
	return a.values, a.err
}

// note stores the reason why a service's automatic image update failed, or clears the reason after a success.
func (f *follower) note(ctx context.Context, s *api.Service, failure error) {
	problem := ""
	if failure != nil {
		problem = failure.Error()
	}
	err := f.c.Store.Update(ctx, func(tx *store.Tx) error {
		now, ok := tx.Services.Get(s.ID)
		if !ok || cmp.Or(now.Followed, &api.Followed{}).Problem == problem {
			return nil
		}
		now = api.Clone(now)
		now.Followed = api.Clone(cmp.Or(now.Followed, &api.Followed{}))
		now.Followed.Problem = problem
		return tx.Put(now)
	})
	if err := errors.Join(failure, err); err != nil {
		f.c.Log.Warn("cannot update a service's image automatically", zap.String("service", s.Spec.Name), zap.Error(err))
	}
}

// followNotes returns notes that explain why a service is not automatically updated to the newest image.
func followNotes(s *api.Service) (notes []string) {
	f := s.Followed
	if f == nil {
		return nil
	}
	if f.Problem != "" {
		notes = append(notes, "automatic image updates fail: "+f.Problem)
	}
	if givenUp(s) {
		notes = append(notes, fmt.Sprintf("the service is not updated to %s again automatically, because that image was rolled "+
			"back or replaced", f.Last))
	}
	return notes
}
