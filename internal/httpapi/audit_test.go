package httpapi

import (
	"errors"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestDeed(t *testing.T) {
	for request, want := range map[string]string{
		"POST /containers/create?name=web":           "create container web",
		"POST /containers/web/stop":                  "stop container web",
		"DELETE /images/a/b:c":                       "remove image a/b:c",
		"POST /images/create?fromImage=nginx&tag=1":  "pull image nginx:1",
		"POST /images/a/b/push":                      "push image a/b",
		"POST /build?t=web:v1":                       "build image web:v1",
		"POST /volumes/prune":                        "prune volume ",
		"POST /services/create":                      "create service ",
		"POST /services/web/update":                  "update service web",
		"POST /swarm/update":                         "update swarm ",
		"POST /shoal/registries":                     "create registry ",
		"POST /shoal/rebalance":                      "rebalance  ",
		"DELETE /shoal/registries/r.example.com":     "remove registry r.example.com",
		"GET /swarm/unlockkey":                       "read swarm unlockkey",
		"GET /shoal/ui/assets/icon.svg?login":        "login ui ",
		"POST /shoal/secrets/db/replace?version=1":   "replace secret db",
		"POST /containers/web/exec?name=notthisname": "exec container web",
	} {
		method, target, _ := strings.Cut(request, " ")
		u, err := url.Parse(target)
		if err != nil {
			t.Fatal(err)
		}
		action, kind, name := auditActionOf(method, u.Path, u.Query())
		if got := action + " " + kind + " " + name; got != want {
			t.Errorf("%s: %q, want %q", request, got, want)
		}
	}
}

// journal is a fake audit log that records the reason for each denied request.
type journal []string

func (j *journal) Add(e api.AuditEntry) { *j = append(*j, e.Refused) }

func TestRefusalsAreNoted(t *testing.T) {
	for _, test := range []struct {
		method string
		err    error
		want   string
	}{
		{"POST", errdefs.ErrPermissionDenied.WithMessage("ci may not do that"), "ci may not do that"},
		{"GET", errdefs.ErrPermissionDenied.WithMessage("ci may not do that"), "ci may not do that"},
		{"POST", errdefs.ErrConflict.WithMessage("the name web is taken"), "the name web is taken"},
		{"POST", invalid("label %s: wrong", "x=geheim"), "invalid request: label ...: wrong"},
		{"GET", invalid("label x=geheim: wrong"), ""},
		{"POST", errdefs.ErrNotFound.WithMessage("no such service"), ""},
		{"POST", errors.New("disk full"), ""},
		{"POST", &clusterRefusal{&answer{status: 403}}, ""},
		{"POST", nil, ""},
	} {
		j := &journal{}
		(&server{journal: j}).noteRefusal(&request{Request: httptest.NewRequest(test.method, "/v1.50/services/create", nil)}, test.err)
		if got := strings.Join(*j, ", "); got != test.want {
			t.Errorf("%s, %v: noted %q, want %q", test.method, test.err, got, test.want)
		}
	}
}
