package buildapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// ReleasedBuilds returns the built images of a stack's newest release that has worked. It needs the same right as using
// these images in another stack.
func ReleasedBuilds(c *control.Control, stack string) (builds endpoint.StackBuilds, err error) {
	v := c.View()
	if err := c.May(access.Update, access.Services, "", stack); err != nil {
		return builds, err
	}
	// A rollback, a new variable or a manual change makes a release without a commit, so an earlier release may have to name it.
	for _, r := range slices.Backward(releases.Of(v, stack)) {
		if !r.Worked() {
			continue
		}
		images, err := buildsOf(v, r)
		if err != nil {
			return builds, err
		}
		if builds.Release == 0 {
			builds.Release, builds.Images = r.Number, images
		}
		isSame := maps.EqualFunc(images, builds.Images, func(a, b endpoint.ReleasedBuild) bool { return a.Image == b.Image })
		if checkout := lastCheckout(v, r); isSame && checkout.Commit != "" {
			builds.Checkout = checkout
			break
		}
	}
	if builds.Release == 0 {
		return builds, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(`stack %s does not exist, or has no successful release: see "shoal stack ls"`, stack))
	}
	return builds, nil
}

func buildsOf(v *store.View, r *api.StoredRelease) (map[string]endpoint.ReleasedBuild, error) {
	state, err := releases.StateOf(v, r)
	if err != nil {
		return nil, err
	}
	builds := map[string]endpoint.ReleasedBuild{}
	for _, s := range state.Services {
		image := specs.ImageOf(&s.Spec)
		if repository, _ := api.SplitImage(image); api.BuiltFor(repository, r.Stack) && len(s.Images.IDs) > 0 {
			builds[s.Name] = endpoint.ReleasedBuild{Image: image, IDs: s.Images.IDs, Record: api.BuildRecordOf(s.Spec.Labels)}
		}
	}
	return builds, nil
}

// lastCheckout returns the last commit whose deployment has left a stack at a release. A commit that changes no service makes
// no release of its own.
func lastCheckout(v *store.View, r *api.StoredRelease) api.Checkout {
	last := checkoutOf(r.Source, r.Checkout)
	for _, d := range deployments.Of(v, r.Stack) {
		if d.Status.Release > r.Number {
			break
		}
		isConfirmation := d.Status.Release == 0 && d.Status.Result == api.ReleaseSucceeded && d.Status.Time.After(r.Time)
		if checkout := checkoutOf(d.Status.Source, d.Status.Checkout); isConfirmation && checkout.Commit != "" {
			last = checkout
		}
	}
	return last
}

// checkoutOf returns the commit of a deployment from git, which api.GitSpec.Source has written, or else its local checkout.
func checkoutOf(source string, local api.Checkout) api.Checkout {
	if _, commit, ok := strings.CutLast(source, "#"); ok {
		return api.Checkout{Commit: commit, State: api.CheckoutClean}
	}
	return local
}
