package httpapi

import (
	"net/http"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// The move and cancel commands also need permission to update the services of the volume's stack. That
// permission is tested in package volumeapi.
func TestMoveAndCancelNeedTheRightToUpdateNodes(t *testing.T) {
	w := newWorld(t)
	operator := api.Role{Name: "operator", Rules: []api.Rule{{Verbs: []string{"read", "update"}, Kinds: []string{"node", "service"}}}}
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), operator); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		token     api.TokenRequest
		forbidden bool
	}{
		{api.TokenRequest{Name: "deploy", Role: "deploy"}, true},
		{api.TokenRequest{Name: "admin-of-shop", Role: "admin", Stacks: []string{"shop"}}, true},
		{api.TokenRequest{Name: "operator", Role: "operator"}, false},
	} {
		token := w.token(c.token)
		for path, sent := range map[string]string{"/shoal/volumes/move": `{"Names":["shop"]}`, "/shoal/volumes/shop/cancel": ""} {
			if status, body := w.call(token, "POST", path, sent); (status == http.StatusForbidden) != c.forbidden {
				t.Errorf("%s, %s: %d %s", c.token.Name, path, status, body)
			}
		}
	}
}
