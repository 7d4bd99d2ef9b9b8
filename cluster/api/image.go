package api

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// If an image has no registry digest, its name may refer to a different image on each Docker engine, and to a
// new image after each build. A service revision therefore records which image the name referred to when the
// revision was created, and the revision's tasks run that image. Nodes that do not have the image fetch it
// from nodes that do; see package task/images.

// ImageSet is the set of images that a revision's image name referred to: one image for each platform, plus
// the images that nodes pulled from a registry. It is empty if the spec has a digest, or if no node had the
// image.
type ImageSet struct {
	// IDs are the Docker image IDs. In old revisions, the list may contain all images that any
	// node had under the name.
	IDs []string `json:",omitempty"`
	// Since is the creation time of the last service revision before the image was rebuilt. A node's image is
	// outdated if the image is older than this time and its ID is not in the IDs field.
	Since time.Time `json:",omitzero"`
	// Built is true if no node got the images from a registry. In that case only these images may be used,
	// even if a registry has an image with the same name.
	Built bool `json:",omitempty"`
}

// NodeImage describes which image a node has under an image name.
type NodeImage struct {
	// NodeID is set by the leader that asked the node.
	NodeID string `json:",omitempty"`
	// ID is the image that the name refers to, or "" if the node has no image with that name.
	ID      string    `json:",omitempty"`
	Created time.Time `json:",omitzero"`
	// Tagged is when the image was last tagged with the name on this Docker engine, if the engine knows.
	// Created is not enough, because an image from the build cache may have been created long ago.
	Tagged   time.Time `json:",omitzero"`
	Platform string    `json:",omitempty"` // os/architecture/variant
	// Registry is set if the engine pulled the image from a registry or pushed it to
	// one.
	Registry bool `json:",omitempty"`
	// Unsure is true if the Docker engine does not report whether the image came from a registry, as is the
	// case with the containerd image store.
	Unsure bool `json:",omitempty"`
	// Ports are the TCP ports that the image exposes.
	Ports []uint16 `json:",omitempty"`
	// Volumes are the paths of the image's VOLUME instructions.
	Volumes []string `json:",omitempty"`
	// Held lists the image IDs, among those that the node was asked about, that the node has under any name.
	Held []string `json:",omitempty"`
	// Pulled lists the requested images that the node has (see Held) and that came from a registry or have an
	// unknown origin.
	Pulled []string `json:",omitempty"`
	// Kept is true if the node already had its own image (ID) under this name when it received one of the
	// requested images from another node. The node's own image is then not a newer build.
	Kept bool `json:",omitempty"`
}

// named returns when the name began to refer to the image, as far as that is known.
func (n NodeImage) named() time.Time {
	if n.Tagged.After(n.Created) {
		return n.Tagged
	}
	return n.Created
}

// maxImageIDs is the maximum number of image IDs that a revision records.
const maxImageIDs = 50

// Covers reports whether tasks that run an image from the set o may keep running when the set changes to s.
func (s ImageSet) Covers(o ImageSet) bool {
	return s.Since.Equal(o.Since) && !slices.ContainsFunc(o.IDs, func(id string) bool { return !slices.Contains(s.IDs, id) })
}

// AddsNothingTo reports whether every image that this image set allows for an image name was already allowed
// by the earlier set (the parameter "was"). If both sets come from a registry, their image IDs do not matter,
// because each task pulls the tag when it starts.
func (s ImageSet) AddsNothingTo(was ImageSet) bool {
	rebuilt := s.Since.After(was.Since)
	if !s.Built && !was.Built && !rebuilt {
		return true
	}
	if was.Built && !s.Built {
		return false
	}
	return !slices.ContainsFunc(s.IDs, func(id string) bool { return !slices.Contains(was.IDs, id) })
}

// FirstImages returns the image set for a revision with a new image name. If nodes have different images for
// one platform, the most recently tagged image is used.
func FirstImages(found []NodeImage) ImageSet {
	return imageSet(latest(found), time.Time{}).builtOr(found)
}

