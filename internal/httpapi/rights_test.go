package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/daemon/features"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// world is a test cluster with two stacks, shop and blog. Each stack has a service, a secret, a config, a
// network and a volume, all named after the stack. Each world has its own API server.
type world struct {
	t       testing.TB
	node    *fakeNode
	logs    *fakeLogs
	hub     *events.Hub
	handler http.Handler
}

func newWorld(t testing.TB) *world {
	t.Helper()
	w := &world{t: t, node: newFakeNode(zap.NewNop()), logs: &fakeLogs{}, hub: events.NewHub()}
	if _, err := w.node.Init(t.Context(), api.InitRequest{}); err != nil {
		t.Fatal(err)
	}
	if err := w.node.store.Update(t.Context(), func(tx *store.Tx) error {
		for n := range tx.Nodes.All() {
			n = api.Clone(n)
			n.Features = api.Features()
			return tx.Put(n)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	w.node.addContentStore(t)
	w.handler = w.on(w.node, emptyEngine(t))
	for _, stack := range []string{"shop", "blog"} {
		for _, kind := range []string{"secrets", "configs", "services", "networks"} {
			path := "/" + kind + "/create"
			if kind == "networks" {
				path = "/shoal/networks/create"
			}
			if status, body := w.call("", "POST", path, object(kind, stack, stack)); status != 201 {
				t.Fatalf("%s of %s: %d %s", kind, stack, status, body)
			}
		}
	}
	for _, stack := range []string{"shop", "blog"} {
		if status, body := w.call("", "POST", "/shoal/quotas", fmt.Sprintf(`{"Stack":%q,"Tasks":100}`, stack)); status >= 300 {
			t.Fatalf("quota of %s: %d %s", stack, status, body)
		}
	}
	if err := w.node.store.Update(t.Context(), func(tx *store.Tx) error {
		volume := func(stack string) *api.Volume {
			return &api.Volume{Meta: api.Meta{ID: stack}, Name: stack, Labels: map[string]string{api.StackLabel: stack}}
		}
		receiver := &api.Receiver{Meta: api.Meta{ID: "ops"}, ReceiverSpec: api.ReceiverSpec{Name: "ops", Type: api.ReceiverWebhook, URL: secret.New("http://127.0.0.1:9")}}
		cl := api.Clone(tx.Cluster())
		cl.ExtraTokens = []api.JoinToken{{ID: "spot", Role: swarm.NodeRoleWorker}}
		err := errors.Join(tx.Put(receiver), tx.Put(cl))
		for _, stack := range []string{"shop", "blog"} {
			err = errors.Join(err, tx.Put(volume(stack)),
				tx.Put(&api.GitStack{Meta: api.Meta{ID: stack}, GitSpec: api.GitSpec{Stack: stack}}),
				tx.Put(&api.Hook{Meta: api.Meta{ID: stack}, HookSpec: api.HookSpec{Name: stack, Stack: stack}, Secret: secret.New("x")}))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if status, body := w.call("", "POST", "/shoal/registries", `{"Host":"docker.io","Username":"u","Password":"p"}`); status >= 300 {
		t.Fatalf("registry: %d %s", status, body)
	}
	if err := w.node.store.Update(t.Context(), settle); err != nil { // create tasks for the services
		t.Fatal(err)
	}
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), api.Role{Name: "own", Rules: access.BuiltIn()[0].Rules}); err != nil {
		t.Fatal(err)
	}
	return w
}

// on returns the API handler for one of the cluster's managers.
func (w *world) on(n *fakeNode, engine string) http.Handler {
	w.t.Helper()
	h, err := New(Config{
		Endpoints: features.Endpoints(),
		Node:      n, Logs: w.logs, Execs: &echoExec{make(chan string, 10)}, Doctor: fakeDoctor{}, Events: w.hub,
		Monitor: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), DockerHost: engine, Build: testBuild, Log: zap.NewNop(),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return h
}

// emptyEngine starts a fake Docker engine that has no objects and reports success for every request.
func emptyEngine(t testing.TB) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", maxVersion.String())
		body := "{}"
		if strings.HasSuffix(r.URL.Path, "/networks") || strings.HasSuffix(r.URL.Path, "containers/json") {
			body = "[]"
		}
		_, _ = w.Write([]byte(body))
	}))
	t.Cleanup(s.Close)
	return "tcp://" + s.Listener.Addr().String()
}

type anyRepository struct{}

func (anyRepository) Fetch(context.Context, api.GitFetch) (api.GitCommit, error) {
	return api.GitCommit{}, nil
}

// object returns the request body that creates an object in a stack.
func object(kind, name, stack string) string {
	about := fmt.Sprintf(`"Name":%q,"Labels":{%q:%q}`, name, api.StackLabel, stack)
	switch kind {
	case "services":
		return `{` + about + `,"TaskTemplate":{"ContainerSpec":{"Image":"busybox"}},"Mode":{"Replicated":{"Replicas":1}}}`
	case "networks":
		return `{` + about + `,"Driver":"overlay"}`
	}
	return `{` + about + `,"Data":"eA=="}`
}

// call sends a request as a local user of the machine, with an optional token.
func (w *world) call(token, method, path, body string) (int, string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Second)
	defer cancel()
	r := httptest.NewRequestWithContext(withCaller(ctx, administrator()), method, path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	rec := httptest.NewRecorder()
	func() {
		defer func() {
			if p := recover(); p != nil && !errors.Is(p.(error), http.ErrAbortHandler) {
				panic(p)
			}
		}()
		w.handler.ServeHTTP(rec, r)
	}()
	return rec.Code, rec.Body.String()
}

func (w *world) token(req api.TokenRequest) string {
	w.t.Helper()
	made, err := clusterapi.CreateToken(w.t.Context(), w.node.Control(), req)
	if err != nil {
		w.t.Fatal(err)
	}
	return made.Secret
}

// ask builds a request to an endpoint for an object in the given stack. If the request is authorized, it
// succeeds, or fails only because the test cluster has nothing else that the request needs.
func ask(w *world, r *route, stack string) (path, body string) {
	path = r.Pattern
	kind := strings.Split(strings.TrimPrefix(path, "/shoal"), "/")[1]
	if kind == "tasks" {
		for t := range w.node.store.View().Tasks.All() {
			if s, ok := w.node.store.View().Services.Get(t.ServiceID); ok && s.Spec.Name == stack {
				path = strings.ReplaceAll(path, "{id}", t.ID)
			}
		}
	}
	name := stack
	if others := map[string]string{"nodes": "n1", "tokens": "a", "roles": "own", "receivers": "ops", "join-tokens": "spot"}; others[kind] != "" {
		name = others[kind]
	}
	path = strings.NewReplacer("{id}", name, "{name}", name, "{ref}", name, "{host}", "docker.io", "{stack}", name, "{name...}", "busybox/json", "{rest...}", "images/busybox/push").Replace(path)
	switch {
	case strings.HasSuffix(r.Pattern, "/create") && kind != "containers" && kind != "volumes":
		body = object(kind, "new", stack)
	case strings.HasSuffix(r.Pattern, "/update") && r.Pattern != "/swarm/update":
		body = object(kind, name, stack)
		if kind == "nodes" {
			body = `{"Role":"manager","Availability":"active"}`
		}
		var version uint64
		v := w.node.store.View()
		for _, o := range []api.Object{first(&v.Services, name), first(&v.Secrets, name), first(&v.Configs, name), first(&v.Nodes, name)} {
			if o != nil && strings.HasPrefix(kind, string(o.Kind())) {
				version = o.GetMeta().Version
			}
		}
		path += fmt.Sprintf("?version=%d", version)
	case strings.HasPrefix(r.Pattern, "/shoal/git-stacks"):
		body = fmt.Sprintf(`{"Stack":%q,"URL":"https://git.example.com/a"}`, stack)
	case r.Pattern == "/shoal/http/dns-providers/{name}":
		w.call("", "POST", "/shoal/http/dns-providers", fmt.Sprintf(`{"Domain":%q,"Method":"delegation","NoTest":true}`, name))
	case r.Pattern == "/shoal/hooks":
		body = fmt.Sprintf(`{"Stack":%q,"Name":"%[1]s_new"}`, stack)
	case r.Pattern == api.HookPath("{id}"):
		path += "?token=x"
	case r.Pattern == "/shoal/quotas":
		body = fmt.Sprintf(`{"Stack":%q,"Tasks":200}`, stack)
	case strings.HasSuffix(r.Pattern, "/replace"):
		body = `{"Data":"eQ=="}`
	case strings.HasSuffix(r.Pattern, "rollback"):
		path += fmt.Sprintf("?to=1&version=%d", first(&w.node.store.View().Services, name).GetMeta().Version)
	case r.Pattern == "/shoal/logs":
		path += "?name=" + stack
	case r.Pattern == "/events":
		path += "?since=1&until=2"
	case strings.HasSuffix(r.Pattern, "logs"), strings.HasSuffix(r.Pattern, "output"):
		path += "?stdout=1"
	case strings.HasSuffix(r.Pattern, "preview") && !strings.Contains(r.Pattern, "/sources/"):
		body = "[]"
		if strings.Contains(r.Pattern, "objects") {
			body = "{}"
		}
	}
	return path, body
}

func first[T api.Object](t *store.Table[T], name string) api.Object {
	if o, ok := t.One(store.ByName, name); ok {
		return o
	}
	return nil
}

// TestRights calls every endpoint with every role, once for an object in the stack shop and once for an
// object in the stack blog. The table in testdata/rights.txt records which role can access which endpoint.
// Adding an endpoint or changing a rule changes the table.
func TestRights(t *testing.T) {
	roles := []struct {
		name string
		api.TokenRequest
	}{
		{"view", api.TokenRequest{Name: "a", Role: access.View}},
		{"view shop", api.TokenRequest{Name: "b", Role: access.View, Stacks: []string{"shop"}}},
		{"deploy", api.TokenRequest{Name: "c", Role: access.Deploy}},
		{"deploy shop", api.TokenRequest{Name: "d", Role: access.Deploy, Stacks: []string{"shop"}}},
		{"dev shop", api.TokenRequest{Name: "g", Role: access.Developer, Stacks: []string{"shop"}}},
		{"admin shop", api.TokenRequest{Name: "e", Role: access.Admin, Stacks: []string{"shop"}}},
		{"admin", api.TokenRequest{Name: "f", Role: access.Admin}},
	}
	var out strings.Builder
	fmt.Fprintf(&out, "%-46s", "")
	for _, r := range roles {
		fmt.Fprintf(&out, "%-12s", r.name)
	}
	out.WriteString("\n")
	w := newWorld(t)
	fresh := w.node.store
	tokens := make([]string, len(roles))
	for i, r := range roles {
		tokens[i] = w.token(r.TokenRequest)
	}
	for _, stack := range []string{"shop", "blog"} {
		status := api.DeploymentStatus{ID: stack, Stack: stack, Phase: api.DeploymentFinished, Result: api.ReleaseSucceeded}
		finished := &api.StoredDeployment{Meta: api.Meta{ID: stack}, Status: status}
		if err := fresh.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(finished) }); err != nil {
			t.Fatal(err)
		}
	}
	var snapshot strings.Builder
	if _, err := fresh.View().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join("testdata", "rights.txt")
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range inOrderOf(string(want), (&server{}).table(features.Endpoints())) {
		if r.Method == "" && r.Who.Rule != endpoint.Engine || r.Method == "HEAD" {
			continue // there is no endpoint to test for this route
		}
		fmt.Fprintf(&out, "%-45s ", r.Method+" "+r.Pattern)
		for _, token := range tokens {
			var lets []string
			for _, stack := range []string{"shop", "blog"} {
				// reset the cluster state, because the previous request may have changed it
				if err := fresh.Restore(strings.NewReader(snapshot.String())); err != nil {
					t.Fatal(err)
				}
				w.node.set(NodeStatus{NodeID: "n", State: swarm.LocalNodeStateActive, ControlAvailable: true}, control.New(control.Config{Store: fresh, Deployments: &deployments.Logs{}, Repositories: anyRepository{}, Log: zap.NewNop()}))
				method := r.Method
				if method == "" {
					method = "POST"
				}
				path, body := ask(w, &r, stack)
				status, answer := w.call(token, method, path, body)
				if r.Pattern == api.HookPath("{id}") { // a webhook is authenticated by its own secret, not by a token
					status, answer = w.call("", method, path, body)
				}
				switch {
				case status == 401:
					t.Fatalf("%s %s: %s", method, path, answer)
				case status != 403 && status != 404:
					lets = append(lets, stack)
				}
			}
			text := strings.Join(lets, "+")
			switch text {
			case "":
				text = "-"
			case "shop+blog":
				text = "yes"
			}
			fmt.Fprintf(&out, "%-12s", text)
		}
		out.WriteString("\n")
	}
	got := strings.ReplaceAll(out.String(), " \n", "\n")
	for strings.Contains(got, " \n") {
		got = strings.ReplaceAll(got, " \n", "\n")
	}
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got != string(want) {
		t.Errorf("the rights have changed; look at each line, and write them with -update:\n%s", got)
	}
}

