package logstore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

var errFollowing = errors.New("the log is still being read")

// source is a container whose log is collected.
type source struct {
	id string
	// busy is the lock for copying the log. It is a channel, so that waiting for it can be canceled.
	busy    chan struct{}
	flushes chan chan struct{} // see writer.copyStream
	info    atomic.Pointer[Container]
	// held is the current log file of a running container. It stays readable if a user removes the container.
	held      atomic.Pointer[os.File]
	collected atomic.Int64 // when the log was last copied, in Unix seconds

	running    atomic.Bool // as the worker last saw it
	changed    atomic.Bool // the container has started or exited since info was read
	following  atomic.Bool
	complete   atomic.Bool // the container has exited, and all its lines are stored
	unreadable atomic.Bool // the log driver does not support reading
	removed    atomic.Bool
	forgotten  atomic.Bool
	warned     atomic.Bool
}

func (s *source) hold(f *os.File) {
	if old := s.held.Swap(f); old != nil {
		_ = old.Close()
	}
}

// collect copies a container's new lines. It returns nil if the store has everything that the engine had.
func (c *Collector) collect(ctx context.Context, s *source) error {
	if s.following.Load() && s.running.Load() {
		done := make(chan struct{})
		select {
		case s.flushes <- done:
			<-done
		case <-ctx.Done():
		}
		s.collected.Store(time.Now().Unix())
		return errFollowing
	}
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.store.isOff() {
		s.complete.Store(false)
		s.hold(nil)
		return nil
	}
	if s.forgotten.Load() || s.unreadable.Load() || s.complete.Load() && !s.changed.Load() {
		return nil
	}
	s.complete.Store(false)
	info, err := c.describe(ctx, s)
	if err == nil && !info.Skip {
		err = c.copy(ctx, s, info)
	}
	if errdefs.IsNotImplemented(err) {
		s.unreadable.Store(true)
		return nil
	}
	if err == nil {
		s.complete.Store(!info.Running || info.Skip)
		s.collected.Store(time.Now().Unix())
		s.warned.Store(false)
	}
	return err
}

// describe asks the engine only about a container that has changed. Files are read without the engine if it does not answer.
func (c *Collector) describe(ctx context.Context, s *source) (Container, error) {
	old := s.info.Load()
	if !s.changed.Swap(false) && old != nil {
		return *old, nil
	}
	info, err := c.engine.DescribeLog(ctx, s.id)
	if err != nil {
		s.changed.Store(true)
		if old == nil || old.LogPath == "" && !old.Skip {
			return info, err
		}
		info = *old
		info.Running = s.running.Load()
	}
	if state := c.state.Load(); state != nil && state.Tasks[info.TaskID] != nil {
		info.Service.Stack = state.Tasks[info.TaskID].Revision.Spec.Labels[api.StackLabel]
	} else if old != nil {
		info.Service.Stack = old.Service.Stack
	}
	if info.Running && info.LogPath != "" && info.MaxFiles > 1 {
		if err := c.rotations.add(s.id, filepath.Dir(info.LogPath)); err != nil {
			c.store.warn("cannot watch a log file; reading it through the engine", err)
			info.LogPath, info.Follow = "", true
		}
	}
	s.info.Store(&info)
	return info, nil
}

func (c *Collector) copy(ctx context.Context, s *source, info Container) error {
	if info.LogPath == "" {
		return c.store.newWriter(info).copyStream(ctx, c.engine, nil)
	}
	err := errRotating
	for errors.Is(err, errRotating) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err = c.store.newWriter(info).copyFiles(ctx, s.held.Load())
	}
	if !info.Running {
		s.hold(nil)
		c.rotations.remove(s.id)
	} else if f, err := os.Open(info.LogPath); err == nil {
		s.hold(f)
	}
	return err
}

// follow copies a container's lines through the engine's API, without a timeout, until the container exits.
func (c *Collector) follow(ctx context.Context, s *source) {
	defer s.following.Store(false)
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	if s.forgotten.Load() {
		return
	}
	info, flushes := *s.info.Load(), s.flushes
	if !info.Running {
		flushes = nil
	}
	err := c.store.newWriter(info).copyStream(ctx, c.engine, flushes)
	s.complete.Store(err == nil && !info.Running)
	s.collected.Store(0) // If the container still runs, the next listing starts another stream.
	if err != nil && ctx.Err() == nil {
		c.failed(s, err)
	}
}
