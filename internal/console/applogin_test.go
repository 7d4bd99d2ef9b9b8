package console_test

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
)

// appCode admits every user to admin.test and nobody to vault.test. The code is the path to which the browser returns.
func appCode(_ context.Context, _ string, attempt appsession.Attempt) (code string, isPreview bool, _ error) {
	switch attempt.Host {
	case "admin.test":
		return attempt.Back, false, nil
	case "vault.test":
		return "", false, errdefs.ErrPermissionDenied.WithMessage("not your stack")
	}
	return "", false, errdefs.ErrNotFound.WithMessage("no such route")
}

func TestSingleSignOnLeadsOnlyToKnownApps(t *testing.T) {
	x := newWeb(t)
	pageFor := func(app string) string {
		return appsession.ConsolePath + "?" + appsession.Attempt{Host: app, Back: "https://evil.test//inbox"}.Query()
	}
	if status, text, _ := x.open(x.browser, pageFor("admin.test")); status != http.StatusUnauthorized || strings.Contains(text, appsession.ReturnPath) {
		t.Errorf("without a login: %d %s", status, text)
	}
	logIn := "/login/with?" + url.Values{"provider": {x.people.URL}, "back": {pageFor("admin.test")}}.Encode()
	const link = `href="https://admin.test` + appsession.ReturnPath + `?code=%2Finbox"`
	if status, text, _ := x.open(x.browser, logIn); status != http.StatusOK || !strings.Contains(text, link) {
		t.Errorf("after the login: %d %s", status, text)
	}
	for app, want := range map[string]int{"vault.test": http.StatusForbidden, "evil.test": http.StatusNotFound} {
		if status, text, _ := x.open(x.browser, pageFor(app)); status != want || strings.Contains(text, appsession.ReturnPath) {
			t.Errorf("%s: %d %s", app, status, text)
		}
	}
}
