package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestReadySince checks that each return of a node changes ReadySince, and that nothing else does.
func TestReadySince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 1)
		var last time.Time
		for _, step := range []struct {
			name    string
			hello   Hello
			changes bool
		}{
			{"a node without the field", Hello{}, true},
			{"the same daemon has a new session", Hello{}, false},
			{"the engine is silent", Hello{EngineSilent: "no answer"}, false},
			{"the engine responds again", Hello{}, true},
			{"the engine is down", Hello{EngineError: "no answer"}, false},
			{"the daemon starts without an engine", Hello{EngineError: "no answer", isFirst: true}, false},
			{"the engine is back", Hello{}, true},
			{"the daemon has restarted unnoticed", Hello{isFirst: true}, true},
			{"the host has rebooted unnoticed", Hello{Machine: api.Machine{Boot: "second"}}, true},
		} {
			time.Sleep(time.Millisecond)
			if err := w.hello(t.Context(), "w1", usual, &step.hello); err != nil {
				t.Fatal(err)
			}
			n, _ := w.store.Node("w1")
			if changed := !n.ReadySince.Equal(last); changed != step.changes {
				t.Errorf("%s: ReadySince has changed: %t", step.name, changed)
			}
			last = n.ReadySince
		}
	})
}
