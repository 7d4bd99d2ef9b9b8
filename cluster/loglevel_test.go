package cluster

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"go.uber.org/zap/zapcore"

	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestChangeOfLeadersIsNotLoggedAsError(t *testing.T) {
	for cause, want := range map[error]zapcore.Level{
		raft.ErrLeadershipTransferInProgress: zapcore.WarnLevel,
		raft.ErrLeadershipLost:               zapcore.WarnLevel,
		syscall.ENOSPC:                       zapcore.ErrorLevel,
	} {
		err := fmt.Errorf("commit: %w", new(Raft).proposalError(cause))
		if got := store.LogLevel(err); got != want {
			t.Errorf("%v is logged at level %s, want %s", err, got, want)
		}
	}
}
