package console

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestDroppedGitFlags(t *testing.T) {
	var current api.GitStatus
	current.GitSpec = api.GitSpec{URL: "https://example.com/a", Profiles: []string{"db"}, EnvFiles: []string{"prod.env"}}
	for repository, want := range map[string]string{current.URL: "", "https://example.com/b": "--env-file --profile"} {
		spec, err := readGitSpec(url.Values{"stack": {"shop"}, "url": {repository}}, &current)
		if got := strings.Join(droppedGitFlags(current.GitSpec, spec), " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", repository, got, err, want)
		}
	}
}

func TestGitCredentialsStayWithTheirServer(t *testing.T) {
	const planned = "Deploy shop"
	f := newShopFixture(t)
	f.answers["/shoal/git-stacks/shop"] = api.GitSpec{Stack: "shop", URL: "https://git.test/shop", Credentials: "forge"}
	f.answers["/shoal/git-stacks/shop/plan"] = api.GitPlan{}
	submit := func(page, repository, want string) string {
		return f.open("deploy-git", hiddenFields(page)+"&stack=shop&credentials=forge&url="+repository, want)
	}
	form := f.open("deploy-git?stack=shop", "")
	submit(form, "https://git.test/renamed", planned)
	for _, repository := range []string{"https://other.test/shop", "https://git.test:8443/shop", "git@other.test:shop"} {
		refusal := submit(form, repository, "the secret forge was removed")
		if strings.Contains(refusal, planned) || strings.Contains(refusal, `value="forge"`) {
			t.Errorf("%s gets the secret", repository)
		}
		submit(refusal, repository, planned)
	}
}

func TestGitSecretNeedsConsentForPlainHTTP(t *testing.T) {
	const (
		sent    = "secret forge is sent unencrypted to http://git.test"
		refused = "Nothing was sent"
		form    = "stack=blog&credentials=forge&url=http://git.test/blog"
	)
	f := newShopFixture(t)
	allow := "&allow-http=" + url.QueryEscape(sent)
	// The fake API has no plan yet, so a request for one would show another error.
	f.open("deploy-git", form, refused, `name="allow-http" value="`+sent+`">`)
	f.open("deploy-git", strings.Replace(form, "git.test", "other.test", 1)+allow, refused)
	f.open("deploy-git", strings.Replace(form, "forge", "other", 1)+allow, refused)

	f.answers["/shoal/git-stacks/blog/plan"] = api.GitPlan{}
	deploy := form + "&do=deploy&" + hiddenFields(f.open("deploy-git", form+allow, "Deploy blog", sent+`" checked>`))
	f.open("deploy-git", deploy, refused)
	if len(f.writes) > 0 {
		t.Errorf("deployed without consent: %v", f.writes)
	}
	f.open("deploy-git", deploy+allow)
	if f.writes["/shoal/git-stacks/blog"] == "" {
		t.Errorf("not deployed with consent: status %d", f.status)
	}

	f.answers["/shoal/git-stacks/blog"] = api.GitSpec{Stack: "blog", URL: "http://git.test/blog", Credentials: "forge"}
	f.open("deploy-git?stack=blog", "", sent+`" checked>`)
}

func TestGitFormUpdatesImagesOnlyOnRequest(t *testing.T) {
	const (
		form    = "stack=blog&url=https://git.test/blog"
		checked = `name="update-images" checked>`
	)
	f := newShopFixture(t)
	f.answers["/shoal/git-stacks/blog/plan"] = api.GitPlan{}
	f.open("deploy-git", "", `name="update-images">`)
	f.open("deploy-git", form, "--resolve-image changed blog")
	f.open("deploy-git", form+"&update-images=on", checked, "--git https://git.test/blog blog")

	stored := api.GitSpec{Stack: "blog", URL: "https://git.test/blog"}
	f.answers["/shoal/git-stacks/blog"] = stored
	f.open("deploy-git?stack=blog", "", checked)
	stored.ResolveImage, stored.Timeout, stored.Build = "never", time.Hour, true
	f.answers["/shoal/git-stacks/blog"] = stored
	f.open("deploy-git", form, "--resolve-image never --timeout 1h0m0s --build blog")
}
