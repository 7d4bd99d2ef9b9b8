package swarm

import (
	"context"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/progress"
	shoalclient "github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
)

// restartingDaemon is unreachable until a time, and then has completed the rotation.
type restartingDaemon struct {
	client.APIClient
	backAt time.Time
}

func (d restartingDaemon) SwarmInspect(context.Context) (swarm.Swarm, error) {
	if time.Now().Before(d.backAt) {
		//nolint:staticcheck // SA1019: Docker's client has no other way to create this error.
		return swarm.Swarm{}, client.ErrorConnectionFailed("unix:///shoal.sock")
	}
	return swarm.Swarm{}, nil
}

func (restartingDaemon) NodeList(context.Context, swarm.NodeListOptions) ([]swarm.Node, error) {
	return nil, nil
}

func TestRotationOutlastsARestartOfTheDaemon(t *testing.T) {
	for downtime, wantError := range map[time.Duration]bool{2 * time.Second: false, 2 * command.UnreachableFor: true} {
		synctest.Test(t, func(t *testing.T) {
			daemon := restartingDaemon{backAt: time.Now().Add(downtime)}
			changes := shoalclient.New("http://shoal", inprocess.Transport{Handler: http.NotFoundHandler()}).Changes()
			if _, err := awaitRotation(t.Context(), daemon, changes, progress.NewRotation(io.Discard)); (err != nil) != wantError {
				t.Errorf("with a daemon that is down for %s: %v", downtime, err)
			}
		})
	}
}
