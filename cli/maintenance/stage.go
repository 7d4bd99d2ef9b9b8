package maintenance

import (
	"context"
	"io"
	"math"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	stageAttempts   = 4
	stageRetryDelay = 2 * time.Second
)

// Stage sends a file of a release to nodes. It repeats an upload that a change of the leader has interrupted, because the
// managers cannot repeat a stream.
func Stage(ctx context.Context, cluster *client.Client, params endpoint.StageParams, content io.ReaderAt) error {
	for attempt := 1; ; attempt++ {
		_, err := cluster.StageUpgrade(ctx, params, io.NewSectionReader(content, 0, math.MaxInt64))
		// A manager that knows no leader answers with status 500, as in Docker Swarm.
		mayBeElection := errdefs.IsUnavailable(err) || errdefs.IsInternal(err)
		if !mayBeElection || attempt == stageAttempts || !notify.Sleep(ctx, stageRetryDelay) {
			return err
		}
	}
}
