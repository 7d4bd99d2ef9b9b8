package imagecopies

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// goodReleases is the number of a stack's successful releases whose images are kept replicated: the running
// release, and the release that "stack rollback" returns to.
const goodReleases = 2

// need is an image that is in no registry and that a service needs, either now or for a rollback.
type need struct {
	service string // the service name
	name    string
	ids     []string // the image IDs, one for each platform
	key     string   // identifies the set of image IDs; equal for all needs with the same IDs
	// current is the service's current revision if that revision uses the image. It is nil if the image is
	// needed only for a rollback.
	current     *api.Revision
	constraints []scheduler.Constraint
	platforms   []swarm.Platform
}

func newNeed(service string, spec *swarm.ServiceSpec, images api.ImageSet) (need, bool) {
	if !images.HasNoRegistry(spec) {
		return need{}, false
	}
	n := need{service: service, name: spec.TaskTemplate.ContainerSpec.Image, ids: images.IDs, key: strings.Join(images.IDs, " ")}
	p := spec.TaskTemplate.Placement
	if p == nil {
		return n, true
	}
	constraints, err := scheduler.ParseConstraints(p.Constraints)
	n.constraints, n.platforms = constraints, p.Platforms
	return n, err == nil // With invalid constraints, no node could run the service, so the image is not needed.
}

// allows reports whether the service's tasks may run on a node. A paused node is allowed, because pausing is
// temporary.
func (n need) allows(node *api.Node) bool {
	if !scheduler.Eligible(node, &scheduler.Request{Constraints: n.constraints}) {
		return false
	}
	return len(n.platforms) == 0 || slices.ContainsFunc(n.platforms, func(p swarm.Platform) bool {
		return p.OS == "" || p.Architecture == "" || platformName(p) == platformName(node.Description.Platform)
	})
}

// platformName returns a platform in the os/architecture form that images use.
func platformName(p swarm.Platform) string {
	system, arch := api.SplitPlatform(p.OS + "/" + p.Architecture)
	if strings.HasPrefix(arch, "armv") {
		arch = "arm"
	}
	return system + "/" + arch
}

// needList holds the images that the cluster's services need, and is kept up to date from changes in the store.
type needList struct {
	all      []need            // the needs of current revisions come first
	released map[string][]need // the needs of stack releases, cached by stack because decoding a release is expensive
}

// update applies changes from the store, and reports whether any of them affects an image that is in no registry.
func (l *needList) update(v *store.View, dirty []store.Dirty, all bool) bool {
	changed := all
	stacks := map[string]bool{}
	if all {
		l.released = map[string][]need{}
		for _, stack := range releases.Stacks(v) {
			stacks[stack] = true
		}
	}
	for _, d := range dirty {
		now, _ := v.Get(d.Kind, d.ID)
		if r, isRelease := cmp.Or(d.Old, now).(*api.StoredRelease); isRelease {
			stacks[r.Stack] = true
		}
		if d.Kind == api.KindService {
			s, exists := v.Services.Get(d.ID)
			changed = changed || len(l.all) > 0 || exists && len(needsOfService(v, s)) > 0
		}
	}
	for stack := range stacks {
		found := needsOfReleases(v, stack)
		changed = changed || len(found) > 0 || len(l.released[stack]) > 0
		delete(l.released, stack)
		if len(found) > 0 {
			l.released[stack] = found
		}
	}
	if changed {
		l.collect(v)
	}
	return changed
}

// collect rebuilds the list of needs, with each image listed once per service. If several specs of a service
// use the same image, the placement of the newest spec applies, because the user may have moved the service
// off a node on purpose.
func (l *needList) collect(v *store.View) {
	var current, earlier []need
	for s := range v.Services.All() {
		for _, n := range needsOfService(v, s) {
			if n.current != nil {
				current = append(current, n)
			} else {
				earlier = append(earlier, n)
			}
		}
	}
	for _, needs := range l.released {
		earlier = append(earlier, needs...)
	}
	slices.SortStableFunc(earlier, func(a, b need) int { return strings.Compare(a.service, b.service) })
	seen := map[[2]string]bool{}
	l.all = slices.DeleteFunc(append(current, earlier...), func(n need) bool {
		repeated := seen[[2]string{n.service, n.key}]
		seen[[2]string{n.service, n.key}] = true
		return repeated
	})
}

// needsOfService returns the images that a service needs: those of its current and previous revision, and
// those that its tasks still run after a failed update.
func needsOfService(v *store.View, s *api.Service) (out []need) {
	revisions := []string{s.Revision, s.PreviousRevision}
	if s.Rollout().Paused() {
		for t := range v.Tasks.By(store.ByService, s.ID) {
			if scheduler.Wanted(t) && t.OneOff == nil && !slices.Contains(revisions, t.Revision) {
				revisions = append(revisions, t.Revision)
			}
		}
	}
	for i, id := range revisions {
		r, ok := v.Revisions.Get(id)
		if !ok {
			continue
		}
		n, ok := newNeed(s.Spec.Name, &r.Spec, r.Images)
		if !ok {
			continue
		}
		if i == 0 {
			n.current = r
		}
		out = append(out, n)
	}
	return out
}

// needsOfReleases returns the images of a stack's most recent successful releases, newest first.
func needsOfReleases(v *store.View, stack string) (out []need) {
	left := goodReleases
	for _, r := range slices.Backward(releases.Of(v, stack)) {
		if left == 0 {
			break
		}
		if !r.Worked() {
			continue
		}
		left--
		state, err := releases.StateOf(v, r)
		if err != nil {
			continue // A rollback could not use an unreadable release either.
		}
		for _, s := range state.Services {
			if n, ok := newNeed(s.Name, &s.Spec, s.Images); ok {
				out = append(out, n)
			}
		}
	}
	return out
}

// Built is an image that no registry has, and that a service needs.
type Built struct {
	Service, Name string
	// IDs has one image for each platform.
	IDs []string
	// IsCurrent is false if the service needs the image only for a rollback.
	IsCurrent bool
}

// Needed returns the images that the cluster keeps copies of, those of current revisions first.
func Needed(v *store.View) (all []Built) {
	var l needList
	l.update(v, nil, true)
	for _, n := range l.all {
		all = append(all, Built{Service: n.service, Name: n.name, IDs: n.ids, IsCurrent: n.current != nil})
	}
	return all
}