// inOrderOf sorts routes as a recorded table of rights lists them, so that the order of the features does not change
// the table. Routes that are not recorded yet come last.
func inOrderOf(recorded string, table routeTable) routeTable {
	position := func(r route) int {
		if i := strings.Index(recorded, "\n"+r.Method+" "+r.Pattern+" "); i >= 0 {
			return i
		}
		return len(recorded)
	}
	slices.SortStableFunc(table, func(a, b route) int { return position(a) - position(b) })
	return table
}

// TestEngineWho checks which permission each request to the local Docker engine requires.
func TestEngineWho(t *testing.T) {
	for request, want := range map[string]string{
		"GET /_ping":                   "read swarm",
		"GET /info":                    "read swarm",
		"POST /auth":                   "read swarm",
		"GET /distribution/a/b/json":   "read swarm",
		"GET /containers/json":         "read engine",
		"GET /containers/x/logs":       "read engine",
		"GET /images/a/b:c/json":       "read engine",
		"GET /volumes/x":               "read engine",
		"GET /networks":                "read engine",
		"GET /exec/x/json":             "read engine",
		"GET /containers/x/archive":    "exec engine", // this endpoint can read files in the container, such as secrets
		"HEAD /containers/x/archive":   "exec engine",
		"GET /containers/x/export":     "exec engine",
		"GET /containers/x/attach/ws":  "exec engine",
		"GET /images/get":              "exec engine",
		"GET /new/thing":               "exec engine",
		"POST /containers/x/exec":      "exec engine",
		"POST /exec/x/start":           "exec engine",
		"POST /containers/x/attach":    "exec engine",
		"POST /containers/create":      "create engine",
		"POST /containers/x/start":     "update engine",
		"PUT /containers/x/archive":    "update engine",
		"POST /build":                  "update engine",
		"POST /session":                "update engine",
		"DELETE /images/x":             "remove engine",
		"POST /volumes/prune":          "update engine",
		"POST /containers/json":        "update engine",
		"GET /containers/x/json/../..": "exec engine",
	} {
		method, path, _ := strings.Cut(request, " ")
		verb, kind := enginePermission(method, path)
		if got := string(verb) + " " + string(kind); got != want {
			t.Errorf("%s: %s, want %s", request, got, want)
		}
	}
}

