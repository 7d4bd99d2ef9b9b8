package command

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/release"
)

func TestVersionCheck(t *testing.T) {
	var wasSent atomic.Bool
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		wasSent.Store(true)
		w.Header()["Server"] = []string{"Docker/0.6.0 (linux)", "Docker/" + r.FormValue("leader") + " (linux)"}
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
		{"POST", "/nodes", "0.5.0", true, false},
		{"POST", "/nodes", "0.5.0", false, true},
		{"GET", "/v1.50/version", "0.5.0", true, false},
		{"GET", "/services/info", "0.5.0", true, true},
		{"GET", "/nodes", "fffd74c", true, true},
		{"GET", "/nodes", "0.6.0", true, false},
		{"POST", "/nodes", "dev", true, false},
		{"POST", "/unknown", "0.5.0", true, true},
	} {
		response, err := c.Do(t.Context(), step.method, step.path+"?leader="+step.leader, nil, nil)
		if err == nil {
			_ = response.Body.Close()
		} else if !strings.Contains(err.Error(), "to 0.6.0 first") {
			t.Fatal(err)
		}
		if isSent := wasSent.Swap(false); isSent != step.isSent || (err != nil) != step.isRefused {
			t.Errorf("%+v: sent: %t, error: %v", step, isSent, err)
		}
	}
}

func TestOldNodeIsNamed(t *testing.T) {
	const (
		before, now  = release.OldestPeer, release.Number
		unknownPath  = `{"message":"page not found","Code":"UnknownEndpoint"}`
		notAllowed   = `{"message":"this connection is not allowed to use the API","Code":"ConnectionNotAllowed"}`
		unknownField = `{"message":"field With is not supported by this version of shoal"}`
	)
	for _, c := range []struct {
		versions []string
		status   int
		body     string
		oldNode  string
	}{
		{[]string{before}, http.StatusNotFound, unknownPath, "own"},
		{[]string{now, before}, http.StatusForbidden, notAllowed, "leader"},
		{[]string{now, before}, http.StatusNotImplemented, unknownField, "leader"},
		{[]string{before, now}, http.StatusNotImplemented, unknownField, ""},
		{[]string{before}, http.StatusForbidden, notAllowed, ""},
		{[]string{before}, http.StatusNotFound, `{"message":"volume db not found"}`, ""},
	} {
		daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := c.body
			switch r.URL.Path {
			case "/info":
				body = `{"Name":"own"}`
			case "/nodes":
				body = `[{},{"Description":{"Hostname":"leader"},"ManagerStatus":{"Leader":true}}]`
			default:
				for _, version := range c.versions {
					w.Header().Add("Server", "Docker/"+version+" (linux)")
				}
				w.WriteHeader(c.status)
			}
			_, _ = io.WriteString(w, body)
		}))
		check := &versionCheck{next: daemon.Client().Transport}
		check.cluster = client.New(daemon.URL, check)
		_, err := check.cluster.NodeData(t.Context(), "n1")
		daemon.Close()
		message := strings.TrimPrefix(err.Error(), "Error response from daemon: ")
		isExpected := strings.Contains(c.body, message)
		if c.oldNode != "" {
			want := "node " + c.oldNode + " still runs " + before + `: upgrade the cluster with "shoal swarm upgrade"`
			isExpected = errdefs.IsNotImplemented(err) && strings.HasSuffix(message, want)
		}
		if !isExpected {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
