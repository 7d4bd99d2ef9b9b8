package console

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// cannedAPI responds with the JSON text that it has for a path, or with null. It records all requests.
type cannedAPI struct {
	answers  map[string]string
	refuse   bool
	requests string
}

// newCannedAPI returns a cluster with one object of each kind. MARKUP stands for text that users control.
func newCannedAPI() *cannedAPI {
	const volume = `{"Name": "data", "Node": "h1", "NodeID": "n1", "State": "ready", "Services": ["db"], "WantedCopies": 2,
		"Bytes": 2048, "Copies": [{"Node": "h2", "At": "2026-01-02T03:04:05Z", "Problem": "MARKUP"}],
		"Backup": {"Target": "/MARKUP", "Every": 3600000000000}, "Backups": [{"Target": "/MARKUP", "Every": 3600000000000}],
		"Former": [{"Volume": "data.until-1"}],
		"Outcome": {"Kind": "move", "Failed": true, "Text": "MARKUP"}}`
	return &cannedAPI{answers: map[string]string{
		"/shoal/rights":               `{"All": true}`,
		"/shoal/volumes":              "[" + volume + "]",
		"/shoal/volumes/data":         volume,
		"/shoal/volumes/data/backups": `[{"ID": "1-abc", "At": "2026-01-02T03:04:05Z"}, {"ID": "2-def"}]`,
		"/shoal/trash/all":            `[{"Name": "shoal-trash.data", "Volume": "data", "Reason": "MARKUP"}]`,
		"/shoal/registries":           `[{"Host": "registry.test", "Username": "MARKUP"}]`,
		"/shoal/hooks":                `[{"ID": "h", "Name": "push", "Stack": "shop", "Problem": "MARKUP"}]`,
		"/shoal/receivers":            `[{"Name": "ops", "Problem": "MARKUP"}]`,
		"/shoal/policies":             `[{"Name": "MARKUP"}]`,
		"/shoal/tokens":               `[{"Name": "ci", "Role": "MARKUP"}]`,
		"/shoal/alerts": `{"Firing": [{"Kind": "node", "Name": "h3", "Reason": "MARKUP"}],
			"Past": [{"Summary": "MARKUP", "Since": "2026-01-02T03:00:00Z", "Until": "2026-01-02T03:04:05Z"}]}`,
		"/shoal/paths": `{"Nodes": [{"Name": "MARKUP", "Addr": "192.0.2.1"}, {"Name": "h2", "Addr": "192.0.2.2",
			"Status": {"Paths": [{"To": "192.0.2.1", "Kind": "direct", "RTT": 12500000}]}}]}`,
		"/nodes": `[{"ID": "n1", "ShoalVersion": "0.3.0", "ManagerStatus": {"Leader": true}},
			{"ID": "n2", "ShoalVersion": "MARKUP"}]`,
		"/shoal/maintenance": `{"Run": {"Kind": "upgrade", "Version": "0.5.0", "State": "running",
			"Steps": [{"Phase": "done"}, {"Phase": "installing", "Message": "MARKUP"}]}}`,
		"/secrets": `[{"ID": "k", "Spec": {"Name": "MARKUP"}}]`,
		"/services": `[{"Spec": {"Name": "db", "Labels": {"com.docker.stack.namespace": "shop"},
			"TaskTemplate": {"ContainerSpec": {"Secrets": [{"SecretName": "key"}]}}}}]`,
	}}
}

func (c *cannedAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := regexp.MustCompile(`^/v[0-9.]+/`).ReplaceAllString(r.URL.Path, "/")
	c.requests += r.Method + " " + path + " " + r.URL.RawQuery
	answer, known := c.answers[path]
	if r.Method != http.MethodGet {
		body, _ := io.ReadAll(r.Body)
		c.requests += string(body)
		known = known && !strings.HasPrefix(answer, "[") || strings.HasSuffix(path, "/backups")
	}
	c.requests += "\n"
	w.Header().Set("Content-Type", "application/json")
	switch {
	case c.refuse:
		w.WriteHeader(http.StatusForbidden)
		answer = `{"message": "not allowed"}`
	case !known:
		answer = "null"
	}
	_, _ = io.WriteString(w, strings.ReplaceAll(answer, "MARKUP", "<marquee>"))
}

// show returns the page for a path. A path below do/ submits its query as a form.
func (c *cannedAPI) show(t *testing.T, path string) string {
	t.Helper()
	h, err := New(Config{API: c, Log: zap.NewExample()})
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, Prefix+path, nil)
	if strings.HasPrefix(path, "do/") {
		r = httptest.NewRequestWithContext(t.Context(), http.MethodPost, r.URL.Path, strings.NewReader(r.URL.RawQuery))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Body.String()
}

