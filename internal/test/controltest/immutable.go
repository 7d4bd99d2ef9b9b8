package controltest

import (
	"encoding/json"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// checkImmutable returns an observer that fails the test during cleanup if the JSON of a stored object has changed.
// api.Clone makes a shallow copy, so a write to a map, slice or pointer of the copy also changes the object that other
// goroutines read. The race detector reports that only if another goroutine happens to read at the same time.
func checkImmutable(t testing.TB) store.Observer {
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		return func(time.Time, api.Object, api.Object) {}
	}
	var mu sync.Mutex
	asStored := map[api.Object]string{}
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		for o, want := range asStored {
			if got := encode(t, o); got != want {
				t.Errorf("stored %s %s was modified in place:\nwas %s\nis  %s", o.Kind(), o.GetMeta().ID, want, got)
			}
		}
	})
	return func(_ time.Time, _, now api.Object) {
		if now != nil {
			mu.Lock()
			defer mu.Unlock()
			asStored[now] = encode(t, now)
		}
	}
}

func encode(t testing.TB, o api.Object) string {
	text, err := json.Marshal(o)
	if err != nil {
		t.Errorf("encode %s %s: %v", o.Kind(), o.GetMeta().ID, err)
	}
	return string(text)
}
