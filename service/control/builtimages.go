package control

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// This file prevents callers from using images that were built for other stacks, because those images contain
// the stacks' source code.

// foreignImages returns the privileges that a service in a stack needs for the images that the service runs
// or mounts.
func (c *Control) foreignImages(v *store.View, stack string, spec *swarm.ServiceSpec) (out []api.Privilege) {
	for _, image := range api.ImagesOf(spec) {
		out = append(out, c.imagePrivileges(v, stack, image)...)
	}
	return out
}

// MayDebugWith returns an error if the caller may not use an image for a debug container in a stack.
func (c *Control) MayDebugWith(v *store.View, stack, image string) error {
	for _, p := range c.imagePrivileges(v, stack, image) {
		if !c.rights.MayWith(access.Exec, access.Services, stack, p) {
			return c.MayNot("debug with %s: an administrator can allow it with --allow %s", p.Field, p)
		}
	}
	return nil
}

// imagePrivileges returns the privileges that the caller needs to use an image in a stack. No privilege is
// needed for the stack's own images, for the images of a preview environment's parent stack, or for the
// images of any stack whose services the caller may update. Images that the cluster did not build need no
// privilege either. image is an image ID, or a name in any equivalent form.
func (c *Control) imagePrivileges(v *store.View, stack, image string) []api.Privilege {
	if c.rights.Everywhere(access.Update, access.Services) {
		return nil
	}
	if strings.Contains(image, "{{") { // only the source of an image mount can have template placeholders
		p := access.UseImage("")
		p.Field = "image " + image + ", whose placeholders could name an image of another stack"
		return []api.Privilege{p}
	}
	own := func(repository string) bool { return c.ownsRepository(v, stack, repository) }
	if repository := builtRepository(image); repository != "" && !own(repository) {
		return []api.Privilege{access.UseImage(repository)}
	}
	for _, repositories := range builtWithID(v, image) {
		if !slices.ContainsFunc(repositories, own) { // two stacks may have built an image with the same ID
			p := access.UseImage(image) // naming the repository would reveal a stack that the caller may not see
			p.Field = "image " + image + ", which matches the ID of another stack's image"
			return []api.Privilege{p}
		}
	}
	return nil
}

// ownsRepository reports whether the caller may use the images of an image repository in a stack without a
// special privilege.
func (c *Control) ownsRepository(v *store.View, stack, repository string) bool {
	if slices.ContainsFunc(v.Stack(stack).Names(), func(name string) bool { return api.BuiltFor(repository, name) }) {
		return true
	}
	mayUpdate := func(owner string) bool {
		return api.BuiltFor(repository, owner) && c.rights.May(access.Update, access.Services, owner)
	}
	if mayUpdate(path.Base(path.Dir(repository))) {
		return true
	}
	// If a stack's name is not valid in an image name, the repository contains only a hash of it. Compare the
	// repository with every existing stack.
	for owner := range v.Services.Keys(store.ByStack) {
		if mayUpdate(owner) {
			return true
		}
	}
	return false
}

// builtRepository returns the repository of an image name if the cluster built the image, and "" otherwise.
// Docker engines look up names in their short form, so docker.io/shoal.internal/shop/web also counts as a
// built image.
func builtRepository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	repository, _ := api.SplitImage(image)
	if repository = strings.ToLower(repository); api.IsBuilt(repository) {
		return repository
	}
	return ""
}

// builtWithID treats an image reference as an image ID, and returns the repositories of the matching built
// images, keyed by ID. A prefix of an ID also matches, as it does in Docker. Only built images that are
// recorded in a service revision are found.
func builtWithID(v *store.View, image string) map[string][]string {
	digits := strings.TrimPrefix(image, "sha256:")
	if digits == "" || strings.Trim(digits, "0123456789abcdef") != "" {
		return nil
	}
	found := map[string][]string{}
	for r := range v.Revisions.All() {
		for _, id := range r.Images.IDs {
			if !strings.HasPrefix(id, "sha256:"+digits) {
				continue
			}
			if repository := builtRepository(specs.ImageOf(&r.Spec)); repository != "" {
				found[id] = append(found[id], repository)
			}
		}
	}
	return found
}
