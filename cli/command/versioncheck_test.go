package command

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/client"
)

func TestVersionCheck(t *testing.T) {
	var wasSent atomic.Bool
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		wasSent.Store(true)
		w.Header()["Server"] = []string{"Docker/0.5.0 (linux)", "Docker/" + r.FormValue("leader") + " (linux)"}
		if r.URL.Path == "/unknown" {
			http.NotFound(w, r)
		}
	}))
	defer daemon.Close()
	c := client.New(daemon.URL, &versionCheck{next: daemon.Client().Transport})
	for _, step := range []struct {
		method, path, leader string
		isSent, isRefused    bool
	}{
		{"POST", "/nodes", "0.4.0", true, false},
		{"POST", "/nodes", "0.4.0", false, true},
		{"GET", "/v1.50/version", "0.4.0", true, false},
		{"GET", "/services/info", "0.4.0", true, true},
		{"GET", "/nodes", "fffd74c", true, true},
		{"GET", "/nodes", "0.5.0", true, false},
		{"POST", "/nodes", "dev", true, false},
		{"POST", "/unknown", "0.4.0", true, true},
	} {
		response, err := c.Do(t.Context(), step.method, step.path+"?leader="+step.leader, nil, nil)
		if err == nil {
			_ = response.Body.Close()
		} else if !strings.Contains(err.Error(), "to 0.5.0 first") {
			t.Fatal(err)
		}
		if isSent := wasSent.Swap(false); isSent != step.isSent || (err != nil) != step.isRefused {
			t.Errorf("%+v: sent: %t, error: %v", step, isSent, err)
		}
	}
}
