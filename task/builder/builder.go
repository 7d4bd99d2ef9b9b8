// Package builder builds images on a node, from files that a client sends.
package builder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/builder/dockerfile"
)

// maxConcurrentBuilds limits how many builds a node runs at the same time, because builds compete with the node's tasks.
// Receiving a build context counts as a build, because its file list is held in memory and its files cannot
// be removed to free disk space.
const maxConcurrentBuilds = 2

// Job is a build whose files are on this node.
type Job struct {
	*api.BuildRequest
	Files *Files
	// Memory limits each step of the build.
	Memory api.BuildMemory
	// RepositoryImage implements the method of dockerfile.Node.
	RepositoryImage func(context.Context, dockerfile.Repository) (string, error)
}

// Engine builds images.
type Engine interface {
	// Build builds an image and returns its ID. It returns errdefs.ErrUnavailable if the engine did not respond.
	Build(ctx context.Context, job Job, progress io.Writer) (id string, err error)
	// Image returns the image that a name refers to, and which of the given image IDs exist.
	Image(ctx context.Context, name string, ids []string) (api.NodeImage, error)
	// BuildCache lists the records of the engine's build cache.
	BuildCache(ctx context.Context) ([]CacheRecord, error)
	// PruneBuildCache removes cache records in the given order, except those that are in use or have children.
	PruneBuildCache(ctx context.Context, ids []string) error
}

// Config configures a Builder.
type Config struct {
	Engine Engine
	// Dir has the history of builds, and Contexts is the content store for build contexts. Both are created when needed.
	Dir, Contexts string
	// Disk returns the size and usage of the file system that contains a directory.
	Disk func(dir string) (api.FileSystem, error)
	// CopyImage gets an image from other nodes.
	CopyImage func(ctx context.Context, image api.ImageCopy) error
	Git       Git
	// KeepImage protects an image from garbage collection until release is called.
	KeepImage func(name string) (release func())
	// EngineDisk measures the file system that holds the engine's data.
	EngineDisk func(ctx context.Context) (api.FileSystem, error)
	// MissingStacks asks the leader which of the given stacks do not exist.
	MissingStacks func(ctx context.Context, stacks []string) ([]string, error)
	// Metered reports whether the node is on a metered connection.
	Metered func() bool
	// Memory returns the node's memory limit for builds. It may be nil.
	Memory func() api.BuildMemory
	Log    *zap.Logger
}

// Builder runs the builds of a node.
type Builder struct {
	engine    Engine
	copyImage func(ctx context.Context, image api.ImageCopy) error
	keepImage func(name string) (release func())
	git       Git
	memory    func() api.BuildMemory
	cache     *cache
	history   *history
	cleaner   *cleaner
	slots     chan struct{}
	// previewSlots limits the builds of preview environments, so that they never take the last slot.
	previewSlots chan struct{}
	tags         tagOwners
	log          *zap.Logger
}

// New returns a Builder.
func New(cfg Config) *Builder {
	log := cfg.Log.Named("builder")
	contexts := newCache(cfg.Contexts, cfg.Disk, log)
	builds := &history{path: filepath.Join(cfg.Dir, historyName), log: log}
	return &Builder{
		engine:       cfg.Engine,
		copyImage:    cfg.CopyImage,
		keepImage:    cfg.KeepImage,
		git:          cfg.Git,
		memory:       cfg.Memory,
		cache:        contexts,
		history:      builds,
		cleaner:      &cleaner{cfg: cfg, contexts: contexts, history: builds, log: log},
		slots:        make(chan struct{}, maxConcurrentBuilds),
		previewSlots: make(chan struct{}, maxConcurrentBuilds-1),
		log:          log,
	}
}

// Run periodically removes the build contexts and the build cache that are no longer needed, until ctx is canceled.
func (b *Builder) Run(ctx context.Context) error {
	b.cache.adopt(filepath.Dir(b.history.path))
	for range notify.NowAndEvery(ctx, cleanInterval) {
		b.cleaner.clean(ctx, time.Now())
	}
	return nil
}

