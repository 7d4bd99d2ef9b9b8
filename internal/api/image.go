package api

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

// If an image has no registry digest, each engine may have another image under its
// name, and again another one after each build. So a revision records which image the
// name referred to when it was created, and its tasks run that one. Nodes that lack it get
// it from those that have it; see package task/images.

// ImageSet is the set of images that the image name of a revision referred to: one for each
// platform, and those that nodes pulled from a registry. It is empty if the spec has a
// digest, or if no node had the image.
type ImageSet struct {
	// IDs are the engines' IDs of the images. Revisions of earlier releases have all
	// images that nodes had under the name.
	IDs []string `json:",omitempty"`
	// Since is the creation time of the last revision before the image was rebuilt. An
	// image that is older and not in IDs is outdated.
	Since time.Time `json:",omitzero"`
	// Built is set if no node had got the images from a registry. Then only these images are
	// right, whatever a registry has under the name.
	Built bool `json:",omitempty"`
}

// NodeImage is what a node has of an image.
type NodeImage struct {
	// NodeID is set by the leader that asked the node.
	NodeID  string    `json:",omitempty"`
	ID      string    `json:",omitempty"` // the image that the name refers to; "" for none
	Created time.Time `json:",omitzero"`
	// Tagged is when the name was last given to the image on this engine, if the engine
	// knows. An image that comes from the build cache may have been created long ago.
	Tagged   time.Time `json:",omitzero"`
	Platform string    `json:",omitempty"` // os/architecture/variant
	// Registry is set if the engine pulled the image from a registry or pushed it to
	// one.
	Registry bool `json:",omitempty"`
	// Unsure is set if the engine does not tell whether the image came from a registry, as with
	// containerd's store.
	Unsure bool `json:",omitempty"`
	// Ports are the TCP ports that it exposes.
	Ports []uint16 `json:",omitempty"`
	// Held are those of the requested image IDs that the node has, under any name.
	Held []string `json:",omitempty"`
	// Pulled are those of Held that came from a registry, or for which that is not known.
	Pulled []string `json:",omitempty"`
	// Kept is set if the name already referred to ID when the node got one of Held from
	// another node. So ID was not built since.
	Kept bool `json:",omitempty"`
}

// named returns when the name began to refer to the image, as far as that is known.
func (n NodeImage) named() time.Time {
	if n.Tagged.After(n.Created) {
		return n.Tagged
	}
	return n.Created
}

// maxImageIDs limits what a revision records.
const maxImageIDs = 50

// Covers reports whether tasks that run an image of o may keep running under s.
func (s ImageSet) Covers(o ImageSet) bool {
	return s.Since.Equal(o.Since) && !slices.ContainsFunc(o.IDs, func(id string) bool { return !slices.Contains(s.IDs, id) })
}

// AddsNothingTo reports whether tasks can run no image under s that they could not run under was, for the same name.
// If both come from a registry, their IDs do not matter: each task pulls the tag when it starts.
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

// FirstImages returns the set for a revision whose image name is new. If nodes have
// different images for one platform, the one that got the name last counts.
func FirstImages(found []NodeImage) ImageSet {
	return imageSet(latest(found), time.Time{}).builtOr(found)
}

// latest returns the image that got the name last, for each platform. If that came from a
// registry, so may the others from there: nodes pull a tag at different times.
func latest(found []NodeImage) (ids []string) {
	last, pulled := map[string]NodeImage{}, map[string]bool{} // by platform, and by ID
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

// NextImages returns the set for the revision after r, with the same image name, from
// what the nodes have. rebuilt reports whether the name refers to a newly built image
// that r does not have and no registry knows. An image from a registry is pulled by the
// tasks, and is no reason to replace them.
func (r *Revision) NextImages(found []NodeImage) (next ImageSet, rebuilt bool) {
	known := r.Images.IDs
	if c := r.Spec.TaskTemplate.ContainerSpec; c != nil && IsBuilt(c.Image) && len(known) > 0 {
		return r.Images, false // the name of a build never moves, whatever a node has under it by now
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

// builtOr sets Built, unless a node got one of the images from a registry. An engine that does not
// tell most likely built it: for other images, clients ask the registry for a digest.
func (s ImageSet) builtOr(found []NodeImage) ImageSet {
	s.Built = len(s.IDs) > 0 && !slices.ContainsFunc(found, func(n NodeImage) bool {
		return n.Registry && slices.Contains(s.IDs, n.ID)
	})
	return s
}

// ImageFit says how a node's image relates to a revision.
type ImageFit int

// The node has a right image, an outdated one, or one that is newer than the revision.
const (
	ImageFits ImageFit = iota
	ImageOlder
	ImageNewer
)

// PickImage returns the ID of the image that a task of the revision runs on a node; ""
// if there is none. It is called when the node has tried to get the right one.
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
	return here.ID, ImageFits // the node already had its own image but was not asked when the revision was created
}

// ImageInfo describes an image to a node that needs it.
type ImageInfo struct {
	ID       string
	Platform string   // os/architecture/variant
	Layers   []string // digests of the uncompressed layers, the lowest first
	// Manifest is set if the ID is the digest of a manifest, as in containerd's image
	// store. Otherwise it is that of the image's config.
	Manifest bool `json:",omitempty"`
}

// ImageSource is a node that has images that another one needs.
type ImageSource struct {
	NodeID string
	Name   string // of the host
	Addr   string // of its port for other nodes
	IDs    []string
	// Registry is set if its engine got the image from a registry or sent it to one.
	Registry bool `json:",omitempty"`
	// Far is set if the node that needs the image has a zone, and this one is not in it. After
	// then names another node of that zone, if one is already getting the image.
	Far   bool   `json:",omitempty"`
	After string `json:",omitempty"`
}

// ZoneLabel is the label of nodes that names their site. Images cross to each zone once.
const ZoneLabel = "zone"

// Zone returns the value of a node's ZoneLabel.
func (n *Node) Zone() string { return n.Spec.Labels[ZoneLabel] }

// ImagesOf returns the images that a spec's containers need: their own, and then those that they
// mount.
func ImagesOf(spec *swarm.ServiceSpec) []string {
	if spec == nil || spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	return append([]string{spec.TaskTemplate.ContainerSpec.Image}, MountedImages(spec.TaskTemplate.ContainerSpec)...)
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

// SetMountedImages replaces the images that a container mounts, in the order of MountedImages. Other
// copies of the spec may share its mounts, and keep them.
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

// KeepDigest returns the reference with a digest that one of the earlier images has, if an image is
// the same without its digest; otherwise it returns the image.
func KeepDigest(image string, earlier []string) string {
	for _, had := range earlier {
		if strings.HasPrefix(had, image+"@") {
			return had
		}
	}
	return image
}

// KeepMountedImages returns the container with the digests that managers have given to the images that
// it mounts. had is the present container.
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