// TestTokens checks that an invalid token and a forbidden operation produce different errors.
func TestTokens(t *testing.T) {
	w := newWorld(t)
	good := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"shop"}})
	for _, c := range []struct {
		token, method, path, body string
		status                    int
		want                      string
	}{
		{good, "GET", "/services", "", 200, `"shop"`},
		{good, "GET", "/services/blog", "", 404, "service blog not found"},
		{good, "POST", "/services/create", object("services", "x", "blog"), 403, "token ci (role deploy in stack shop) may not create service x of stack blog"},
		{good, "POST", "/services/create", `{"Name":"x","TaskTemplate":{"ContainerSpec":{"Image":"a"}}}`, 403, "which belongs to no stack: label it com.docker.stack.namespace=STACK"},
		{good, "DELETE", "/nodes/n1", "", 403, "may not remove node"},
		{good, "POST", "/containers/create", "{}", 403, "may not create engine"},
		{good, "GET", "/swarm", "", 200, `"JoinTokens":{"Worker":"","Manager":""}`},
		{good[:len(good)-1], "GET", "/services", "", 401, "check that you copied all of it"},
		{good[:len(good)-3] + "aaa", "GET", "/services", "", 401, "no such token"},
		{"eyJhbGciOi", "GET", "/services", "", 401, "must begin with shoal_"},
	} {
		if status, body := w.call(c.token, c.method, c.path, c.body); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s %s: %d %s; want %d %s", c.method, c.path, status, body, c.status, c.want)
		}
	}
	if status, body := w.call("", "DELETE", "/shoal/tokens/ci", ""); status != 204 {
		t.Fatalf("%d %s", status, body)
	}
	if status, body := w.call(good, "GET", "/services", ""); status != 401 || !strings.Contains(body, "no such token") {
		t.Errorf("a removed token: %d %s", status, body)
	}
}