func requireTexts(t *testing.T, what, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("%s does not have %q:\n%s", what, text, got[max(0, strings.Index(got, "<main")):])
		}
	}
}

func TestObjectPages(t *testing.T) {
	for path, want := range map[string][]string{
		"volumes":           {"volumes/data", "services/db", "1 needs attention"},
		"volumes/data?wait": {"1-abc", "damaged", "every 1h", "The move failed", "do/fail-over", "do/undelete"},
		"trash":             {"do/undelete", "do/purge"},
		"registries":        {"registry.test", "do/rotate-registry"},
		"webhooks":          {"/shoal/hooks/h/call", "stack=shop"},
		"alerts":            {"1 alert is firing", "nodes/h3", "4m5s", "do/rotate-receiver"},
		"files":             {"do/rotate-secret", "do/create-secret"},
		"access":            {"do/rotate-token", "do/create-token"},
		"access/policies":   {"do/remove-policy"},
		"nodes":             {"shoal 0.3.0", "different versions", "upgrade to 0.5.0"},
		"maintenance":       {"1 of 2 nodes", "installing", "do/cancel-maintenance"},
		"paths?wait":        {"h2 → ", "12.5 ms"},
	} {
		cluster := newCannedAPI()
		page := cluster.show(t, path)
		requireTexts(t, path, page, append(want, "&lt;marquee&gt;")...)
		if strings.Contains(page, "<marquee>") {
			t.Errorf("%s has the markup of a user", path)
		}

		cluster = newCannedAPI()
		cluster.answers["/shoal/rights"] = `{"Allowed": ["read service", "read node", "read secret", "read token"]}`
		page = cluster.show(t, path)
		requireTexts(t, path, page, "</html>")
		if strings.Contains(page, `action="do/`) || strings.Contains(cluster.requests, "POST") || strings.Contains(cluster.requests, "trash") {
			t.Errorf("%s has a button, or makes a request, that a reader may not use:\n%s", path, cluster.requests)
		}
	}
}