// LastUsed returns when this node last received a build context, or the zero time if the node does not have
// the context.
func (b *Builder) LastUsed(stack, context string) time.Time {
	return b.cache.lastUsed(cacheKey(stack, context))
}

// Serve runs one build, using the frame protocol that api.FrameFiles describes. It returns an error only if
// the result cannot be sent to the client.
func (b *Builder) Serve(ctx context.Context, in io.ReadCloser, w io.Writer) error {
	ctx, cancel := context.WithTimeoutCause(ctx, api.MaxBuildTime, fmt.Errorf("a build may take at most %v", api.MaxBuildTime))
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = in.Close() })() // interrupts a blocked read
	out := &output{w: w}
	var pulse sync.WaitGroup
	pulse.Go(func() {
		for range notify.NowAndEvery(ctx, api.BuildHeartbeatInterval) {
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
	in = idleTimeoutReader{in}
	var request api.BuildRequest
	_, raw, err := api.ReadFrame(in)
	if err != nil {
		return result, interrupted(err)
	}
	if err := json.Unmarshal(raw, &request); err != nil {
		return result, fmt.Errorf("read the request: %w", err)
	}
	key := cacheKey(request.Stack, request.Context)
	release, err := b.cache.hold(ctx, key, func() { fmt.Fprintln(out, "Waiting for another build that uses the same files") })
	if err != nil {
		return result, err
	}
	defer release()
	if request.ForPreview {
		select {
		case b.previewSlots <- struct{}{}:
			defer func() { <-b.previewSlots }()
		case <-ctx.Done():
			return result, ctx.Err()
		}
	}
	if len(b.slots) == maxConcurrentBuilds {
		fmt.Fprintf(out, "Waiting: this node runs %d other builds\n", maxConcurrentBuilds)
	}
	select {
	case b.slots <- struct{}{}:
		defer func() { <-b.slots }()
	case <-ctx.Done():
		return result, ctx.Err()
	}
	finish := b.history.begin(request.Stack, key)
	defer finish()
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
	result.ID, err = b.runEngine(ctx, &request, files, out)
	if files.damaged.Load() {
		return result, errdefs.ErrUnavailable.WithMessage("a file of the build context was damaged on the node's disk")
	}
	b.log.Info("build ended", zap.String("image", request.Image()), zap.Bool("failed", err != nil), zap.Duration("took", time.Since(begin)))
	return result, err
}

// runEngine provides the images that a Dockerfile needs, and has the engine build it.
func (b *Builder) runEngine(ctx context.Context, r *api.BuildRequest, files *Files, progress io.Writer) (id string, err error) {
	for _, base := range r.Bases {
		release := b.keepImage(base.Name)
		defer release()
	}
	if err := b.fetchBases(ctx, r, progress); err != nil {
		return "", err
	}
	if files, err = b.buildContexts(ctx, r, files, progress); err != nil {
		return "", err
	}
	repositories := &repositoryImages{builder: b, request: r, progress: progress}
	job := Job{BuildRequest: r, Files: files, RepositoryImage: repositories.store}
	if b.memory != nil {
		job.Memory = b.memory()
	}
	return b.engine.Build(ctx, job, progress)
}

// interrupted returns the error for a client upload that ended too early.
func interrupted(err error) error {
	return errdefs.ErrUnavailable.WithMessage("receive the context: " + err.Error())
}

// clientIdleTimeout is how long a client may stay idle while the node waits for its data. The limit is needed because
// other builds may be waiting for the same build context.
const clientIdleTimeout = time.Minute

// idleTimeoutReader is a reader that closes itself if a single read takes longer than the client idle timeout.
type idleTimeoutReader struct{ io.ReadCloser }

func (r idleTimeoutReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(clientIdleTimeout, func() { _ = r.Close() }).Stop()
	return r.ReadCloser.Read(p)
}

// output sends frames to the client. Data passed to Write is sent as build progress.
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
