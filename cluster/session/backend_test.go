package session

import (
	"bytes"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Nodes keep connections away from a new task that does not listen yet, so they must learn about it.
func TestBackendWithoutPorts(t *testing.T) {
	v := store.New().View()
	for _, noPorts := range []bool{false, true} {
		data := backendItem(&api.Task{Listening: &api.Listening{NoPorts: noPorts}}, v, "").data
		if bytes.Contains(data, []byte(`"NoPorts":true`)) != noPorts {
			t.Errorf("NoPorts is %t, and the backend is %s", noPorts, data)
		}
	}
}
