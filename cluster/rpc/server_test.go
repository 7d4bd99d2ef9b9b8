package rpc

import (
	"net/http"
	"testing"

	"go.uber.org/zap"
)

// TestAnEndpointNeedsARule checks that a server rejects an endpoint unless the endpoint specifies who may
// call it and which nodes serve it.
func TestAnEndpointNeedsARule(t *testing.T) {
	for _, e := range []Endpoint{
		Stream{Method: "GET", Path: "/x", Who: 0, Where: Leader}.Handle(http.NotFoundHandler()),
		Stream{Method: "GET", Path: "/x", Who: Nodes, Where: 0}.Handle(http.NotFoundHandler()),
		Stream{Method: "GET", Path: "/x", Who: Nodes, Where: Leader}.Handle(nil),
	} {
		for name, rules := range map[string]Rules{"manager": ManagerRules(nil, nil, nil, nil), "worker": WorkerRules(nil)} {
			if _, err := NewServer(rules, []Endpoint{e}, zap.NewNop()); err == nil {
				t.Errorf("a %s serves %+v", name, e)
			}
		}
	}
}
