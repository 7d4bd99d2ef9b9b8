package console

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestStackFileMasksCredentials(t *testing.T) {
	const credential = "DB_PASSWORD=hunter2 $x ${y}: \"z\"\n#"
	f := newShopFixture(t)
	f.answers["/networks"] = []any{}
	f.web.Spec.TaskTemplate.ContainerSpec.Env = []string{credential, "MODE=fast"}
	f.open("services/shop_web/file?reveal=1", "", "hunter2")
	page := f.open("services/shop_web/file", "", "MODE: fast", "DB_PASSWORD: ${MASKED_")
	if strings.Contains(page, "hunter2") {
		t.Error("the page has the password")
	}
	text := html.UnescapeString(regexp.MustCompile(`(?s)<textarea.*?">(.*)</textarea>`).FindStringSubmatch(page)[1])
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	r.PostForm = url.Values{"text": {text}}
	d, err := readDraft(r)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.load(t.Context(), nil, "shop", func(string) {}); err == nil {
		t.Error("the file can be deployed without the masked value")
	}
	if err := (&console{api: f}).unmask(d, r); err != nil || len(d.Variables) > 0 {
		t.Fatalf("the form asks for %v: %v", d.Variables, err)
	}
	stack, err := d.load(t.Context(), nil, "shop", func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	if env := stack.Services[0].Spec.TaskTemplate.ContainerSpec.Env; !slices.Contains(env, credential) {
		t.Errorf("the service gets %q", env)
	}
}

// Browsers ignore autocomplete="off" on a password field, and may fill in the token that they saved at the login.
func TestVariablesAreNotFilledWithTheLogin(t *testing.T) {
	form := url.Values{"text": {"services: {web: {image: '${DB_PASSWORD:?}'}}"}}
	newShopFixture(t).open("deploy", form.Encode(), `type="password" autocomplete="new-password"`)
}
