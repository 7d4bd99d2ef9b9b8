package specs

import (
	"strings"
	"sync/atomic"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
)

// RebuiltPrefix is the prefix of the digest that clients get for an image that was
// rebuilt and is in no registry. Clients request a digest when a user deploys, and send
// it with the spec: this distinguishes a deployment from an update that does not
// concern the image, such as scaling. The digest is not stored.
const RebuiltPrefix = "local+"

// CutRebuilt removes such a digest from a reference, and reports whether there was one.
func CutRebuilt(image string) (string, bool) {
	name, digest, _ := strings.Cut(image, "@")
	if strings.HasPrefix(digest, RebuiltPrefix) {
		return name, true
	}
	return image, false
}

// ImageOf returns the name of a spec's image in its familiar form, with its tag; "" if
// it has none, or an ID instead of a name.
func ImageOf(spec *swarm.ServiceSpec) string {
	if spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	return ImageName(spec.TaskTemplate.ContainerSpec.Image)
}

// ImageName is ImageOf for a reference. It keeps a digest.
func ImageName(image string) string {
	name, _ := ParseImage(image)
	return name
}

// ParseImage returns what ImageName does, and an error for a reference that is not valid.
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

// lastParsed spares slow regular expressions: a request asks for the same name several times in a row.
var lastParsed atomic.Pointer[parsedImage]

type parsedImage struct{ image, name string }
