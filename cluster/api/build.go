package api

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// BuildRegistry is the registry host in the names of images that are built in the cluster. No real registry
// has this name, so a built image never collides with another image name, and a lost image cannot be replaced
// by pulling an image from a third party.
const BuildRegistry = "shoal.internal"

// These are the limits for image builds in the cluster.
const (
	MaxContextBytes = 4 << 30
	MaxContextFiles = 250_000
	// MaxBuildInput is the maximum combined size of a Dockerfile and its build secrets, in bytes.
	MaxBuildInput = 600 << 10
	MaxBuildTime  = 2 * time.Hour
)

// BuildHeartbeatInterval is the heartbeat interval of a build: the longest time between two frames from the node that is
// building. If a client receives no frame for much longer, it has lost its connection to the node or the
// leader.
const BuildHeartbeatInterval = 2 * time.Second

// IsBuilt reports whether an image name refers to an image that was built in the cluster.
func IsBuilt(image string) bool { return strings.HasPrefix(image, BuildRegistry+"/") }

// BuildRepository returns the repository name, without a tag, of the images that are built for a service. Two
// stacks never share a repository.
func BuildRepository(stack, service string) string {
	return BuildDirectory(stack) + "/" + pathComponent(strings.TrimPrefix(service, stack+"_"))
}

// BuiltFor reports whether an image repository name belongs to the images that the cluster builds for the
// given stack.
func BuiltFor(repository, stack string) bool { return path.Dir(repository) == BuildDirectory(stack) }

// BuildDirectory returns the common prefix of the names of a stack's built images, which is the part before
// the service name.
func BuildDirectory(stack string) string {
	dir := pathComponent(stack)
	if dir != stack { // Add a hash so that stack names with the same normalized form, such as Shop and shop, do not collide.
		sum := sha256.Sum256([]byte(stack))
		dir += "/" + hex.EncodeToString(sum[:8])
	}
	return BuildRegistry + "/" + dir
}

// pathComponent converts a name to a valid path component of an image reference.
func pathComponent(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	if len(words) == 0 {
		return "0"
	}
	return strings.Join(words, "-")
}

// BuildSubject is the service that an image is built for.
type BuildSubject struct {
	Stack   string
	Service string // the service's full name; the service does not have to exist yet
	// Constraints are the service's placement constraints. The image is built on a node on which the service may run.
	Constraints []string `json:",omitempty"`
}

// BuildQuestion is a request that asks the leader which platforms a service's image must be built for.
type BuildQuestion struct {
	BuildSubject
	Platforms []string `json:",omitempty"` // each as os/architecture[/variant]; empty to use the platforms of the nodes
	// FormerService names another service of the stack, whose image the plan describes instead, as after a rename.
	FormerService string `json:",omitempty"`
}

// BuildPlan is the leader's answer to a client that asks which platforms a service's image must be built for.
type BuildPlan struct {
	Platforms []string
	// Skipped lists the requested platforms that do not match any node.
	Skipped []string `json:",omitempty"`
	// Image is the name of the built image that the service currently uses, and IDs lists its image IDs.
	Image string   `json:",omitempty"`
	IDs   []string `json:",omitempty"`
	// Held is set if the nodes have the service's current image (one of IDs) for each platform, and the hash
	// of the build inputs in the service's BuildInputsLabel can be trusted.
	Held bool `json:",omitempty"`
	// Inputs is the hash of the build inputs from which all of the service's current images were built, as
	// proven by the leader's signed build receipts. It is "" if the service has no such proof.
	Inputs   string         `json:",omitempty"`
	Receipts []BuildReceipt `json:",omitempty"`
	// SupportsBases is always true.
	SupportsBases bool `json:",omitempty"`
}

// SameImages reports whether a build produced exactly the images that the service currently uses. If the
// service has an additional image, the result is false, because nothing is known about that image.
func (p *BuildPlan) SameImages(ids []string) bool {
	return len(ids) > 0 && slices.Equal(slices.Compact(slices.Sorted(slices.Values(ids))), slices.Sorted(slices.Values(p.IDs)))
}

// BuildOptions holds all inputs of an image build except the files of the build context.
type BuildOptions struct {
	Dockerfile string            // the content of the Dockerfile
	Target     string            `json:",omitempty"`
	Args       map[string]string `json:",omitempty"`
	Labels     map[string]string `json:",omitempty"`
	ExtraHosts []string          `json:",omitempty"` // host:address
	NoNetwork  bool              `json:",omitempty"`
	ShmSize    int64             `json:",omitempty"`
	// AdditionalContexts is the number of directories that the build uses besides its main context. If it is not 0, each
	// context is a top-level directory of the files (BuildContextDir). The node turns each additional context into an
	// image (BuildContextImage), and the Dockerfile refers to that image.
	AdditionalContexts int `json:",omitempty"`
}

