package httpapi

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"shoal/cluster/access"
	"shoal/cluster/api"
	"shoal/cluster/client"
	"shoal/service/compose"
	"shoal/service/deploy"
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
	const hidden = `["A=secret://a","B=b"]`
	for _, tt := range []struct{ token, path, want string }{
		{"", "/containers/db/json", "A=hunter2"},
		{admin, "/containers/db/json", "A=hunter2"},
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

// textOnlyLeader makes the real handlers take references to secrets for text, as a leader of release 0.3.0 does.
type textOnlyLeader struct{ next http.RoundTripper }

func (l textOnlyLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		r = r.Clone(r.Context())
		r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte(api.SecretScheme), []byte("string://"))))
	}
	return l.next.RoundTrip(r)
}

func TestOlderLeaderGetsNoSecretVariables(t *testing.T) {
	const file = "services: {db: {image: db, environment: [A=secret://a], secrets: [a]}}\nsecrets: {a: {environment: A}}"
	s := newShop(t)
	project, err := compose.Load(t.Context(), compose.Input{
		Name: "shop", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir(), Env: map[string]string{"A": "hunter2"},
	})
	s.must(err)
	stack, err := project.Stack("shop")
	s.must(err)
	deployer := deploy.Deployer{Cluster: client.New("http://shoal", textOnlyLeader{s.deployer.Cluster})}
	err = deployer.Deploy(t.Context(), stack, deploy.Options{ResolveImage: deploy.ResolveNever, Detach: true})
	if err == nil || !strings.Contains(err.Error(), "<stdin>:1: service shop_db: the leader runs an older version") {
		t.Errorf("got %v", err)
	}
}
