package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// imageSize is the size of the image layer that does not change between versions. The layer represents an
	// application's libraries.
	imageSize = 200 << 20
	// These are names of images that do not exist in any registry.
	librariesName = "127.0.0.1:9/libraries:latest"
	localName     = "127.0.0.1:9/app:latest"
)

// images measures how long a service on three nodes takes to run an image in which one line has changed. It
// compares fetching the image from the node that built it with pushing the image to a registry.
func images(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 1, 2, func(m *many) error {
		registry, err := m.bed.StartRegistry(ctx)
		if err != nil {
			return err
		}
		dir, err := os.MkdirTemp("", "shoal-bench-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if err := buildLibraries(m.hosts[0]); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM "+librariesName+"\nCOPY code /\n"), 0o644); err != nil {
			return err
		}
		pushed := registry + "/app:latest"
		subjects := []*subject{
			{name: "shoal, from node to node", measure: m.update(dir, "local", localName, nil)},
			{name: "shoal, with push and pull", measure: m.update(dir, "pushed", pushed, func(ctx context.Context) error {
				return m.hosts[0].Push(ctx, localName, pushed)
			})},
		}
		if err := takeTurns(ctx, l.rounds, subjects); err != nil {
			return err
		}
		printTable(
			os.Stdout,
			fmt.Sprintf("Time until three nodes run an image of %d MB with a changed line (%d rounds)", imageSize>>20, l.rounds),
			[]string{"ms"},
			subjects,
		)
		return nil
	})
}

// buildLibraries builds an image with a large layer that cannot be compressed.
func buildLibraries(h *testbed.Host) error {
	dir, err := os.MkdirTemp("", "shoal-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	data := make([]byte, imageSize)
	if _, err := rand.NewChaCha8([32]byte{1}).Read(data); err != nil {
		return err
	}
	err = errors.Join(os.WriteFile(filepath.Join(dir, "libraries"), data, 0o644),
		os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM "+testbed.WebV1+"\nCOPY libraries /\n"), 0o644))
	if err != nil {
		return err
	}
	return h.EngineDocker("build", "-q", "-t", librariesName, dir).Err()
}

// update returns a measurement function. The function builds a new version of the image, publishes the image,
// and makes a global service use it. The build time is not measured.
func (m *many) update(dir, name, image string, publish func(context.Context) error) func(context.Context) ([]float64, error) {
	created := false
	return func(ctx context.Context) ([]float64, error) {
		h := m.hosts[0]
		if err := os.WriteFile(filepath.Join(dir, "code"), []byte(time.Now().String()), 0o644); err != nil {
			return nil, err
		}
		if err := h.EngineDocker("build", "-q", "-t", localName, dir).Err(); err != nil {
			return nil, err
		}
		before, err := m.running(ctx, name, nil)
		if err != nil {
			return nil, err
		}
		begin := time.Now()
		if publish != nil {
			if err := publish(ctx); err != nil {
				return nil, err
			}
		}
		change := []string{"service", "update", "--detach", "--image", image, name}
		if !created {
			change = []string{"service", "create", "--detach", "--mode", "global", "--update-parallelism", "0", "--name", name, image}
			created = true
		}
		if err := h.Shoal(change...).Err(); err != nil {
			return nil, err
		}
		err = testbed.Poll(ctx, convergence, func() error {
			now, err := m.running(ctx, name, before)
			if err == nil && len(now) < len(m.hosts) {
				err = fmt.Errorf("%d tasks of %s run the new image", len(now), name)
			}
			return err
		})
		return []float64{since(begin)}, err
	}
}

// running returns the IDs of a service's running tasks, excluding the IDs in the but parameter.
func (m *many) running(ctx context.Context, service string, but map[string]bool) (map[string]bool, error) {
	tasks, err := m.apis[m.hosts[0]].TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", service))})
	if err != nil && !errdefs.IsNotFound(err) { // the service does not exist yet before the first benchmark round
		return nil, err
	}
	ids := map[string]bool{}
	for _, t := range tasks {
		if t.Status.State == swarm.TaskStateRunning && !but[t.ID] {
			ids[t.ID] = true
		}
	}
	return ids, nil
}
