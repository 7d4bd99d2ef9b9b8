package httpapi

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/masking"
)

func TestSecretVariablesAreHidden(t *testing.T) {
	engine := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/db/json"):
			_, _ = io.WriteString(w, `{"Config":{"Env":["A=hunter2","B=b"],`+
				`"Labels":{"`+api.SecretVariablesLabel+`":"{\"A\":\"secret://a\"}"}}}`)
		default:
			_, _ = io.WriteString(w, `{"Titles":["PID"]}`)
		}
	})
	w := newWorld(t)
	w.handler = w.on(w.node, engine.host)
	viewer := w.token(api.TokenRequest{Name: "viewer", Role: "view"})
	admin := w.token(api.TokenRequest{Name: "admin", Role: access.Admin})
	deployer := w.token(api.TokenRequest{Name: "deployer", Role: access.Deploy})
	const hidden = `["A=secret://a","B=` + masking.Mask + `"]`
	for _, tt := range []struct{ token, path, want string }{
		{"", "/containers/db/json", "A=hunter2"},
		{admin, "/containers/db/json", "A=hunter2"},
		{deployer, "/containers/db/json", `["A=secret://a","B=b"]`},
		{viewer, "/containers/db/json", hidden},
		{viewer, "/v1.30/containers/db/json?size=1", hidden},
		{viewer, "/containers/linked/db/json", hidden},
		{viewer, "/containers/db/top", "PID"},
		{viewer, "/containers/db/top?ps_args=axe", "require the admin role"},
		{viewer, "/containers/other/top?ps_args=axe", "PID"},
		{admin, "/containers/db/top?ps_args=axe", "PID"},
	} {
		if status, body := w.call(tt.token, "GET", tt.path, ""); !strings.Contains(body, tt.want) {
			t.Errorf("%s: %d %s, want %s", tt.path, status, body, tt.want)
		}
	}
}
