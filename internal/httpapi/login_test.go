package httpapi

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/idp"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// acceptLogins sets the cluster's OpenID Connect providers.
func (w *world) acceptLogins(list ...access.Issuer) error {
	w.t.Helper()
	text, err := json.Marshal(list)
	if err != nil {
		w.t.Fatal(err)
	}
	c := w.node.Control()
	cl, err := clusterapi.Swarm(c)
	if err != nil {
		w.t.Fatal(err)
	}
	cl.Spec.Labels = map[string]string{api.OIDCLabel: string(text)}
	return clusterapi.Update(w.t.Context(), c, cl.Version.Index, cl.Spec, swarm.UpdateFlags{})
}

// visit sends a request as a network client that has no certificate.
func (w *world) visit(path string) (int, string) {
	r := httptest.NewRequestWithContext(withCaller(w.t.Context(), caller{way: overNetwork}), "GET", path, nil)
	rec := httptest.NewRecorder()
	w.handler.ServeHTTP(rec, r)
	return rec.Code, rec.Body.String()
}

func TestLogins(t *testing.T) {
	w, p := newWorld(t), idp.Start(t)
	if status, _ := w.visit("/shoal/login"); status != 404 {
		t.Errorf("without a provider: %d", status)
	}
	i := access.Issuer{URL: p.URL, ClientID: idp.ClientID, CA: p.CA, Roles: []string{"group=ops:admin", "group=devs:deploy@shop", "group=devs:nobody"}}
	if err := w.acceptLogins(i); err == nil || !strings.Contains(err.Error(), `role "nobody" for groups=devs: the available roles are view, deploy, developer, admin, own`) {
		t.Errorf("a role that does not exist: %v", err)
	}
	i.Roles[2] = "group=devs:own@blog"
	if err := w.acceptLogins(i); err != nil {
		t.Fatal(err)
	}
	if status, body := w.visit("/shoal/login"); status != 200 || strings.TrimSpace(body) != `{"Issuers":[{"Issuer":"`+p.URL+`","ClientID":"shoal"}]}` {
		t.Errorf("%d %s", status, body)
	}
	if status, _ := w.visit("/services"); status != 401 {
		t.Errorf("without a login: %d", status)
	}

	as := func(groups ...string) string { return p.Token(t, map[string]any{"groups": groups}) }
	for _, c := range []struct {
		token, method, path, body string
		status                    int
		want                      string
	}{
		{as("ops"), "DELETE", "/services/blog", "", 200, ""},
		{as("devs", "x"), "GET", "/services", "", 200, `"shop"`},
		{as("devs"), "POST", "/services/create", object("services", "a", "shop"), 201, ""},
		{as("devs"), "POST", "/services/create", object("services", "b", "blog"), 403, "ann@example.com (roles deploy in stack shop; own in stack blog) may not create service b of stack blog"},
		{as("devs"), "POST", "/swarm/update", "{}", 403, "may not update swarm"},
		{as("sales"), "GET", "/services", "", 403, "ann@example.com has no role in this cluster: no role mapping matches the groups sales; an administrator can assign a role with"},
		{p.Token(t, map[string]any{"aud": "wiki"}), "GET", "/services", "", 401, "expected audience"},
		{p.Token(t, map[string]any{"iss": "https://evil.test"}), "GET", "/services", "", 401, `does not accept logins from the OIDC issuer \"https://evil.test\"`},
	} {
		if status, body := w.call(c.token, c.method, c.path, c.body); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s %s: %d %s; want %d %s", c.method, c.path, status, body, c.status, c.want)
		}
	}
	if err := clusterapi.RemoveRole(t.Context(), w.node.Control(), "own"); err == nil || !strings.Contains(err.Error(), "--oidc-role-rm groups=devs:own") {
		t.Errorf("a role that logins have was removed: %v", err)
	}

	// A user who may change the cluster settings but is not an administrator must not be able to make
	// themselves an administrator.
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), api.Role{Name: "keeper", Rules: []api.Rule{{Verbs: []string{"*"}, Kinds: []string{"swarm"}}}}); err != nil {
		t.Fatal(err)
	}
	i.Roles = []string{"group=ops:admin", "group=keepers:keeper"}
	if err := w.acceptLogins(i); err != nil {
		t.Fatal(err)
	}
	keeper, err := w.node.Control().As(access.Caller{Means: access.Login, Issuer: p.URL, Name: "kim", Groups: []string{"keepers"}, Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	cl, err := clusterapi.Swarm(keeper)
	if err != nil {
		t.Fatal(err)
	}
	cl.Spec.Labels = map[string]string{api.OIDCLabel: strings.Replace(cl.Spec.Labels[api.OIDCLabel], ":keeper", ":admin", 1)}
	if err := clusterapi.Update(t.Context(), keeper, cl.Version.Index, cl.Spec, swarm.UpdateFlags{}); err == nil || !strings.Contains(err.Error(), "managing access control requires the admin role") {
		t.Errorf("kim is an administrator now: %v", err)
	}

	// Open streams repeat this authorization check every second.
	person := access.Caller{Means: access.Login, Issuer: p.URL, Name: "ann", Groups: []string{"ops"}, Expires: time.Now().Add(time.Hour)}
	if _, err := w.node.Control().As(person); err != nil {
		t.Error(err)
	}
	person.Expires = time.Now().Add(-time.Second)
	if _, err := w.node.Control().As(person); err == nil || !strings.Contains(err.Error(), "the login of ann expired at") {
		t.Errorf("after its end: %v", err)
	}
	token := as("ops")
	if err := w.acceptLogins(); err != nil {
		t.Fatal(err)
	}
	if status, body := w.call(token, "GET", "/services", ""); status != 401 {
		t.Errorf("a provider that the cluster accepts no longer: %d %s", status, body)
	}
}
