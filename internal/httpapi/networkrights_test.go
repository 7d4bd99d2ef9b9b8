package httpapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestStartingManagerHidesOtherStacksNetworks(t *testing.T) {
	w := newWorld(t)
	token := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}})
	w.node.mu.Lock()
	w.node.status.State = swarm.LocalNodeStatePending
	w.node.mu.Unlock()

	if status, body := w.call(token, "GET", "/networks", ""); !strings.Contains(body, `"shop"`) || strings.Contains(body, `"blog"`) {
		t.Errorf("the list: %d %s", status, body)
	}
	if status, body := w.call(token, "GET", "/networks/blog", ""); status != http.StatusNotFound {
		t.Errorf("the network of another stack: %d %s", status, body)
	}
}
