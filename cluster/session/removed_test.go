package session

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestOnlyLastingRefusalsAreLoggedAsRemoval(t *testing.T) {
	core, logs := observer.New(zap.ErrorLevel)
	c := &Client{log: zap.New(core)}
	refusal, began := api.WithCode(errors.New("refused"), api.ReasonNodeRemoved), time.Now()
	refuse := func(after time.Duration, wantLogged int) {
		t.Helper()
		c.noteRemoval(refusal, began.Add(after))
		if logs.Len() != wantLogged {
			t.Fatalf("after %s, %d errors are logged, want %d", after, logs.Len(), wantLogged)
		}
	}
	refuse(0, 0)
	c.removed.Store(false) // Another manager has accepted the node.
	refuse(time.Hour, 0)
	refuse(time.Hour+removalDelay, 1)
	refuse(2*time.Hour, 1)
}
