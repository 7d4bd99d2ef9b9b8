package control

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/service/specs"
)

// This file keeps the images that nodes build for a stack, which have its source code, from callers of other stacks.

// foreignImages returns the privileges that a service of a stack needs for the images that it runs or mounts.
func (c *Control) foreignImages(v *store.View, stack string, spec *swarm.ServiceSpec) (out []api.Privilege) {
	for _, image := range api.ImagesOf(spec) {
		out = append(out, c.imagePrivileges(v, stack, image)...)
	}
	return out
}

// imagePrivileges returns the privileges that the caller needs to use an image in a stack. A stack may use its own
// images, a preview those of its real stack, and a caller those of every stack whose services they may update. image is
// a name in any spelling, or an ID. Images that the cluster did not build are for everybody.
func (c *Control) imagePrivileges(v *store.View, stack, image string) []api.Privilege {
	if c.rights.Everywhere(access.Update, access.Services) {
		return nil
	}
	if strings.Contains(image, "{{") { // only the source of a mount can have placeholders
		p := access.UseImage("")
		p.Field = "image " + image + ", whose placeholders could name an image of another stack"
		return []api.Privilege{p}
	}
	own := func(repository string) bool { return c.ownsRepository(v, stack, repository) }
	if repository := builtRepository(image); repository != "" && !own(repository) {
		return []api.Privilege{access.UseImage(repository)}
	}
	for _, repositories := range builtWithID(v, image) {
		if !slices.ContainsFunc(repositories, own) { // two stacks may have built the same image
			p := access.UseImage(image) // the repository would tell the caller of a stack that they cannot see
			p.Field = "image " + image + ", which matches the ID of another stack's image"
			return []api.Privilege{p}
		}
	}
	return nil
}

// ownsRepository reports whether the caller needs no privilege to use the images of a repository in a stack.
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
	// A repository has only a hash of a stack name that images cannot have.
	for owner := range v.Services.Keys(store.ByStack) {
		if mayUpdate(owner) {
			return true
		}
	}
	return false
}

// builtRepository returns the repository of an image name if it is that of a build; otherwise "". Engines look names up
// in their short form, so docker.io/shoal.internal/shop/web is such a name, too.
func builtRepository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	repository, _ := api.SplitImage(image)
	if repository = strings.ToLower(repository); api.IsBuilt(repository) {
		return repository
	}
	return ""
}

// builtWithID returns the repositories of the builds that a reference matches as an ID, by ID. Engines accept the first
// digits of an ID, too. Only builds that a revision has are known.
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
