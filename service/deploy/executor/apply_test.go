package executor

import (
	"context"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// fakeCluster has no history, and every name of a network is taken.
type fakeCluster struct{ Cluster }

func (fakeCluster) Releases(context.Context, string) ([]api.Release, error) { return nil, nil }

func (fakeCluster) CreateNetwork(context.Context, network.CreateRequest) (string, error) {
	return "", errdefs.ErrAlreadyExists
}

// textLog is a Journal that keeps the texts of the events.
type textLog struct {
	Journal
	strings.Builder
}

func (l *textLog) Log(event api.DeploymentEvent) { l.WriteString(events.Entry(event).String() + "\n") }

func newExecution(log *textLog) *execution {
	stack := &compose.Stack{Name: "shop", Semantics: compose.ComposeSemantics}
	return &execution{cluster: fakeCluster{}, stack: stack, logger: &eventLogger{journal: log}}
}

func TestNetworkOfDockerCompose(t *testing.T) {
	a := &applier{execution: newExecution(&textLog{}), ids: planner.NewIDs(nil, nil)}
	op := planner.Operation{Network: &compose.Network{}}
	op.Kind, op.Name = api.KindNetwork, "shop_default"
	err := a.createObject(t.Context(), op)
	if err == nil || !strings.Contains(err.Error(), "docker compose -p shop down") {
		t.Errorf("the error does not say what to do: %v", err)
	}
}
