package specs

import (
	"strings"
	"sync/atomic"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
)

// RebuiltPrefix is the prefix of the digest that clients receive for an image that was rebuilt locally and is
// in no registry. When a user deploys, the client requests the image's digest and sends it with the spec. The
// digest therefore distinguishes a deployment from an update that does not concern the image, such as
// scaling. The digest is not stored.
const RebuiltPrefix = "local+"

// CutRebuilt removes a digest that starts with RebuiltPrefix from an image reference, and reports whether the
// reference had such a digest.
func CutRebuilt(image string) (string, bool) {
	name, digest, _ := strings.Cut(image, "@")
	if strings.HasPrefix(digest, RebuiltPrefix) {
		return name, true
	}
	return image, false
}

// ImageOf returns the name of a spec's image in Docker's short ("familiar") form, including the tag. It
// returns "" if the spec has no image or refers to the image by ID.
func ImageOf(spec *swarm.ServiceSpec) string {
	if spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	return ImageName(spec.TaskTemplate.ContainerSpec.Image)
}

// ImageName returns an image reference in Docker's short ("familiar") form, like ImageOf does for a spec. A
// digest in the reference is kept.
func ImageName(image string) string {
	name, _ := ParseImage(image)
	return name
}

// ParseImage returns an image reference in Docker's short ("familiar") form, like ImageName, but returns an
// error if the reference is invalid.
func ParseImage(image string) (name string, err error) {
	if last := lastParsed.Load(); last != nil && last.image == image {
		return last.name, nil
	}
	ref, err := reference.ParseAnyReference(image)
	if err != nil {
		return "", err
	}
	if named, ok := ref.(reference.Named); ok {
		name = reference.FamiliarString(reference.TagNameOnly(named))
	}
	lastParsed.Store(&parsedImage{image, name})
	return name, nil
}

// lastParsed caches the most recently parsed image reference. Parsing uses slow regular expressions, and one
// request parses the same reference several times in a row.
var lastParsed atomic.Pointer[parsedImage]

type parsedImage struct{ image, name string }
