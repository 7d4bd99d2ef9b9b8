package compose

import (
	pathpkg "path"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// To renew an anonymous volume, a deployment gives it another name, by inserting a generation before the slot:
// shop_web-data-1a2b3c-r4d5e6f-1. The old volume stays, so that a rollback finds its data.

// AnonymousVolume is the name of a volume that stands for an anonymous volume, split around its generation.
type AnonymousVolume struct {
	// Prefix identifies the volume. It names the service that owns the volume, and the path.
	Prefix string
	// Generation is "" until the volume is renewed.
	Generation string
	slot       string
}

const generationPattern = `r[0-9a-f]{6}-`

var (
	leadingGeneration = lazyregexp.New(`^` + generationPattern)
	generationInName  = lazyregexp.New(`(-[0-9a-f]{6}-)` + generationPattern + `(\d+)$`)
)

// NewGeneration returns the generation that the deployment with an ID gives to the volumes that it renews.
func NewGeneration(deploymentID string) string { return "r" + shortHash(deploymentID) + "-" }

// AnonymousVolumeOf splits the source of a mount. ok is false if the mount is not that of an anonymous volume.
func AnonymousVolumeOf(m mount.Mount) (v AnonymousVolume, ok bool) {
	marker := api.AnonymousVolumeName("", m.Target, "")
	i := strings.LastIndex(m.Source, marker)
	if m.Type != mount.TypeVolume || i < 0 || !pathpkg.IsAbs(m.Target) {
		return v, false
	}
	v.Prefix = m.Source[:i+len(marker)]
	v.Generation = leadingGeneration().FindString(m.Source[len(v.Prefix):])
	v.slot = m.Source[len(v.Prefix)+len(v.Generation):]
	return v, true
}

// Source returns the source of the volume's mount.
func (v AnonymousVolume) Source() string { return v.Prefix + v.Generation + v.slot }

// IsOwnedBy reports whether the volume at a mount target is a service's own, and not one that it has by volumes_from.
func (v AnonymousVolume) IsOwnedBy(service, target string) bool {
	return v.Prefix == api.AnonymousVolumeName(service, target, "")
}

// withoutGeneration returns the name that a volume had before it was first renewed.
func withoutGeneration(name string) string { return generationInName().ReplaceAllString(name, "$1$2") }
