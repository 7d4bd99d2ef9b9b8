package admission

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

const (
	// buildQueryRetries is how often the nodes are asked again for a built image. Each query waits about two seconds.
	buildQueryRetries = 6
	// buildQueryPause is longer than the time for which the nodes' answers are cached.
	buildQueryPause = 150 * time.Millisecond
)

// NodeImages describes which builds of a requested service's image the nodes have locally.
type NodeImages struct {
	Found   []api.NodeImage // nil if the nodes were not queried
	Rebuilt bool            // the client wants the image that the name currently refers to
}

// FindImages queries the nodes for their local copies of a spec's image, if the service will get new tasks. r
// is the service's current revision, or nil for a new service.
func FindImages(ctx context.Context, c *control.Control, r *api.Revision, image string, spec *swarm.ServiceSpec) NodeImages {
	_, rebuilt := specs.CutRebuilt(image)
	out := NodeImages{Rebuilt: rebuilt}
	name, ids := imageQuery(c, r, rebuilt, spec)
	if name == "" {
		return out
	}
	out.Found = c.Images.NodeImages(ctx, name, ids)
	for range buildQueryRetries {
		if !buildMayBeOnSilentNode(c, name, out.Found) || !notify.Sleep(ctx, buildQueryPause) {
			break
		}
		out.Found = c.Images.NodeImages(ctx, name, ids)
	}
	return out
}

// FirstImages returns the images for a name that a service has not had before. After a prune, no engine may know the name of
// a built image, although content stores have the image. Such a name never moves, so any revision with it has its IDs.
func FirstImages(v *store.View, name string, found []api.NodeImage) api.ImageSet {
	images := api.FirstImages(found)
	if len(images.IDs) > 0 || !api.IsBuilt(name) {
		return images
	}
	for r := range v.Revisions.All() {
		if specs.ImageOf(&r.Spec) == name && len(r.Images.IDs) > 0 {
			return r.Images
		}
	}
	for _, stack := range releases.Stacks(v) {
		for _, s := range releases.DownServices(v, stack) {
			if specs.ImageOf(&s.Spec) == name {
				return s.Images
			}
		}
	}
	return images
}

// buildMayBeOnSilentNode reports whether no node has reported an image that shoal has built, and a ready node has not
// answered. A new build is on only one node. A revision without the image's ID could never run on the other nodes.
func buildMayBeOnSilentNode(c *control.Control, name string, found []api.NodeImage) bool {
	if !api.IsBuilt(name) {
		return false
	}
	answered := map[string]bool{}
	for _, image := range found {
		if image.ID != "" {
			return false
		}
		answered[image.NodeID] = true
	}
	for n := range c.View().Nodes.All() {
		if n.Status.State == swarm.NodeStateReady && !n.NoEngine && !answered[n.ID] {
			return true
		}
	}
	return false
}

// KnownImages returns which builds of a service's image the nodes have, as FindImages does, but only if that
// can be determined without querying any node. The result "known" is false if nodes would have to be queried.
func KnownImages(c *control.Control, r *api.Revision, image string, spec *swarm.ServiceSpec) (out NodeImages, known bool) {
	_, rebuilt := specs.CutRebuilt(image)
	out.Rebuilt, known = rebuilt, true
	if name, ids := imageQuery(c, r, rebuilt, spec); name != "" {
		out.Found, known = c.Images.KnownImages(name, ids)
		known = known && !buildMayBeOnSilentNode(c, name, out.Found)
	}
	return out, known
}

// imageQuery returns the image name that the nodes must be queried for, and the image IDs that the name had in
// the current revision. name is "" if the nodes do not need to be queried.
func imageQuery(c *control.Control, r *api.Revision, rebuilt bool, spec *swarm.ServiceSpec) (name string, ids []string) {
	if r != nil {
		if !rebuilt && specs.SameButPlacement(&r.Spec, spec) {
			return "", nil
		}
		ids = r.Images.IDs
	}
	return askable(c, specs.ImageOf(spec)), ids
}

// askable returns the image name if the nodes can be queried for it, and "" otherwise, for example if it is
// pinned to a digest.
func askable(c *control.Control, name string) string {
	if c.Images == nil || strings.Contains(name, "@") {
		return ""
	}
	return name
}

func nodeImages(ctx context.Context, c *control.Control, name string, ids []string) []api.NodeImage {
	if askable(c, name) == "" {
		return nil
	}
	return c.Images.NodeImages(ctx, name, ids)
}

// ImageNodes returns the sorted hostnames of the nodes that have an image. known is false if no node responded.
func ImageNodes(ctx context.Context, c *control.Control, image string) (names []string, known bool) {
	found, v := nodeImages(ctx, c, specs.ImageName(image), nil), c.View()
	for _, n := range found {
		if node, ok := v.Nodes.Get(n.NodeID); ok && n.ID != "" {
			names = append(names, node.Description.Hostname)
		}
	}
	slices.Sort(names)
	return names, len(found) > 0
}

// RebuiltImage returns a placeholder digest for an image that has no registry digest. It does so if the nodes
// have a newer build of the image than a service that uses it, or if no service uses the image yet. Otherwise
// it returns "". Without a digest, clients warn that nodes may run different images.
func RebuiltImage(ctx context.Context, c *control.Control, image string) string {
	name, v := specs.ImageName(image), c.View()
	var users []*api.Revision
	var ids []string
	for s := range v.Services.All() {
		if !usesImage(&s.Spec, name) {
			continue
		}
		if r, ok := v.Revisions.Get(s.Revision); ok {
			users, ids = append(users, r), append(ids, r.Images.IDs...)
		}
	}
	slices.Sort(ids)
	found := nodeImages(ctx, c, name, slices.Compact(ids)) // A node inspects each ID that it is asked about.
	if len(users) == 0 {
		local := slices.DeleteFunc(found, func(n api.NodeImage) bool { return n.Registry })
		if first := api.FirstImages(local); len(first.IDs) > 0 {
			return specs.RebuiltPrefix + first.IDs[0]
		}
		return ""
	}
	for _, r := range users {
		if next, rebuilt := r.NextImages(found); rebuilt {
			return specs.RebuiltPrefix + next.IDs[0]
		}
	}
	return ""
}

// usesImage reports whether a spec has the image with the given short name.
func usesImage(spec *swarm.ServiceSpec, name string) bool {
	container := spec.TaskTemplate.ContainerSpec
	if container == nil || name == "" {
		return false
	}
	// Parsing a reference is slow, so compare the text first. The short name only drops a prefix and adds the default tag.
	return strings.Contains(container.Image, strings.TrimSuffix(name, ":latest")) && specs.ImageOf(spec) == name
}