// BuildRequest is a request to build one image for one platform.
type BuildRequest struct {
	BuildSubject
	BuildOptions
	Tag string // twelve hexadecimal digits; see NewBuildTag
	// NewTag asks the leader to choose the image tag. Clients set it for a service's first platform, and send
	// the resulting tag for the other platforms.
	NewTag   bool `json:",omitempty"`
	Platform string
	// Platforms repeats the target platforms that the client sent when it asked the leader to plan the build.
	// They are used only to compute the hash of the build inputs.
	Platforms []string `json:",omitempty"`
	// Context is a name that identifies this build context among the stack's build contexts. A node keeps the
	// most recent files for each name.
	Context string
	NoCache bool                    `json:",omitempty"`
	Pull    bool                    `json:",omitempty"`
	Secrets map[string]secret.Bytes `json:",omitempty"` // keyed by the ID of the build secret
	// Logins maps the registries that the Dockerfile refers to to their credentials, in the format of
	// X-Registry-Auth. The leader replaces empty credentials with the cluster's credentials for that
	// registry.
	Logins map[string]secret.Value `json:",omitempty"`
	// Bases lists the images that the Dockerfile uses and that were built for other services of the stack. The client
	// sends the names, and the leader sets the IDs.
	Bases []ImageCopy `json:",omitempty"`
	// Limit is set by the leader, based on the caller's permissions. It is nil if the build is unrestricted.
	Limit *BuildLimit `json:",omitempty"`
	// ForPreview is set by the leader for the builds of preview environments, which must not delay other builds.
	ForPreview bool `json:",omitempty"`
}

// PlannedBuildTag stands for the tag of an image in a dry run. No build can get this tag.
const PlannedBuildTag = "to-be-built"

// NewBuildTag returns a random tag for a build.
func NewBuildTag() string {
	tag := make([]byte, 6)
	rand.Read(tag)
	return hex.EncodeToString(tag)
}

// Image returns the name of the image.
func (r *BuildRequest) Image() string { return BuildRepository(r.Stack, r.Service) + ":" + r.Tag }

// BuildFile is a file, directory or symbolic link in a build context. It has no owner and no timestamp, so
// that every checkout of the same commit yields the same build context.
type BuildFile struct {
	Path string // the path relative to the build context, with forward slashes
	Mode fs.FileMode
	Size int64  `json:",omitempty"`
	Hash string `json:",omitempty"` // SHA-256 of a file's content, in hexadecimal
	Link string `json:",omitempty"`
}

// BuildResult is the outcome of an image build.
type BuildResult struct {
	ID string `json:",omitempty"` // the ID of the built image
	// Tag is the tag of the built image. The leader sets it.
	Tag string `json:",omitempty"`
	// Inputs is the BuildInputs hash of the data that the building node received.
	Inputs string `json:",omitempty"`
	// Receipt is the leader's confirmation that a node built this image from certain inputs. The leader sets
	// this field.
	Receipt BuildReceipt `json:",omitzero"`
	Error   string       `json:",omitempty"`
	// Retry is set if the error was not caused by the build itself, so another attempt may succeed.
	Retry bool `json:",omitempty"`
}

// A build uses a stream of frames, like a command that is executed in a task.
//
// The client sends a BuildRequest as FrameOptions, and compresses all further frames with gzip. It sends
// FrameFiles frames followed by FrameEOF. Later it sends the contents of the files that the node requests,
// one after the other, as FrameStdin.
//
// The node sends FrameWanted frames followed by FrameEOF. It can send progress output as FrameStderr at any
// time, and finally sends a BuildResult as FrameResult.
const (
	FrameFiles  FrameKind = 'f' // carries []BuildFile; each directory comes before its entries, which are sorted by name
	FrameWanted FrameKind = 'w' // carries []int, the indexes of the files whose contents the node needs
	FrameNode   FrameKind = 'n' // sent by the leader; carries the name of the node that runs the build
)

// SplitPlatform returns the operating system and architecture of a platform such as linux/arm/v7. The
// architecture is normalized to the name that container images use.
func SplitPlatform(platform string) (system, arch string) {
	system, rest, _ := strings.Cut(strings.ToLower(platform), "/")
	switch arch, _, _ = strings.Cut(rest, "/"); arch {
	case "x86_64":
		arch = "amd64"
	case "aarch64":
		arch = "arm64"
	case "i386", "i686":
		arch = "386"
	case "armv6l", "armv7l":
		arch = "arm"
	}
	return system, arch
}
