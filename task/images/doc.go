// Package images transfers images between nodes, so that a task can use an image that is in no registry.
//
// Executor decides where to get an image from. Fetcher downloads images from other nodes, and Source serves
// images to other nodes.
package images

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// Engine is the part of the node's Docker engine that this package needs. Blobs, SaveImage, NameFor and LoadImage take
// the local ID of an image. The other methods use its ID in the cluster; see Conversion.
type Engine interface {
	// Image returns which image a name refers to, and which of the given IDs exist.
	Image(ctx context.Context, name string, ids []string) (api.NodeImage, error)

	// ImageInfo describes an image.
	ImageInfo(ctx context.Context, id string) (api.ImageInfo, error)

	// ImageHost returns the platform of the engine's host, and whether the engine uses manifest digests as image IDs.
	ImageHost(ctx context.Context) (platform string, manifests bool, err error)

	// LayersHeld returns how many of the given layers, counted from the bottom layer, the engine already has
	// as a chain.
	LayersHeld(ctx context.Context, layers []string) (int, error)

	// Blobs returns the blobs of an image with the given digests, if they can be read directly from the
	// engine's files. If Blobs fails, the caller uses SaveImage instead.
	Blobs(ctx context.Context, id string, want []string) ([]Blob, error)

	// SaveImage returns an image as a tar archive.
	SaveImage(ctx context.Context, id string) (io.ReadCloser, error)

	// NameFor returns the name to give an image when it is loaded. It returns "" if the image must stay
	// unnamed because the name already refers to another image.
	NameFor(ctx context.Context, id, name string) (string, error)

	// NameSpareCopy tags a spare copy of an image, which is an extra copy that this node received before any
	// task needed it. The tag is the service's image name, unless that name already refers to another image
	// (see NameFor). NameSpareCopy does nothing for an image that is not a spare copy.
	NameSpareCopy(ctx context.Context, id, name string) error

	// RecordConversion records that a local image, which is about to be loaded, stands for an image with another ID.
	RecordConversion(ctx context.Context, localID string, c Conversion) error

	// ResolveImage returns the local ID of an image, and the manifests of its Conversion, if it has one.
	ResolveImage(ctx context.Context, id string) (localID string, manifests []string)

	// LoadImage loads an image from a tar archive. name is the image name that the service uses.
	LoadImage(ctx context.Context, id, name string, archive io.Reader) error
}

// These are the HTTP paths at which a node describes its images to other nodes and serves the images' data.
var (
	DescribeCall = rpc.Call[Request, api.ImageInfo]{
		Path: "/shoal/image/describe", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable request for an image",
	}
	SendCall = rpc.Download[Request]{
		Path: "/shoal/image/send", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable request for an image",
	}
)

// Blob is a part of an image that can be sent to another node: the config, a layer or a manifest.
type Blob struct {
	Digest string
	Size   int64
	Write  func(w io.Writer, from int64) error // writes the blob's data to w, starting at the byte offset from
}

// blob identifies a part of an image by its digest and size.
type blob struct {
	Digest string
	Size   int64
}

// Request is a request for an image from another node. The response contains the image's blobs as one stream,
// one blob after the other.
type Request struct {
	ID   string
	Want []string `json:",omitempty"` // digests of the blobs to send, in this order; empty means all blobs of the image
	Skip int64    `json:",omitempty"` // number of bytes of the stream to skip because they were already received from any node
	// Converted is api.ImageInfo.Converted of the description that the request is based on.
	Converted bool `json:",omitempty"`
}

// contents is the first line of the response to an image request. It lists the blobs whose data follows.
type contents struct {
	Blobs []blob
}

func total(blobs []blob) (n int64) {
	for _, b := range blobs {
		n += b.Size
	}
	return n
}