func TestObjectActions(t *testing.T) {
	// Each action has its form, and then texts that its requests must contain.
	cases := map[string][]string{
		"back-up": {"", "POST /shoal/volumes/data/backup"},
		"back-up-to": {
			"target=s3://b&every=1d&keep=7&passphrase=sesame&repeated=sesame&s3-secret-key=k",
			`"Passphrase":"sesame"`, `"Every":86400000000000`, `"Keep":7`, `"S3SecretKey":"k"`,
		},
		"end-backups":         {"target=/b", `"NoSchedule":true,"ScheduleTarget":"/b"`},
		"remove-backup":       {"backup=1-abc", `"Remove":["1-abc"]`},
		"restore-volume":      {"backup=1-abc&replaces=data", "/data/restore", `"Snapshot":"1-abc","Force":true`},
		"move-volume":         {"node=h2", `/move {"Names":["data"],"Node":"h2"}`},
		"fail-over":           {"node=h2", `/failover {"Names":["data"],"Node":"h2"}`},
		"replicate-volume":    {"copies=3&every=1m", `"shoal.copies":"3","shoal.copies.every":"1m"`},
		"cancel-volume":       {"", "/data/cancel"},
		"confirm-volume":      {"", "/data/confirm"},
		"remove-volume":       {"", "DELETE /shoal/volumes/data \n"},
		"undelete":            {"entry=old&replaces=data&to=other", `/old/undelete {"To":"other"}`},
		"purge":               {"entry=old", "DELETE /shoal/trash/old"},
		"create-secret":       {"value=a%0D%0Ab&stack=shop", "/secrets/create", `"Data":"YQpi"`, `namespace":"shop"`},
		"create-config":       {"value=+a+", "/configs/create", `"Data":"IGEg"`},
		"rotate-secret":       {"value=abc", "/secrets/x/", `"Data":"YWJj"`},
		"replace-config":      {"value=abc", "/configs/x/", `"Data":"YWJj"`},
		"remove-secret":       {"", "DELETE /secrets/x"},
		"remove-config":       {"", "DELETE /configs/x"},
		"create-token":        {"role=view&stacks=a,+b&ttl=1s", `"Role":"view","Stacks":["a","b"],"Expiry":1000000000`},
		"rotate-token":        {"keep-old=1d", "/x/rotate keepOld=24h"},
		"token-privileges":    {"allow-add=a&allow-rm=b", `"AddAllow":["a"],"RemoveAllow":["b"]`},
		"remove-token":        {"", "DELETE /shoal/tokens/x"},
		"add-registry":        {"host=r.test&username=u&password=p", "POST /auth", `"Username":"u","Password":"p"`},
		"rotate-registry":     {"host=r.test&username=u&password=q&no-check=on", `"Password":"q"`},
		"remove-registry":     {"host=r.test", "DELETE /shoal/registries/r.test"},
		"create-webhook":      {"updates=stack%3Dshop", `{"Name":"x","Stack":"shop"}`},
		"rotate-webhook":      {"", "POST /shoal/hooks/x/rotate"},
		"remove-webhook":      {"", "DELETE /shoal/hooks/x"},
		"add-receiver":        {"type=slack&url=u&to=hidden", `{"Name":"x","Type":"slack","URL":"u"}`},
		"test-receiver":       {"", "/receivers/x/test"},
		"rotate-receiver":     {"secret=s", `/x/rotate {"Secret":"s"}`},
		"remove-receiver":     {"", "DELETE /shoal/receivers/x"},
		"create-join-token":   {"role=worker&ttl=1s", `{"Role":"worker","TTL":1000000000}`},
		"revoke-join-token":   {"role=worker&id=j", "DELETE ", "/j "},
		"rebalance":           {"", "POST /shoal/rebalance \n"},
		"set-quota":           {"stack=shop&cpus=0.5&tasks=0", `{"Stack":"shop","NanoCPUs":500000000,"Tasks":0}`},
		"remove-quota":        {"stack=shop", "DELETE /shoal/quotas/shop"},
		"remove-role":         {"", "DELETE /shoal/roles/x"},
		"remove-policy":       {"", "DELETE /shoal/policies/x"},
		"create-network":      {"encrypted=on", `"Driver":"overlay"`, `"encrypted":""`},
		"remove-network":      {"", "DELETE /shoal/networks/x"},
		"prune-networks":      {"", "/networks/prune"},
		"rotate-network-keys": {"", "POST ", "rotate"},
		"reboot":              {"node=h2", `/reboot {"Nodes":["h2"]}`},
		"cancel-maintenance":  {"", "/maintenance/cancel"},
		"dismiss-maintenance": {"", "/maintenance/cancel"},
		"verify-audit":        {"", "/audit/check"},
	}
	all := volumeActions()
	for _, more := range []map[string]action{
		secretActions(), tokenActions(), joinActions(), rebalanceActions(), networkActions(), maintenanceArea().actions,
		registryArea().actions, webhookArea().actions, alertArea().actions, accessRuleArea().actions,
	} {
		maps.Copy(all, more)
	}
	for name, a := range all {
		if cases[name] == nil {
			t.Fatalf("the action %s has no test", name)
		}
		form, _ := url.ParseQuery("name=x&volume=data&confirmed=true&" + cases[name][0])
		cluster := newCannedAPI()
		if name == "dismiss-maintenance" {
			cluster.answers["/shoal/maintenance"] = `{"Run": {"Kind": "upgrade", "State": "failed"}}`
		}
		if done := press(t, cluster, name, form); !done.OK {
			t.Errorf("%s: %+v", name, done)
		}
		requireTexts(t, name, cluster.requests, cases[name][1:]...)
		if strings.Contains(cluster.requests, "DELETE") && !a.needsConfirmation() {
			t.Errorf("%s removes something without asking", name)
		}
		if done := press(t, &cannedAPI{refuse: true}, name, form); done.OK || !strings.Contains(done.Text, "not allowed") {
			t.Errorf("%s without the right: %+v", name, done)
		}
	}
}

// TestNothingChangesYet checks confirmation pages and the errors for bad input.
func TestNothingChangesYet(t *testing.T) {
	for path, want := range map[string][]string{
		"restore-volume?volume=data&backup=1-abc":        {"replaced with backup 1-abc", "Service db stops", "--force"},
		"restore-volume?volume=data&target=s3://b":       {`name="s3-secret-key"`, `name="passphrase"`},
		"move-volume?volume=data&node=h2":                {"copied from h1", "Service db stops"},
		"fail-over?volume=data&node=h2":                  {"2026-01-02 03:04:05 UTC", "Node h1 is up"},
		"fail-over?volume=data&node=h3":                  {"h3 has no complete replica"},
		"replicate-volume?volume=data&copies=1&every=5m": {"2 → 1", "are removed"},
		"replicate-volume?volume=data&copies=9&every=5m": {"shoal.copies=9"},
		"back-up-to?volume=data&target=/b&keep=3":        {"older backups are deleted", "--keep 3"},
		"back-up?volume=data&passphrase=a&repeated=b":    {"passphrases differ"},
		"back-up?volume=data&keep=0":                     {"keep &#34;0&#34;"},
		"rotate-secret?name=key":                         {"Service db is updated", "<textarea"},
		"create-token?name=x&role=view&ttl=soon":         {"ttl &#34;soon&#34;"},
		"set-quota?stack=shop&cpus=NaN":                  {"cpus &#34;NaN&#34;"},
	} {
		cluster := newCannedAPI()
		requireTexts(t, path, cluster.show(t, "do/"+path), want...)
		if strings.Contains(cluster.requests, "POST") {
			t.Errorf("%s has sent %s", path, cluster.requests)
		}
	}
}

