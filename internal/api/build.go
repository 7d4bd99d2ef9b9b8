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

	"shoal/internal/secret"
)

// BuildRegistry is the host in the names of images that nodes build. No registry has this name, so a
// build never takes a name that others use, and a lost image is not replaced by a stranger's.
const BuildRegistry = "shoal.internal"

// Limits of builds.
const (
	MaxContextBytes = 4 << 30
	MaxContextFiles = 250_000
	// MaxBuildInput is for a Dockerfile and its secrets together.
	MaxBuildInput = 600 << 10
	MaxBuildTime  = 2 * time.Hour
)

// BuildPulse is the longest pause between two frames of a node that builds. A client that gets none for
// much longer has lost the node or the leader.
const BuildPulse = 2 * time.Second

// IsBuilt reports whether an image's name is that of a build in the cluster.
func IsBuilt(image string) bool { return strings.HasPrefix(image, BuildRegistry+"/") }

// BuildRepository returns the name, without a tag, of the images of a service. No two stacks share one.
func BuildRepository(stack, service string) string {
	return BuildDirectory(stack) + "/" + pathComponent(strings.TrimPrefix(service, stack+"_"))
}

// BuiltFor reports whether a repository is one that BuildRepository returns for a stack.
func BuiltFor(repository, stack string) bool { return path.Dir(repository) == BuildDirectory(stack) }

// BuildDirectory returns what the names of a stack's built images have before the name of their service.
func BuildDirectory(stack string) string {
	dir := pathComponent(stack)
	if dir != stack { // Shop is not shop
		sum := sha256.Sum256([]byte(stack))
		dir += "/" + hex.EncodeToString(sum[:8])
	}
	return BuildRegistry + "/" + dir
}

// pathComponent returns a name as image references allow it.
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
	Service string // its whole name; it need not exist yet
	// Constraints are the service's: it is built where it may run.
	Constraints []string `json:",omitempty"`
}

// BuildQuestion asks for which platforms a service has to be built.
type BuildQuestion struct {
	BuildSubject
	Platforms []string `json:",omitempty"` // os/architecture[/variant]; none for those of the nodes
}

// BuildPlan answers a BuildQuestion.
type BuildPlan struct {
	Platforms []string
	// Skipped are requested platforms that no node has.
	Skipped []string `json:",omitempty"`
	// Image is the name of the service's present build, and IDs are its images. Leaders of earlier releases send no name.
	Image string   `json:",omitempty"`
	IDs   []string `json:",omitempty"`
	// Held is set if nodes have one of these images for each platform, and the hash in BuildInputsLabel can be trusted.
	Held bool `json:",omitempty"`
	// Inputs is the hash that Receipts prove for all of these images; "" if the service has no such proof.
	Inputs   string         `json:",omitempty"`
	Receipts []BuildReceipt `json:",omitempty"`
}

// SameImages reports whether a build gave exactly the service's present images. If the service has one more, nothing
// is known of that image.
func (p *BuildPlan) SameImages(ids []string) bool {
	return len(ids) > 0 && slices.Equal(slices.Compact(slices.Sorted(slices.Values(ids))), slices.Sorted(slices.Values(p.IDs)))
}

// BuildOptions are all that an image depends on, beside the files of its context.
type BuildOptions struct {
	Dockerfile string            // its text
	Target     string            `json:",omitempty"`
	Args       map[string]string `json:",omitempty"`
	Labels     map[string]string `json:",omitempty"`
	ExtraHosts []string          `json:",omitempty"` // host:address
	NoNetwork  bool              `json:",omitempty"`
	ShmSize    int64             `json:",omitempty"`
}

// BuildRequest asks for one image of one platform.
type BuildRequest struct {
	BuildSubject
	BuildOptions
	Tag string // twelve hexadecimal digits; see NewBuildTag
	// NewTag asks the leader to choose the tag. Clients set it for a service's first platform, and send the tag of the
	// result for the others. Leaders of earlier releases ignore it, and use Tag.
	NewTag   bool `json:",omitempty"`
	Platform string
	// Platforms are those of the BuildQuestion. They only count for BuildInputs.
	Platforms []string `json:",omitempty"`
	// Context names the files among those of the stack: a node keeps the last ones of each name.
	Context string
	NoCache bool                    `json:",omitempty"`
	Pull    bool                    `json:",omitempty"`
	Secrets map[string]secret.Bytes `json:",omitempty"` // by ID
	// Logins has the registries that the Dockerfile names, with credentials in the format of
	// X-Registry-Auth. The leader replaces "" with those of the cluster.
	Logins map[string]secret.Value `json:",omitempty"`
	// Limit is set by the leader, from the caller's rights; nil for no limit.
	Limit *BuildLimit `json:",omitempty"`
}

// NewBuildTag returns a random tag for a build.
func NewBuildTag() string {
	tag := make([]byte, 6)
	rand.Read(tag)
	return hex.EncodeToString(tag)
}

// Image returns the name of the image.
func (r *BuildRequest) Image() string { return BuildRepository(r.Stack, r.Service) + ":" + r.Tag }

// BuildFile is a file, directory or symbolic link of a context. It has neither owner nor time, so that
// each checkout of a commit is the same context.
type BuildFile struct {
	Path string // relative, with slashes
	Mode fs.FileMode
	Size int64  `json:",omitempty"`
	Hash string `json:",omitempty"` // SHA-256 of a file's content, in hexadecimal
	Link string `json:",omitempty"`
}

// BuildResult is how a build ended.
type BuildResult struct {
	ID string `json:",omitempty"` // of the image
	// Tag is the image's. The leader sets it, unless it is of an earlier release.
	Tag string `json:",omitempty"`
	// Inputs is the BuildInputs of what the node received. Nodes of earlier releases do not set it.
	Inputs string `json:",omitempty"`
	// Receipt is set by the leader, like Tag.
	Receipt BuildReceipt `json:",omitzero"`
	Error   string       `json:",omitempty"`
	// Retry is set if the error is not the build's: another attempt may succeed.
	Retry bool `json:",omitempty"`
}

// A build is a stream of frames, like a command in a task. The client sends a BuildRequest as
// FrameOptions, and all further frames compressed with gzip: FrameFiles until FrameEOF, and later the
// contents that the node wants, one after the other, as FrameStdin. The node sends FrameWanted until
// FrameEOF, progress as FrameStderr at any time, and at last a BuildResult as FrameResult.
const (
	FrameFiles  FrameKind = 'f' // []BuildFile; each directory comes before its content, which is sorted by name
	FrameWanted FrameKind = 'w' // []int, indexes of files
	FrameNode   FrameKind = 'n' // from the leader: the name of the node that builds
)

// SplitPlatform returns system and architecture of a platform such as linux/arm/v7, by the names that
// images use.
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
