package executor

import (
	"context"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

// fullHost is a daemon on which every name of a network is taken.
type fullHost struct{ Host }

func (fullHost) CheckNetworkName(context.Context, string) error { return errdefs.ErrAlreadyExists }

func (fullHost) NoteRefusal(api.AuditEntry, error) {}

// textLog is a Journal that keeps the texts of the events.
type textLog struct {
	Journal
	strings.Builder
}

func (l *textLog) Log(event api.DeploymentEvent) { l.WriteString(events.Entry(event).String() + "\n") }

func newExecution(log *textLog) *execution {
	stack := &compose.Stack{Name: "shop", Semantics: compose.ComposeSemantics}
	cluster := &Cluster{Leader: control.New(control.Config{Store: store.New(), Log: zap.NewNop()}), Host: fullHost{}}
	return &execution{cluster: cluster, stack: stack, logger: &eventLogger{journal: log}}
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
