package console

import (
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// shopFixture is a console in front of a fake API with the stack shop, which deploys from git.
type shopFixture struct {
	t       testing.TB
	console http.Handler
	status  int // The status of the last page.
	web     *swarm.Service
	answers map[string]any    // The keys are paths.
	writes  map[string]string // The values are the bodies of the requests that change something.
}

func newShopFixture(t testing.TB) *shopFixture {
	f := &shopFixture{t: t, writes: map[string]string{}, web: &swarm.Service{ID: "shop_web"}}
	f.web.Spec = swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: "shop_web", Labels: map[string]string{api.StackLabel: "shop"}},
		Mode:        swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(1))}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{
			Image: "web:1", Env: []string{"MODE=fast", "DB_PASSWORD=hunter2", "TEXT=a\nb", "BARE"},
		}},
	}
	git := api.GitSpec{Stack: "shop", URL: "https://git.example.com/shop.git", Env: []string{"TAG"}, AgeKeys: "keys"}
	f.answers = map[string]any{
		"/shoal/rights":                    api.Rights{All: true},
		"/shoal/overview":                  api.Overview{},
		"/services":                        []*swarm.Service{f.web},
		"/services/shop_web":               f.web,
		"/shoal/preview":                   []api.Preview{{}},
		"/shoal/stack-previews":            []api.StackPreview{},
		"/shoal/stacks/shop/variables":     []api.VariableStatus{},
		"/shoal/git-stacks/shop":           api.GitStatus{GitStack: api.GitStack{GitSpec: git}},
		"/shoal/services/shop_web/history": []api.RevisionSummary{{Number: 1, Failed: true}},
	}
	var err error
	if f.console, err = New(Config{API: f, Log: zap.NewNop()}); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *shopFixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	path := regexp.MustCompile(`^/v1\.\d+`).ReplaceAllString(r.URL.Path, "")
	answer, ok := f.answers[path]
	switch {
	case r.Method != http.MethodGet && path != "/shoal/preview" && !strings.HasSuffix(path, "/plan"):
		body, _ := io.ReadAll(r.Body)
		f.writes[path], answer = string(body), struct{}{}
	case !ok:
		w.WriteHeader(http.StatusNotFound)
		answer = map[string]string{"message": "not found"}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// open requests a page as a browser without scripts does, and requires that it has the given texts. It submits form,
// unless form is empty.
func (f *shopFixture) open(path, form string, want ...string) string {
	f.t.Helper()
	r := httptest.NewRequestWithContext(f.t.Context(), http.MethodGet, Prefix+path, strings.NewReader(form))
	if form != "" {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	w := httptest.NewRecorder()
	f.console.ServeHTTP(w, r)
	f.status = w.Code
	for _, text := range want {
		if !strings.Contains(html.UnescapeString(w.Body.String()), text) {
			_, content, _ := strings.Cut(w.Body.String(), "<main")
			f.t.Errorf("%s with %q does not show %q: status %d\n%s", path, form, text, w.Code, content)
		}
	}
	return w.Body.String()
}

// hiddenFields returns the hidden fields of a page as a form.
func hiddenFields(page string) string {
	form := url.Values{}
	for _, m := range regexp.MustCompile(`type="hidden" name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	return form.Encode()
}
