package images

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"
	"github.com/klauspost/compress/zstd"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

const (
	// transfersAtOnce limits how many nodes can download images from this node at the same time. Other nodes
	// wait, or download the image from nodes that have received it in the meantime.
	transfersAtOnce = 3
	// stalledAfter is how long an image transfer may make no progress before it is aborted. A failed node
	// must not keep occupying a transfer slot.
	stalledAfter = time.Minute
	// writeSize is the number of bytes of image data that are sent in one write. It is also the unit that the
	// bandwidth limiter grants at a time.
	writeSize = 32 << 10
)

// Source serves this node's images to other nodes.
type Source struct {
	engine        Engine
	store         *Store
	exports       *exports
	transferSlots chan struct{}
	caller        func(*http.Request) (string, error)
	permits       permits
	limit         *throttle
	damaged       sync.Map // IDs of images whose blobs could not be read from the engine's files
	log           *zap.Logger
}

// SourceConfig configures a Source.
type SourceConfig struct {
	Engine Engine
	Store  *Store // optional
	Dir    string // directory for temporary files that hold image layers during transfers
	// Caller returns the ID of the node that sent a request.
	Caller func(r *http.Request) (string, error)
	// Permit asks the leader whether a node needs an image and may therefore download it. A refusal is
	// returned as errdefs.ErrPermissionDenied or errdefs.ErrNotFound.
	Permit func(ctx context.Context, p Permission) error
	Log    *zap.Logger
}

// NewSource returns a Source.
func NewSource(cfg SourceConfig) *Source {
	return &Source{
		engine: cfg.Engine, store: cfg.Store, exports: newExports(cfg.Dir, cfg.Engine.SaveImage), transferSlots: make(chan struct{}, transfersAtOnce),
		caller: cfg.Caller, permits: permits{ask: cfg.Permit}, limit: newThrottle(), log: cfg.Log.Named("images"),
	}
}

// SetLimit limits the total bytes per second of image data that this node sends to other nodes. 0 means no limit.
func (s *Source) SetLimit(perSecond uint64) { s.limit.set(perSecond) }

// Describe answers requests for the description of an image.
func (s *Source) Describe(r *http.Request, req Request) (api.ImageInfo, error) {
	if err := s.accept(r, req); err != nil {
		return api.ImageInfo{}, err
	}
	if image, ok := s.store.find(req.ID); ok {
		return image.Info, nil
	}
	return s.engine.ImageInfo(r.Context(), req.ID)
}

// Calls returns the RPC endpoints through which other nodes get image descriptions and image data from this node.
func (s *Source) Calls() []rpc.Endpoint {
	return []rpc.Endpoint{DescribeCall.Handle(s.Describe), SendCall.Handle(s.Send)}
}

// accept validates a request for an image, and checks that the requesting node is allowed to download the
// image. Knowing the image ID does not prove that permission, because the leader sends image IDs to all nodes
// when it asks which images they have.
func (s *Source) accept(r *http.Request, req Request) error {
	if err := req.validate(); err != nil {
		return err
	}
	node, err := s.caller(r)
	if err != nil {
		return err
	}
	return s.permits.check(r.Context(), Permission{NodeID: node, ImageID: req.ID})
}

// validate checks a request for an image. The request must contain a complete image ID, because the same
// image name can refer to different images on different nodes.
func (req Request) validate() error {
	if !isDigest(req.ID) || req.Skip < 0 {
		return errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("no image has the ID %q", req.ID))
	}
	return nil
}

// Send answers requests for blobs of an image.
func (s *Source) Send(w http.ResponseWriter, r *http.Request, req Request) {
	if err := s.accept(r, req); err != nil {
		http.Error(w, err.Error(), errhttp.ToHTTP(err))
		return
	}
	select {
	case s.transferSlots <- struct{}{}:
		defer func() { <-s.transferSlots }()
	default:
		http.Error(w, "the node is busy sending images to other nodes", http.StatusTooManyRequests)
		return
	}
	blobs, done, err := s.blobs(r.Context(), req)
	if err != nil {
		http.Error(w, err.Error(), errhttp.ToHTTP(err))
		return
	}
	defer done()
	if err := s.send(w, r, req, blobs); err != nil {
		s.log.Info("another node did not receive the complete image", zap.String("image", req.ID), zap.Error(err))
		panic(http.ErrAbortHandler) // abort the connection, so that the truncated response does not look complete
	}
}

// blobs returns the requested blobs, which can be read until the caller calls done. The content store comes first, because
// the engine may have to export the whole image.
func (s *Source) blobs(ctx context.Context, req Request) (blobs []Blob, done func(), err error) {
	if image, ok := s.store.find(req.ID); ok {
		blobs, err = s.store.requested(image, req)
		return blobs, func() {}, err
	}
	return s.engineBlobs(ctx, req)
}

