package alert

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestRotate(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wrong" {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer server.Close()
	w := controltest.New(t)
	w.Upgraded("node1", true)
	spec := api.ReceiverSpec{Name: "ops", Type: api.ReceiverWebhook, URL: secret.New(server.URL + "/old"), Secret: secret.New("one")}
	w.Put(&api.Receiver{Meta: api.Meta{ID: "r"}, ReceiverSpec: spec, Queue: []api.AlertMessage{{ID: "waiting"}}})
	for _, step := range []struct{ url, secret, refusal, wantPath, wantSecret string }{
		{"", "", "nothing to rotate", "/old", "one"},
		{server.URL + "/wrong", "two", "keeps its old credentials", "/old", "one"},
		{strings.Replace(server.URL, "http:", "https:", 1), "", "another server", "/old", "one"},
		{server.URL + "/new", "", "", "/new", "one"},
		{"", "two", "", "/new", "two"},
	} {
		err := Rotate(t.Context(), w.Control, "ops", api.ReceiverRotation{URL: secret.New(step.url), Secret: secret.New(step.secret)})
		if (err != nil) != (step.refusal != "") || err != nil && !strings.Contains(err.Error(), step.refusal) {
			t.Errorf("%+v: %v", step, err)
		}
		r, _ := w.View().Receivers.Get("r")
		if r.URL.Reveal() != server.URL+step.wantPath || r.Secret.Reveal() != step.wantSecret || len(r.Queue) != 1 {
			t.Errorf("%+v: the receiver has %s, %s and %d messages", step, r.URL.Reveal(), r.Secret.Reveal(), len(r.Queue))
		}
	}
}