func TestRebootShowsItsPlan(t *testing.T) {
	cluster := newCannedAPI()
	cluster.answers["/shoal/maintenance/reboot"] = `{"Nodes": [{"Interruptions": [{"Service": "db"}]}]}`
	requireTexts(t, "the page", cluster.show(t, "do/reboot?node=h1"), "Service db is unavailable")
	requireTexts(t, "the request", cluster.requests, `"DryRun":true`)
}

func TestPalette(t *testing.T) {
	cluster := newCannedAPI()
	cluster.answers["/configs"] = "broken"
	requireTexts(t, "the index", cluster.show(t, "palette"), `"stacks/shop"`, `"services/db"`, `"volumes/data"`, `"nodes/n1"`,
		`"access?q=ci"`, `"files?q=%3Cmarquee%3E"`, `"alerts#receiver-ops"`, `"missing":["config"]`)

	cluster = newCannedAPI()
	cluster.answers["/shoal/rights"] = `{"Allowed": ["read registry"]}`
	var index paletteIndex
	if err := json.Unmarshal([]byte(cluster.show(t, "palette")), &index); err != nil || len(index.Entries) != 2 {
		t.Errorf("want one page and one registry, got %+v, %v", index, err)
	}
}

func TestStoredLogs(t *testing.T) {
	cluster := newCannedAPI()
	lines := `{"Stream": "gap", "Text": "log on node h2 is incomplete"}`
	for i := range maxLogLines + 1 {
		at := time.Date(2026, 1, 2, 0, 0, i, 0, time.UTC).Format(time.RFC3339)
		lines += `{"Time": "` + at + `", "Task": "gone.1", "TaskID": "t", "Stream": "stdout", "Text": "panic MARKUP"}`
	}
	cluster.answers["/shoal/logs"] = lines
	const query = "logs?removed=gone&q=panic|fatal&pattern=on&last=between&from=2026-01-01T00:00"
	requireTexts(t, "the page", cluster.show(t, query),
		"gone.1", "<mark>panic</mark> &lt;marquee&gt;", "node h2 is incomplete", "before=2026-01-02T00%3A00%3A01Z")
	requireTexts(t, "the request", cluster.requests, "name=gone", "panic%7Cfatal", "since=2026-01-01T00")

	older := cluster.show(t, query+"&before=2026-01-02T00:00:01Z")
	if n := strings.Count(older, "<mark>"); n != 1 || strings.Contains(older, "Older lines") {
		t.Errorf("the last page has %d lines, or a link to more", n)
	}
	cluster.answers["/shoal/logs"] = `{"Stream": "error", "Text": "disk failed"}`
	requireTexts(t, "the page", cluster.show(t, query), "failed: disk failed")
}

func TestSlowRequestsDoNotDelayPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &visit{Request: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), kept: map[string]cachedResponse{}}
		v.Header.Set("Accept", "text/event-stream")
		calls := 0
		slow := func(context.Context) (int, error) {
			time.Sleep(1500 * time.Millisecond)
			calls++
			return calls, nil
		}
		for second, step := range []struct {
			version string
			want    int
		}{{"a", 0}, {"a", 0}, {"a", 1}, {"a", 1}, {"a", 1}, {"b", 1}, {"b", 1}, {"b", 2}} {
			if got := askInBackground(v, "slow", step.version, time.Hour, slow); got.Value != step.want {
				t.Errorf("second %d: got %+v, want %d", second, got, step.want)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestDismissLeavesANewerRunAlone(t *testing.T) {
	cluster := newCannedAPI()
	if done := press(t, cluster, "dismiss-maintenance", url.Values{}); done.OK || strings.Contains(cluster.requests, "/cancel") {
		t.Errorf("result %+v after the requests %s", done, cluster.requests)
	}
}

func TestRestoreIntoANewVolumeNeverReplaces(t *testing.T) {
	cluster := newCannedAPI()
	form, _ := url.ParseQuery("volume=data&confirmed=true&backup=1-abc&replaces=data&to=data")
	press(t, cluster, "restore-volume", form)
	if !strings.Contains(cluster.requests, "/data/restore") || strings.Contains(cluster.requests, `"Force":true`) {
		t.Errorf("requests: %s", cluster.requests)
	}
}