// latest returns the ID of the most recently tagged image for each platform. If that image came from a
// registry, other images from a registry are included as well, because nodes pull a tag at different times.
func latest(found []NodeImage) (ids []string) {
	last, pulled := map[string]NodeImage{}, map[string]bool{} // last is keyed by platform, and pulled is keyed by image ID.
	for _, n := range found {
		pulled[n.ID] = pulled[n.ID] || n.Registry
		if o, ok := last[n.Platform]; n.ID != "" && (!ok || n.named().After(o.named()) || n.named().Equal(o.named()) && n.ID < o.ID) {
			last[n.Platform] = n
		}
	}
	for _, n := range found {
		if l := last[n.Platform]; n.ID != "" && (n.ID == l.ID || pulled[n.ID] && pulled[l.ID]) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// NextImages returns the image set for the next revision after r with the same image name, based on the
// images that the nodes have. rebuilt reports whether the name now refers to a newly built image that is
// neither in r nor in a registry. A new image from a registry is no reason to replace tasks, because tasks
// pull it themselves.
func (r *Revision) NextImages(found []NodeImage) (next ImageSet, rebuilt bool) {
	known := r.Images.IDs
	if c := r.Spec.TaskTemplate.ContainerSpec; c != nil && IsBuilt(c.Image) && len(known) > 0 {
		// The name of an image that shoal built always means the same image, whatever a node now has under that name.
		return r.Images, false
	}
	knows := func(id string) bool { return slices.Contains(known, id) }
	var built, pulled []NodeImage
	platforms := map[string]bool{} // platforms of the images that were built
	for _, n := range found {
		switch {
		case n.ID == "" || knows(n.ID):
		case n.Registry:
			pulled = append(pulled, n)
		case !n.Kept && slices.ContainsFunc(n.Held, knows) || n.named().After(r.CreatedAt):
			built, platforms[n.Platform] = append(built, n), true
		}
	}
	switch {
	case len(built) > 0:
		ids := latest(built)
		for _, n := range found {
			if !platforms[n.Platform] && (knows(n.ID) || n.Registry) {
				ids = append(ids, n.ID)
			}
		}
		return imageSet(ids, r.CreatedAt).builtOr(found), true
	case len(known) == 0:
		return FirstImages(found), false
	case len(pulled) > 0:
		var ids []string
		for _, n := range found {
			if knows(n.ID) || n.Registry {
				ids = append(ids, n.ID)
			}
		}
		return imageSet(ids, time.Time{}), false
	}
	return r.Images, false
}

func imageSet(ids []string, since time.Time) ImageSet {
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" })
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return ImageSet{IDs: ids[:min(len(ids), maxImageIDs)], Since: since}
}

// builtOr returns the image set marked as locally built (Built), unless a node got one of the images from a
// registry. If a Docker engine does not report an image's origin, the image was most likely built locally,
// because clients resolve registry images to a digest.
func (s ImageSet) builtOr(found []NodeImage) ImageSet {
	s.Built = len(s.IDs) > 0 && !slices.ContainsFunc(found, func(n NodeImage) bool {
		return n.Registry && slices.Contains(s.IDs, n.ID)
	})
	return s
}

// ImageFit describes whether a node's image matches a service revision.
type ImageFit int

// A node's image either matches the revision, is outdated, or is newer than the revision.
const (
	ImageFits ImageFit = iota
	ImageOlder
	ImageNewer
)

// PickImage returns the ID of the image that a task of the revision should run on a node, or "" if the node
// has no suitable image. It is called after the node has tried to fetch the correct image.
func (r *Revision) PickImage(here NodeImage) (id string, fit ImageFit) {
	s := r.Images
	switch {
	case len(s.IDs) == 0 || slices.Contains(s.IDs, here.ID):
		return here.ID, ImageFits
	case len(here.Held) > 0:
		return here.Held[0], ImageFits
	case here.ID == "" || here.Registry && !s.Built:
		return here.ID, ImageFits
	case here.Created.After(r.CreatedAt):
		return "", ImageNewer
	case here.Created.Before(s.Since), here.Registry:
		return "", ImageOlder
	}
	// The node already had its own image with this name, but was not asked for it when the revision was created.
	return here.ID, ImageFits
}

// ImageInfo describes an image to a node that needs it.
type ImageInfo struct {
	ID       string
	Platform string   // os/architecture/variant
	Layers   []string // digests of the uncompressed layers, the lowest first
	// Manifest is true if ID is the digest of a manifest, as in the containerd image store. Otherwise ID is
	// the digest of the image's config.
	Manifest bool `json:",omitempty"`
	// Converted is true if ID is the digest of a manifest, but the node has only the uncompressed layers, not the blobs
	// that the manifest lists.
	Converted bool `json:",omitempty"`
}

// ImageSource is a node that has images that another node needs.
type ImageSource struct {
	NodeID string
	Name   string // Name is the node's hostname.
	Addr   string // Addr is the address of the port on which the node listens for other nodes.
	IDs    []string
	// Registry is true if the node's Docker engine pulled the image from a registry or pushed it to a registry.
	Registry bool `json:",omitempty"`
	// Far is true if the node that needs the image is in a zone and this source is outside that zone. In that
	// case, After names another node in that zone that is already fetching the image, if there is one.
	Far   bool   `json:",omitempty"`
	After string `json:",omitempty"`
}

// ZoneLabel is the node label that names the node's site. An image is transferred into each zone only once.
const ZoneLabel = "zone"

// Zone returns the value of a node's ZoneLabel.
func (n *Node) Zone() string { return n.Spec.Labels[ZoneLabel] }

// ImagesOf returns the images that a spec's containers need: first the container's own image, then ExtraImages.
func ImagesOf(spec *swarm.ServiceSpec) []string {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	return append([]string{spec.TaskTemplate.ContainerSpec.Image}, ExtraImages(spec)...)
}

// ExtraImages returns the images that a service's container mounts, and then the images of its lifecycle hooks.
func ExtraImages(spec *swarm.ServiceSpec) []string {
	return append(MountedImages(spec.TaskTemplate.ContainerSpec), hookImages(spec.Labels)...)
}

// SetExtraImages replaces the images that ExtraImages returns.
func SetExtraImages(spec *swarm.ServiceSpec, images []string) {
	mounted := min(len(images), len(MountedImages(spec.TaskTemplate.ContainerSpec)))
	SetMountedImages(spec.TaskTemplate.ContainerSpec, images[:mounted])
	spec.Labels = withHookImages(spec.Labels, images[mounted:])
}

// MountedImages returns the images that a container mounts.
func MountedImages(c *swarm.ContainerSpec) (out []string) {
	for _, m := range c.Mounts {
		if m.Type == mount.TypeImage {
			out = append(out, m.Source)
		}
	}
	return out
}

// SetMountedImages replaces the images that a container mounts, in the order that MountedImages returns. It
// copies the list of mounts first, because other copies of the spec may share that list.
func SetMountedImages(c *swarm.ContainerSpec, images []string) {
	if len(images) == 0 {
		return
	}
	c.Mounts = slices.Clone(c.Mounts)
	for i := range c.Mounts {
		if len(images) > 0 && c.Mounts[i].Type == mount.TypeImage {
			c.Mounts[i].Source, images = images[0], images[1:]
		}
	}
}

// KeepDigest returns the earlier image reference that equals image plus a digest, if there is one. Otherwise
// it returns image unchanged.
func KeepDigest(image string, earlier []string) string {
	for _, had := range earlier {
		if strings.HasPrefix(had, image+"@") {
			return had
		}
	}
	return image
}

// KeepMountedImages returns the new container spec with the digests that managers have already pinned for its
// mounted images. had is the current container spec.
func KeepMountedImages(next, had *swarm.ContainerSpec) *swarm.ContainerSpec {
	if next == nil || had == nil {
		return next
	}
	images, earlier := MountedImages(next), MountedImages(had)
	for i := range images {
		images[i] = KeepDigest(images[i], earlier)
	}
	out := *next
	SetMountedImages(&out, images)
	return &out
}
