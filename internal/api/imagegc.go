package api

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/go-units"
)

// ImageGCLabel is the cluster's label with the share of a node's disk from which on the node
// removes images that nothing needs.
const ImageGCLabel = SettingPrefix + "image-gc"

// ParseImageGC returns the percentage in a value of ImageGCLabel; 0 for "", which is off.
func ParseImageGC(v string) (int, error) {
	if v == "" {
		return 0, nil
	}
	digits, ok := strings.CutSuffix(v, "%")
	n, err := strconv.ParseUint(digits, 10, 8)
	if !ok || err != nil || n < 1 || n > 99 {
		return 0, fmt.Errorf("%q must be how full a disk may be before images are removed, from 1%% to 99%%, or off", v)
	}
	return int(n), nil
}

// ImageGC returns the percentage that ImageGCLabel sets; 0 if images are not removed.
func (c *Cluster) ImageGC() int {
	mark, err := ParseImageGC(c.Spec.Labels[ImageGCLabel])
	if err != nil {
		return 0 // it was validated when it was set
	}
	return mark
}

// LocalImage is an image of an engine, with all its names there.
type LocalImage struct {
	ID      string
	Tags    []string `json:",omitempty"` // repository:tag
	Digests []string `json:",omitempty"` // repository@digest
}

// ImageNeeds are the images that revisions of services refer to. The zero value is ready.
type ImageNeeds struct {
	seen    map[string]bool // references and IDs as they are written
	tags    map[string]bool // repository:tag, in full
	digests map[string]bool // of manifests and images
	parts   []string        // the first digits of an ID
}

// Add adds the images of a revision.
func (n *ImageNeeds) Add(r *Revision) {
	for _, id := range r.Images.IDs {
		n.add(id)
	}
	cs := r.Spec.TaskTemplate.ContainerSpec
	if cs == nil {
		return
	}
	n.add(cs.Image)
	for _, m := range cs.Mounts {
		if m.Type == mount.TypeImage {
			n.add(m.Source)
		}
	}
}

// minIDPart is how many digits of an ID can be taken for one: engines show twelve.
const minIDPart = 4

func (n *ImageNeeds) add(ref string) {
	if n.seen[ref] {
		return
	}
	if n.seen == nil {
		n.seen, n.tags, n.digests = map[string]bool{}, map[string]bool{}, map[string]bool{}
	}
	n.seen[ref] = true
	parsed, err := reference.ParseAnyReference(ref)
	if err != nil {
		return // no engine has it either
	}
	if d, ok := parsed.(reference.Digested); ok {
		n.digests[d.Digest().String()] = true
		return // the engine ignores the tag
	}
	if named, ok := parsed.(reference.Named); ok {
		n.tags[reference.TagNameOnly(named).String()] = true
	}
	if len(ref) >= minIDPart && strings.Trim(ref, "0123456789abcdef") == "" {
		n.parts = append(n.parts, ref)
	}
}

// Has reports whether a revision refers to an image, by any of its names. A digest counts in
// whatever repository the engine has it: the layers are the same.
func (n *ImageNeeds) Has(i LocalImage) bool {
	if n.digests[i.ID] {
		return true
	}
	_, hex, _ := strings.Cut(i.ID, ":")
	for _, part := range n.parts {
		if strings.HasPrefix(hex, part) {
			return true
		}
	}
	for _, ref := range i.Digests {
		if _, d, _ := strings.Cut(ref, "@"); n.digests[d] {
			return true
		}
	}
	for _, ref := range i.Tags {
		if named, err := reference.ParseNormalizedNamed(ref); err == nil && n.tags[named.String()] {
			return true
		}
	}
	return false
}

// ImageLimitLabel is the cluster's label with the limit for images between nodes.
const ImageLimitLabel = SettingPrefix + "image-limit"

// minBandwidth is the least limit: with less, images practically never arrive.
const minBandwidth = 100_000

// ParseBandwidth reads how many bytes may be sent per second, such as 50MB/s; "" and 0 are
// no limit.
func ParseBandwidth(s string) (perSecond uint64, err error) {
	if s == "" || s == "0" {
		return 0, nil
	}
	n, err := units.RAMInBytes(strings.TrimSuffix(s, "/s"))
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%q is no bandwidth: write one such as 50MB/s, or 0 for no limit", s)
	}
	if _, err := strconv.ParseFloat(strings.TrimSuffix(s, "/s"), 64); err == nil {
		return 0, fmt.Errorf("%q has no unit: write %sMB/s", s, strings.TrimSuffix(s, "/s"))
	}
	if n < minBandwidth {
		return 0, fmt.Errorf("%q is too little: at least 100kB/s, or 0 for no limit", s)
	}
	return uint64(n), nil
}

// ImageLimit returns how many bytes of images a node may send to others per second; 0 is no
// limit.
func (c *Cluster) ImageLimit() uint64 {
	limit, err := ParseBandwidth(c.Spec.Labels[ImageLimitLabel])
	if err != nil {
		return 0 // it was validated when it was set
	}
	return limit
}
