// Package builder builds images on a node, from files that a client sends.
package builder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// atOnce is how many builds a node runs at a time: they compete with its tasks. Receiving a context counts, as its
// list is in memory and its files cannot be removed to make room.
const atOnce = 2

// Job is a build whose files are on this node.
type Job struct {
	*api.BuildRequest
	Files *Files
}

// Engine builds images.
type Engine interface {
	// Build returns the ID of the image. Its error is errdefs.ErrUnavailable if the engine did not answer.
	Build(ctx context.Context, job Job, progress io.Writer) (id string, err error)
	// Image returns which image a name refers to, and which of the given IDs exist.
	Image(ctx context.Context, name string, ids []string) (api.NodeImage, error)
}

// Config configures a Builder.
type Config struct {
	Engine Engine
	Dir    string // for contexts; it is created with the first one
	// Disk measures the file system of a directory.
	Disk func(dir string) (api.FileSystem, error)
	Log  *zap.Logger
}

// Builder runs the builds of a node.
type Builder struct {
	engine Engine
	cache  *cache
	slots  chan struct{}
	tags   tagOwners
	log    *zap.Logger
}

// New returns a Builder.
func New(cfg Config) *Builder {
	log := cfg.Log.Named("builder")
	return &Builder{engine: cfg.Engine, cache: newCache(cfg.Dir, cfg.Disk, log), slots: make(chan struct{}, atOnce), log: log}
}

// Run removes contexts that are not used any more, until ctx ends.
func (b *Builder) Run(ctx context.Context) error {
	for range notify.NowAndEvery(ctx, time.Hour) {
		b.cache.trim(0, time.Now())
	}
	return nil
}

// LastUsed returns when this node last got a context; zero if it does not have it.
func (b *Builder) LastUsed(stack, context string) time.Time {
	return b.cache.lastUsed(cacheKey(stack, context))
}

// Serve runs one build, with the frames that api.FrameFiles describes. It returns an error only if
// the client cannot be told.
func (b *Builder) Serve(ctx context.Context, in io.ReadCloser, w io.Writer) error {
	ctx, cancel := context.WithTimeoutCause(ctx, api.MaxBuildTime, fmt.Errorf("a build may take %v at most", api.MaxBuildTime))
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = in.Close() })() // ends a blocked read
	out := &output{w: w}
	var pulse sync.WaitGroup
	pulse.Go(func() {
		for range notify.NowAndEvery(ctx, api.BuildPulse) {
			if out.frame(api.FrameStderr, nil) != nil {
				cancel()
			}
		}
	})
	result, err := b.build(ctx, in, out)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		result = api.BuildResult{Error: context.Cause(ctx).Error()}
	case err != nil:
		result = api.BuildResult{Error: err.Error(), Retry: errdefs.IsUnavailable(err) || ctx.Err() != nil}
	}
	cancel()
	pulse.Wait()
	return out.json(api.FrameResult, result)
}

func (b *Builder) build(ctx context.Context, in io.ReadCloser, out *output) (result api.BuildResult, err error) {
	in = impatient{in}
	var request api.BuildRequest
	_, raw, err := api.ReadFrame(in)
	if err != nil {
		return result, interrupted(err)
	}
	if err := json.Unmarshal(raw, &request); err != nil {
		return result, fmt.Errorf("read the request: %w", err)
	}
	key := cacheKey(request.Stack, request.Context)
	release, err := b.cache.hold(ctx, key, func() { fmt.Fprintln(out, "Waiting for another build from these files") })
	if err != nil {
		return result, err
	}
	defer release()
	if len(b.slots) == atOnce {
		fmt.Fprintf(out, "Waiting: this node runs %d other builds\n", atOnce)
	}
	select {
	case b.slots <- struct{}{}:
		defer func() { <-b.slots }()
	case <-ctx.Done():
		return result, ctx.Err()
	}
	files, err := b.cache.receive(key, in, out)
	if err != nil {
		return result, err
	}
	result.Inputs = api.BuildInputs(request.BuildOptions, request.Platforms, files.list)
	result.ID, err = b.claimTag(ctx, &request, files)
	if err != nil || result.ID != "" {
		return result, err
	}
	begin := time.Now()
	result.ID, err = b.engine.Build(ctx, Job{&request, files}, out)
	if files.damaged.Load() {
		return result, errdefs.ErrUnavailable.WithMessage("a file of the context was damaged on the node's disk")
	}
	b.log.Info("build ended", zap.String("image", request.Image()), zap.Bool("failed", err != nil), zap.Duration("took", time.Since(begin)))
	return result, err
}

// interrupted returns the error for input that ended too early.
func interrupted(err error) error {
	return errdefs.ErrUnavailable.WithMessage("receive the context: " + err.Error())
}

// patience is how long a client may send nothing while the node waits for it: others wait for its context.
const patience = time.Minute

// impatient closes its reader if a read takes longer than patience.
type impatient struct{ io.ReadCloser }

func (r impatient) Read(p []byte) (int, error) {
	defer time.AfterFunc(patience, func() { _ = r.Close() }).Stop()
	return r.ReadCloser.Read(p)
}

// output sends frames to the client. What is written to it is progress.
type output struct {
	mu sync.Mutex
	w  io.Writer
}

func (o *output) frame(kind api.FrameKind, payload []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return api.WriteFrame(o.w, kind, payload)
}

func (o *output) json(kind api.FrameKind, v any) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return api.WriteFrameJSON(o.w, kind, v)
}

func (o *output) Write(p []byte) (int, error) {
	if err := o.frame(api.FrameStderr, p[:min(len(p), api.MaxFrame)]); err != nil {
		return 0, err
	}
	return len(p), nil
}