var errOtherForm = errdefs.ErrNotFound.WithMessage("the node has the image in the format of the other image store")

// engineBlobs is like blobs, but asks only the engine.
func (s *Source) engineBlobs(ctx context.Context, req Request) (blobs []Blob, done func(), err error) {
	id, manifests := s.engine.ResolveImage(ctx, req.ID)
	if converted := len(manifests) > 0; converted != req.Converted {
		return nil, nil, errOtherForm
	}
	for _, text := range manifests {
		if digest := digestOf([]byte(text)); len(req.Want) == 1 && req.Want[0] == digest {
			return []Blob{textBlob(digest, text)}, func() {}, nil
		}
	}
	blobs, err = s.engine.Blobs(ctx, id, req.Want)
	if _, damaged := s.damaged.Load(req.ID); err != nil || damaged {
		return s.exports.get(ctx, id, req.Want)
	}
	return blobs, func() {}, nil
}

// readEngineBlob returns an index, a manifest or the config of one of the engine's images.
func (s *Source) readEngineBlob(ctx context.Context, info api.ImageInfo, digest string) ([]byte, error) {
	blobs, done, err := s.engineBlobs(ctx, Request{ID: info.ID, Want: []string{digest}, Converted: info.Converted})
	if err != nil {
		return nil, err
	}
	defer done()
	var data bytes.Buffer
	err = blobs[0].Write(&data, 0)
	return data.Bytes(), err
}

func textBlob(digest, text string) Blob {
	return Blob{Digest: digest, Size: int64(len(text)), Write: func(w io.Writer, from int64) error {
		_, err := io.WriteString(w, text[from:])
		return err
	}}
}

func (s *Source) send(w http.ResponseWriter, r *http.Request, req Request, blobs []Blob) error {
	out := &limited{ctx: r.Context(), limit: s.limit, w: w, deadline: http.NewResponseController(w).SetWriteDeadline}
	err := writeStream(out, blobs, req.Skip)
	if err != nil && out.err == nil {
		// from now on, serve this image from the engine's exported archive instead of the engine's files
		s.damaged.Store(req.ID, true)
	}
	return err
}

// writeStream writes the response to a Request: the list of the blobs, and their data after the first skip bytes.
func writeStream(w io.Writer, blobs []Blob, skip int64) error {
	packed, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	var c contents
	for _, b := range blobs {
		c.Blobs = append(c.Blobs, blob{b.Digest, b.Size})
	}
	err = json.NewEncoder(packed).Encode(c)
	for _, b := range blobs {
		from := min(skip, b.Size)
		skip -= from
		if err == nil && from < b.Size {
			err = b.Write(packed, from)
		}
	}
	return errors.Join(err, packed.Close())
}

// limited is a writer that enforces the bandwidth limit for image transfers. It fails if the receiver has
// stopped reading.
type limited struct {
	ctx      context.Context
	limit    *throttle
	w        io.Writer
	deadline func(time.Time) error
	err      error // the error of the last write
}

func (l *limited) Write(p []byte) (n int, err error) {
	defer func() { l.err = err }()
	for len(p) > 0 && err == nil {
		part := p[:min(len(p), writeSize)]
		if err = l.limit.wait(l.ctx, len(part)); err != nil {
			break
		}
		if err = l.deadline(time.Now().Add(stalledAfter)); err != nil {
			break
		}
		var wrote int
		wrote, err = l.w.Write(part)
		n, p = n+wrote, p[wrote:]
	}
	return n, err
}

// throttle limits how many bytes of image data per second this node sends. A new limit takes effect
// immediately, even for writers that are already waiting under the old limit.
type throttle struct {
	mu      sync.Mutex
	limiter *rate.Limiter
	changed chan struct{} // closed when the limiter is replaced
}

func newThrottle() *throttle {
	return &throttle{limiter: rate.NewLimiter(rate.Inf, writeSize), changed: make(chan struct{})}
}

// set changes the limit; 0 is no limit.
func (t *throttle) set(perSecond uint64) {
	limit := rate.Limit(perSecond)
	if perSecond == 0 {
		limit = rate.Inf
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.limiter.Limit() == limit {
		return
	}
	close(t.changed)
	t.limiter, t.changed = rate.NewLimiter(limit, writeSize), make(chan struct{})
}

func (t *throttle) now() (*rate.Limiter, chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.limiter, t.changed
}

// wait blocks until n bytes may be sent. n must not exceed writeSize.
func (t *throttle) wait(ctx context.Context, n int) error {
	for {
		limiter, changed := t.now()
		due := time.NewTimer(limiter.ReserveN(time.Now(), n).Delay())
		select {
		case <-due.C:
			return nil
		case <-changed:
			due.Stop()
		case <-ctx.Done():
			due.Stop()
			return ctx.Err()
		}
	}
}
