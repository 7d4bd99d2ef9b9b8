package docker

import (
	"context"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/builder/steplimit"
)

// thisHost is where builds run.
const thisHost = steplimit.Host("/")

// limitSteps limits the CPU and the memory of BuildKit's steps until stop is called. If the engine's files are not on this
// host, the build runs without limits.
func (bs *Builds) limitSteps(ctx context.Context, memory api.BuildMemory) (stop func()) {
	dir, err := bs.conn.DataDir(ctx)
	if err != nil {
		return func() {}
	}
	watcher, err := steplimit.NewWatcher(thisHost, dir, memory)
	if err != nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		watcher.Run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// explainKill adds the likely cause to the engine's error for a step that was killed.
func explainKill(err error, memory api.BuildMemory) error {
	switch {
	case err == nil || !strings.Contains(err.Error(), "code: 137"):
		return err
	case memory.Bytes > 0:
		return fmt.Errorf("%w; the step was killed, probably because it needs more memory than the node's label %s permits (%d MiB)",
			err, api.BuildMemoryLabel, memory.Bytes>>20)
	}
	return fmt.Errorf("%w; the step was killed, probably because the node has too little free memory: add swap, or give another node the label %s=true",
		err, api.BuildNodeLabel)
}
