package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/console"
)

// fakeAPI returns a canned response for each request path, and records the requests that it receives.
type fakeAPI struct {
	answers map[string]string
	asked   []string
}

func (f *fakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, path, versioned := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v"), "/")
	if !versioned || !strings.HasPrefix(r.URL.Path, "/v1.") {
		path = strings.TrimPrefix(r.URL.Path, "/")
	}
	f.asked = append(f.asked, path)
	answer, ok := f.answers[path]
	if !ok {
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": "not for you: " + path})
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write([]byte(answer))
}

// show returns the HTML of a web console page as a browser would receive it.
func show(t *testing.T, api *fakeAPI, path string) string {
	t.Helper()
	h, err := console.New(console.Config{API: api, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, console.Prefix+path, nil))
	if w.Code != http.StatusOK {
		t.Errorf("%s: status %d", path, w.Code)
	}
	return w.Body.String()
}

const markup = `<script>alert(1)</script>`

// sample returns a fake API for a small cluster whose user-supplied fields contain HTML markup.
func sample(rights string) *fakeAPI {
	text, _ := json.Marshal(markup)
	h := string(text)
	node := `{"ID":"n1","Spec":{"Role":"manager","Availability":"drain","Labels":{"zone":` + h + `}},"Description":{"Hostname":"h1","Resources":{"NanoCPUs":2000000000}},
		"Status":{"State":"ready"},"ManagerStatus":{"Leader":true,"Reachability":"reachable","Addr":"10.0.0.1:2377"}}`
	service := func(id, name, allow string) string {
		return `{"ID":"` + id + `","Spec":{"Name":"` + name + `","Labels":{"shoal.allow-from":"` + allow + `"},"TaskTemplate":{"Networks":[{"Target":"net1"}],
			"ContainerSpec":{"Secrets":[{"SecretID":"s1"}],"Configs":[{"ConfigID":"c1"}]}}}}`
	}
	return &fakeAPI{answers: map[string]string{
		"shoal/rights": `{"Who":"ann",` + rights + `}`,
		"nodes":        `[` + node + `]`, "nodes/h1": node,
		"services": `[` + service("1", "web", "") + `,` + service("2", "db", "web:5432") + `]`,
		"tasks": `[{"ID":"t1","ServiceID":"1","NodeID":"n1","Slot":1,"DesiredState":"running","Status":{"State":"running"}},
			{"ID":"t2","ServiceID":"1","NodeID":"","Slot":1,"DesiredState":"running","Status":{"State":"pending","Err":` + h + `}}]`,
		"shoal/maintenance":   `{}`,
		"shoal/usage":         `{"Nodes":[{"ID":"n1","Name":"h1","Usage":{"Memory":900,"MemorySize":1000,"CPUs":2,"Disk":1,"DiskSize":4}}],"Tasks":[{"ID":"t1","Node":"n1","Usage":{"Memory":1}}]}`,
		"shoal/disk":          `{"Nodes":[{"ID":"n1","Disk":{"Images":{"Size":1000}}}]}`,
		"info":                `{"Swarm":{"NodeID":"n1"}}`,
		"shoal/doctor":        `[{"Check":"disk","Level":"warn","Subject":"/","Text":` + h + `,"Todo":"remove something"}]`,
		"swarm":               `{"JoinTokens":{"Worker":"SWMTKN-worker","Manager":"SWMTKN-manager"}}`,
		"shoal/networks":      `[{"Id":"net1","Name":"back","Driver":"overlay","Options":{"encrypted":""},"IPAM":{"Config":[{"Subnet":"10.0.1.0/24"}]}}]`,
		"shoal/http/routes":   "[{\"Service\":\"web\",\"Rule\":\"Host(`a.example.com`)\",\"HTTPS\":true,\"Tasks\":1},{\"Service\":\"db\",\"Name\":\"x\",\"Problem\":" + h + "}]",
		"secrets":             `[{"ID":"s1","Spec":{"Name":"password@1","Data":"c2VjcmV0"},"Shoal":{"Version":1,"Retired":true}},{"ID":"s2","Spec":{"Name":"password"},"Shoal":{"Version":2}}]`,
		"configs":             `[{"ID":"c1","Spec":{"Name":"site"}}]`,
		"configs/site":        `{"ID":"c1","Spec":{"Name":"site","Data":"PHNjcmlwdD5hbGVydCgxKTwvc2NyaXB0Pg=="}}`,
		"shoal/tokens":        `[{"Name":` + h + `,"Role":"view"}]`,
		"shoal/roles":         `[{"Name":"view","Rules":[{"Verbs":["read"],"Kinds":["*"]}]}]`,
		"shoal/quotas":        `[{"Stack":"shop","Limits":{"Tasks":10},"Used":{"Tasks":10}}]`,
		"shoal/audit/entries": `{"Number":7,"User":"ci","Means":"token","Action":"update","Kind":"service","Name":"web","Changes":["replicas: 2 → 5"]}` + "\n" + `{"Number":8,"User":"ci","Means":"token","Action":"create","Kind":"service","Name":` + h + `,"Refused":"no"}` + "\n",
	}}
}

func TestPages(t *testing.T) {
	for path, want := range map[string][]string{
		"nodes":         {`href="nodes/h1"`, "leader", `width="90%"`, `width="25%"`, "If it fails, you cannot change the cluster"},
		"nodes/h1?wait": {"draining", "1 task left to drain", "web.1", "its replacement task is pending", "remove something", "Activate", "Demote"},
		"join":          {"shoal swarm join --token SWMTKN-worker 10.0.0.1:2377"},
		"networks":      {"back", "encrypted", "10.0.1.0/24", "web on 5432/tcp", "all clients on the network"},
		"routes":        {"1 route needs attention", `href="https://a.example.com"`},
		"files":         {"password", "uses version 1", `href="configs/site"`},
		"configs/site":  {"Config · 25 B"},
		"access":        {"10 of 10", "full", "read everything"},
		"access/log":    {"replicas: 2 → 5", "refused: no"},
	} {
		got := show(t, sample(`"All":true`), path)
		for _, part := range want {
			if !strings.Contains(got, part) {
				t.Errorf("%s has no %q:\n%s", path, part, got)
			}
		}
		if strings.Contains(got, markup) || strings.Contains(got, "c2VjcmV0") {
			t.Errorf("%s shows markup or a secret:\n%s", path, got)
		}
	}
}

// TestLimited checks that web console pages only request data that the user is allowed to read, because
// denied requests appear in the audit log.
func TestLimited(t *testing.T) {
	for path, c := range map[string]struct{ may, refused string }{
		"nodes":         {"read node", "shoal/usage tasks"},
		"nodes/h1?wait": {"read node", "shoal/usage shoal/disk tasks services shoal/doctor info"},
		"join":          {"read node", "swarm"},
		"networks":      {"read network", "services"},
		"files":         {"read config", "secrets services"},
		"access":        {"read quota", "shoal/tokens shoal/roles"},
	} {
		api := sample(`"Allowed":["` + c.may + `"]`)
		for _, path := range strings.Fields(c.refused) {
			delete(api.answers, path)
		}
		show(t, api, path)
		for _, asked := range api.asked {
			if _, ok := api.answers[asked]; !ok {
				t.Errorf("%s asks for %s", path, asked)
			}
		}
	}
}

// TestLogContinues checks that the next page of the audit log begins where the last one ended.
func TestLogContinues(t *testing.T) {
	api := sample(`"All":true`)
	var lines strings.Builder
	for i := range 51 {
		fmt.Fprintf(&lines, `{"Number":%d,"Action":"update","Kind":"node","Name":"n%[1]d"}`+"\n", 100+i)
	}
	api.answers["shoal/audit/entries"] = lines.String()
	got := show(t, api, "access/log?user=a%26b&before=151")
	first, last := strings.Index(got, "update node n150"), strings.Index(got, "update node n101")
	if first < 0 || last < first || strings.Contains(got, "n100") || !strings.Contains(got, `href="access/log?before=101&amp;user=a%26b"`) || !strings.Contains(got, `href="access/log?user=a%26b"`) {
		t.Error(got)
	}
}

// TestLarge checks that web console pages stay small in a large cluster.
func TestLarge(t *testing.T) {
	api := sample(`"All":true`)
	var services, secrets []string
	for i := range 1000 {
		services = append(services, fmt.Sprintf(`{"ID":"%[1]d","Spec":{"Name":"shop_service-%[1]d","Labels":{"com.docker.stack.namespace":"shop","shoal.allow-from":"stack:shop,service-%[1]d"},
			"TaskTemplate":{"Networks":[{"Target":"net1"}],"ContainerSpec":{"Secrets":[{"SecretID":"s%[1]d"},{"SecretID":"s0"}]}}}}`, i))
		secrets = append(secrets, fmt.Sprintf(`{"ID":"s%[1]d","Spec":{"Name":"secret-%[1]d"}}`, i))
	}
	api.answers["services"] = "[" + strings.Join(services, ",") + "]"
	api.answers["secrets"] = "[" + strings.Join(secrets, ",") + "]"
	for path, want := range map[string]string{"networks": "950 more rules are not shown", "files": "Showing 200. Search to find the other 800.", "files?q=secret-77": "secret-777"} {
		began := time.Now()
		got := show(t, api, path)
		t.Logf("%s: %d KB in %s", path, len(got)>>10, time.Since(began))
		if !strings.Contains(got, want) || len(got) > 1<<20 {
			t.Errorf("%s has %d bytes, and no %q", path, len(got), want)
		}
	}
}