// begun is a response recorder that signals when the response starts.
type begun struct {
	*httptest.ResponseRecorder
	at chan struct{}
}

func (b begun) WriteHeader(status int) {
	b.ResponseRecorder.WriteHeader(status)
	close(b.at)
}

// TestStreamsEndWithRights checks that removing permissions from a role closes the open streams that need
// those permissions.
func TestStreamsEndWithRights(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	r := httptest.NewRequestWithContext(withCaller(t.Context(), administrator()), "GET", "/events", nil)
	r.Header.Set("Authorization", "Bearer "+w.token(api.TokenRequest{Name: "a", Role: "own"}))
	to, ended := begun{httptest.NewRecorder(), make(chan struct{})}, make(chan struct{})
	go func() {
		defer close(ended)
		defer func() { _ = recover() }() // the handler panics to abort the connection
		w.handler.ServeHTTP(to, r)
	}()
	<-to.at
	less := api.Role{Name: "own", Rules: []api.Rule{{Verbs: []string{"read"}, Kinds: []string{"service"}}}}
	if err := clusterapi.SetRole(t.Context(), w.node.Control(), less); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-time.After(10 * time.Second):
		t.Error("the stream goes on")
	}
}

// TestLogsSayWhyTheyEnd checks that a followed log ends with an error message when the client's token is removed.
func TestLogsSayWhyTheyEnd(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	r := httptest.NewRequestWithContext(withCaller(t.Context(), administrator()), "GET", "/services/shop/logs?follow=1&stdout=1&stderr=1&details=1", nil)
	r.Header.Set("Authorization", "Bearer "+w.token(api.TokenRequest{Name: "reader", Role: access.View}))
	to, ended := begun{httptest.NewRecorder(), make(chan struct{})}, make(chan struct{})
	go func() {
		defer close(ended)
		w.handler.ServeHTTP(to, r)
	}()
	<-to.at
	if status, body := w.call("", "DELETE", "/shoal/tokens/reader", ""); status != http.StatusNoContent {
		t.Fatalf("%d %s", status, body)
	}
	select {
	case <-ended:
	case <-time.After(10 * time.Second):
		t.Fatal("the log goes on")
	}
	// Decode the stream as the Docker client does, to get the error that the client would show.
	_, err := stdcopy.StdCopy(io.Discard, io.Discard, to.Body)
	if want := "this stream was closed: token reader was removed: ask an administrator for new credentials"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("the log ends with %v, want %s", err, want)
	}
}
