package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSlowActionReportsItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Minute)
			(&actionAPI{refuse: true}).ServeHTTP(w, r)
		})
		done := press(t, slow, "remove", url.Values{"service": {"web"}, confirmedField: {"true"}})
		if done.OK || !strings.Contains(done.Text, "not allowed") {
			t.Errorf("got %+v", done)
		}
	})
}

func TestFailureAfterTheBrowserHasLeft(t *testing.T) {
	f := newShopFixture(t)
	left, leave := context.WithCancel(t.Context())
	leave()
	r := httptest.NewRequestWithContext(left, http.MethodPost, Prefix+"do/restart", strings.NewReader("service=gone&confirmed=true"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "application/json")
	w := httptest.NewRecorder()
	f.console.ServeHTTP(w, r)
	if w.Code != http.StatusNotFound {
		t.Errorf("status %d: %s", w.Code, w.Body)
	}
	const command = "shoal service restart gone"
	f.answers["/shoal/rights"] = api.Rights{All: true, ID: "other"}
	if strings.Contains(f.open("", ""), command) {
		t.Error("another user sees the failure")
	}
	f.answers["/shoal/rights"] = api.Rights{All: true}
	f.open("", "", command, "not found")
	if strings.Contains(f.open("do/dismiss", "confirmed=true"), command) {
		t.Error("the failure was not dismissed")
	}
}

func TestErrorsHaveTheirStatus(t *testing.T) {
	f := newShopFixture(t)
	for _, c := range []struct {
		path, form string
		want       int
	}{
		{"deploy/gone", "", http.StatusNotFound},
		{"logs?q=(&pattern=on", "", http.StatusBadRequest},
		{"do/unknown", "a=b", http.StatusNotFound},
		{"do/scale", "a=b", http.StatusBadRequest},
		{"deploy-git", "stack=a+b", http.StatusBadRequest},
	} {
		if f.open(c.path, c.form); f.status != c.want {
			t.Errorf("%s: status %d, want %d", c.path, f.status, c.want)
		}
	}
}
