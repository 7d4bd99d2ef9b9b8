package httpapi

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func TestCallOfAHookWhoseTokenWasRemoved(t *testing.T) {
	w := newWorld(t)
	token := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}})
	var h api.HookSummary
	status, body := w.call(token, "POST", "/shoal/hooks", `{"Name":"shop_ci","Stack":"shop"}`)
	if err := json.Unmarshal([]byte(body), &h); err != nil || status >= 300 {
		t.Fatalf("%d %s: %v", status, body, err)
	}
	path := api.HookPath(h.ID) + "?token=" + h.Secret
	if status, body := w.call("", "POST", path, ""); status != http.StatusAccepted {
		t.Errorf("with access: %d %s", status, body)
	}
	if err := clusterapi.RemoveToken(t.Context(), w.node.Control(), "ci"); err != nil {
		t.Fatal(err)
	}
	for _, query := range []string{"", "&wait=10s"} {
		status, body := w.call("", "POST", path+query, "")
		if status != http.StatusConflict || !strings.Contains(body, "token ci was removed") || strings.Contains(body, "shop") {
			t.Errorf("%q: %d %s", query, status, body)
		}
	}
}
