package logstore

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/task"
)

// removeTimeout is how long the removal of a container waits for its log to be stored.
const removeTimeout = 30 * time.Second

// Observe returns an executor that tells the Collector what the worker learns about containers, and that stores a
// container's log before it removes the container. The worker lists the containers every minute, so the Collector
// needs no timer.
func (c *Collector) Observe(x task.Executor) task.Executor { return observed{x, c} }

type observed struct {
	task.Executor
	collector *Collector
}

func (o observed) List(ctx context.Context, clusterID string) ([]task.Container, error) {
	c := o.collector
	before := c.all()
	found, err := o.Executor.List(ctx, clusterID)
	if err != nil {
		return nil, err
	}
	listed := map[string]bool{}
	for _, container := range found {
		listed[container.ID] = true
		c.saw(container.ID, container.Phase)
	}
	for _, s := range before {
		if !listed[s.id] {
			c.sawRemoved(s)
		}
	}
	c.listed.Store(true)
	c.pruneDue.Notify()
	return found, nil
}

func (o observed) Inspect(ctx context.Context, id string) (*task.Container, error) {
	container, err := o.Executor.Inspect(ctx, id)
	if err == nil {
		o.collector.saw(id, container.Phase)
	} else if s := o.collector.find(id); s != nil && errdefs.IsNotFound(err) {
		o.collector.sawRemoved(s)
	}
	return container, err
}

func (o observed) Start(ctx context.Context, id string) error {
	err := o.Executor.Start(ctx, id)
	if err == nil {
		o.collector.saw(id, task.Running)
	}
	return err
}

// Remove removes the container even if its log cannot be stored, because that frees space on a full disk.
func (o observed) Remove(ctx context.Context, id string) error {
	s := o.collector.find(id)
	if s == nil { // The container has never started.
		return o.Executor.Remove(ctx, id)
	}
	limited, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	lost := o.collector.collect(limited, s)
	if errdefs.IsUnavailable(lost) && limited.Err() == nil {
		return lost // The worker tries again when the engine is back.
	}
	err := o.Executor.Remove(ctx, id)
	if err == nil {
		o.collector.forget(s, lost)
	}
	return err
}

func (c *Collector) saw(id string, phase task.Phase) {
	if phase == task.Created {
		return
	}
	s, isRunning := c.findOrAdd(id), phase == task.Running
	if s.running.Swap(isRunning) != isRunning {
		s.changed.Store(true)
	}
	if s.changed.Load() || !s.complete.Load() && time.Since(time.Unix(s.collected.Load(), 0)) >= collectInterval {
		c.due.Add(id)
	}
}

func (c *Collector) sawRemoved(s *source) {
	s.running.Store(false)
	s.removed.Store(true)
	c.due.Add(s.id)
}
