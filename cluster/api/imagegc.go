package api

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/distribution/reference"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// ImageGCLabel is the cluster label that sets the disk usage percentage at which a node starts removing
// unused images.
const ImageGCLabel = SettingPrefix + "image-gc"

// ParseImageGC returns the percentage in a value of ImageGCLabel. It returns 0 for "", which turns image removal off.
func ParseImageGC(v string) (int, error) {
	if v == "" {
		return 0, nil
	}
	digits, ok := strings.CutSuffix(v, "%")
	n, err := strconv.ParseUint(digits, 10, 8)
	if !ok || err != nil || n < 1 || n > 99 {
		return 0, fmt.Errorf("%q must be the disk usage at which unused images are removed, from 1%% to 99%%, or off", v)
	}
	return int(n), nil
}

// ImageGC returns the percentage that ImageGCLabel sets; 0 if images are not removed.
func (c *Cluster) ImageGC() int {
	mark, err := ParseImageGC(c.Spec.Labels[ImageGCLabel])
	if err != nil {
		return 0 // This cannot happen, because the label was validated when it was set.
	}
	return mark
}

// LocalImage is an image in a node's Docker engine, with all the names that it has in that engine.
type LocalImage struct {
	ID      string
	Tags    []string `json:",omitempty"` // repository:tag
	Digests []string `json:",omitempty"` // repository@digest
}

// ImageNeeds is the set of images that service revisions refer to. The zero value is ready to use.
type ImageNeeds struct {
	seen    map[string]bool // seen holds image references and IDs exactly as they are written in the specs.
	tags    map[string]bool // tags holds fully qualified repository:tag references.
	digests map[string]bool // digests holds the digests of manifests and images.
	parts   []string        // parts holds references that may be abbreviated image IDs.
}

// Add adds the images of a revision.
func (n *ImageNeeds) Add(r *Revision) {
	for _, id := range r.Images.IDs {
		n.add(id)
	}
	for _, image := range ImagesOf(&r.Spec) {
		n.add(image)
	}
}

// minIDPart is the minimum number of hex digits for an image reference to count as an abbreviated image ID.
// Docker shows twelve digits.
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
		return // Skip the invalid reference, because no Docker engine can have an image with that name.
	}
	if d, ok := parsed.(reference.Digested); ok {
		n.digests[d.Digest().String()] = true
		return // The Docker engine ignores the tag of a reference that has a digest.
	}
	if named, ok := parsed.(reference.Named); ok {
		n.tags[reference.TagNameOnly(named).String()] = true
	}
	if len(ref) >= minIDPart && strings.Trim(ref, "0123456789abcdef") == "" {
		n.parts = append(n.parts, ref)
	}
}

// Has reports whether any revision refers to an image by any of the image's names. A digest matches
// regardless of the repository, because the image layers are the same.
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

// ImageLimitLabel is the cluster label that sets the bandwidth limit for image transfers between nodes.
const ImageLimitLabel = SettingPrefix + "image-limit"

// minBandwidth is the lowest allowed bandwidth limit, in bytes per second. With a lower limit, image
// transfers would practically never finish.
const minBandwidth = 100_000

// ParseBandwidth parses a bandwidth such as 50MB/s and returns it in bytes per second. The values "" and 0
// mean no limit.
func ParseBandwidth(s string) (perSecond uint64, err error) {
	if s == "" || s == "0" {
		return 0, nil
	}
	n, err := parse.Size(strings.TrimSuffix(s, "/s"))
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%q is not a valid bandwidth: use a value such as 50MB/s, or 0 for no limit", s)
	}
	if _, err := strconv.ParseFloat(strings.TrimSuffix(s, "/s"), 64); err == nil {
		return 0, fmt.Errorf("%q has no unit: write %sMB/s", s, strings.TrimSuffix(s, "/s"))
	}
	if n < minBandwidth {
		return 0, fmt.Errorf("%q is too low: use at least 100kB/s, or 0 for no limit", s)
	}
	return uint64(n), nil
}

// ImageLimit returns how many bytes of image data per second a node may send to other nodes. 0 means no limit.
func (c *Cluster) ImageLimit() uint64 {
	limit, err := ParseBandwidth(c.Spec.Labels[ImageLimitLabel])
	if err != nil {
		return 0 // This cannot happen, because the label was validated when it was set.
	}
	return limit
}
