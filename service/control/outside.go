package control

import (
	"context"
	"io"
	"net/netip"
	"time"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/cosign"
)

// CanaryReader asks the nodes for the metrics of a service's canary.
type CanaryReader interface {
	// CanaryFigures returns the canary's metrics by node. Nodes that do not respond are left out.
	CanaryFigures(ctx context.Context, q api.CanaryQuestion) map[string]api.CanaryMetrics
}

// DiskReader asks nodes for the disk usage of their Docker engines.
type DiskReader interface {
	// NodeDisks queries the given nodes in parallel. For a node that reports no disk usage, the result
	// contains the reason.
	NodeDisks(ctx context.Context, nodeIDs []string) map[string]api.NodeDiskUsage
}

// Certificates describes the certificates of the HTTP routes; see acme.Manager.
type Certificates interface {
	Status() []acme.Status
	TestProvider(ctx context.Context, p dns01.Provider) error
	Root(ctx context.Context) (string, error)
}

// ImageFacts asks registries and scanners about images.
type ImageFacts interface {
	// Digest returns the digest that an image reference currently resolves to. logins are registry
	// credentials in the X-Registry-Auth format, and are tried in order.
	Digest(ctx context.Context, image string, logins []string) (string, error)
	// Signatures returns an image's signatures. It may return a partial result together with an error.
	Signatures(ctx context.Context, image, digest string, logins []string) ([]cosign.Signature, error)
	// Volumes returns the paths of an image's VOLUME instructions.
	Volumes(ctx context.Context, image string, logins []string) ([]string, error)
	// PlatformImages returns the digests of the images in an index by platform, such as linux/arm/v7. An image that is no
	// index has its own digest under the key "".
	PlatformImages(ctx context.Context, image string, logins []string) (map[string]string, error)
	Scan(ctx context.Context, scanner, image, digest string) (*api.ScanReport, error)
	// ScanArchive sends an image that is in no registry to a scanner.
	ScanArchive(ctx context.Context, scanner, image, id string, archive io.Reader) (*api.ScanReport, error)
}

// ImageFinder asks the nodes which images they have.
type ImageFinder interface {
	// NodeImages returns, for each node, the image that the node has under the given name, and which of the
	// given image IDs it has. It queries all nodes in parallel, and leaves out nodes that do not respond.
	NodeImages(ctx context.Context, name string, ids []string) []api.NodeImage
	// KnownImages returns the same result as NodeImages if the result is available without querying any node.
	KnownImages(name string, ids []string) (found []api.NodeImage, known bool)
}

// Resolver looks up the IP addresses of a host name in DNS; see net.Resolver.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// UsageReader asks nodes for their own resource usage and the usage of their tasks.
type UsageReader interface {
	// NodeUsage queries the given nodes in parallel. For a node that reports no metrics, the result contains
	// the reason.
	NodeUsage(ctx context.Context, nodeIDs []string) map[string]api.NodeFigures
	// UsageHistory queries the given nodes in parallel for their tasks' resource usage in the last hour.
	// Nodes that do not respond are left out.
	UsageHistory(ctx context.Context, q api.UsageHistoryQuestion, nodeIDs []string) map[string]api.NodeUsageHistory
}

// Builders gives access to the nodes that build images.
type Builders interface {
	BuiltImages
	// ContextUses returns, for each node, when the node last built an image from a stack's build context. The
	// zero time means never. Nodes that do not respond in time are left out.
	ContextUses(ctx context.Context, stack, context string, nodeIDs []string) map[string]time.Time
	// Build starts a build on a node, and returns its stream of frames; see api.FrameFiles.
	Build(ctx context.Context, nodeID string) (io.ReadWriteCloser, error)
	// PermitImages lets a node download images from other nodes until revoke is called.
	PermitImages(nodeID string, images []api.ImageCopy) (revoke func())
}

// BuiltImages gives access to the built images that nodes have.
type BuiltImages interface {
	// NameImage gives the image with an ID a further name.
	NameImage(ctx context.Context, nodeID, id, name string) error
	// ExportImage returns the image with an ID and a name as "docker save" writes it.
	ExportImage(ctx context.Context, nodeID, id, name string) (io.ReadCloser, error)
}
