package httpapi

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// requestsOf returns a fake source of access logs. Each node returns its log lines with the time at which
// each request ended, and unknown nodes return an error. In follow mode, a node's stream stays open until ctx
// is canceled.
func requestsOf(nodes map[string][]logEntry, later logEntry) *fakeLogs {
	return &fakeLogs{access: func(ctx context.Context, id string, o api.AccessOptions) (io.ReadCloser, error) {
		lines, ok := nodes[id]
		if !ok {
			return nil, errdefs.ErrUnavailable.WithMessage("not connected")
		}
		if !o.Follow {
			return io.NopCloser(bytes.NewReader(frames(api.LogOptions{Timestamps: true}, lines...))), nil
		}
		r, w := io.Pipe()
		context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })
		again := lines[:0:0]
		for _, l := range lines {
			if o.Since != "" && l.at >= o.Since {
				again = append(again, l)
			}
		}
		go func() { _, _ = w.Write(frames(api.LogOptions{Timestamps: true}, append(again, later)...)) }()
		return r, nil
	}}
}

// withNodes creates a test cluster with two additional nodes and a service "web" that has the given labels.
func withNodes(t *testing.T, labels string) *harness {
	h := newHarness(t, noEngine)
	h.found()
	if err := h.node.store.Update(t.Context(), func(tx *store.Tx) error {
		for _, id := range []string{"b", "down"} {
			n := &api.Node{Meta: api.Meta{ID: id}}
			n.Description.Hostname, n.Status.State = "host-"+id, swarm.NodeStateReady
			if err := tx.Put(n); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	body := `{"Name":"web","Labels":{` + labels + `},"TaskTemplate":{"ContainerSpec":{"Image":"busybox:latest"}}}`
	if status, _, answer := h.call("POST", "/services/create", body); status != http.StatusCreated {
		t.Fatalf("create: %d %s", status, answer)
	}
	return h
}

const firstNode = "nodenodenodenodenodenoden"

var routedNodes = map[string][]logEntry{
	firstNode: {{1, at(1), "a1"}, {1, at(4), "a4"}},
	"b":       {{1, at(2), "b2"}, {1, at(5), "b5"}},
}

func TestAccess(t *testing.T) {
	h := withNodes(t, `"shoal.http":"web.test"`)
	*h.logs = *requestsOf(routedNodes, logEntry{})
	for query, want := range map[string]string{
		"":                      "a1\nb2\na4\nb5\n",
		"?tail=3&format=json":   "b2\na4\nb5\n",
		"?tail=0":               "a1\nb2\na4\nb5\n", // All lines are returned because the fake nodes ignore the tail option.
		"?tail=100&since=1h":    "a1\nb2\na4\nb5\n",
		"?follow=0&format=json": "a1\nb2\na4\nb5\n",
	} {
		status, _, body := h.call("GET", "/shoal/services/web/access"+query, "")
		var out, errs bytes.Buffer
		if _, err := stdcopy.StdCopy(&out, &errs, strings.NewReader(body)); err != nil || status != http.StatusOK {
			t.Fatalf("%s: %d %v %s", query, status, err, body)
		}
		if out.String() != want {
			t.Errorf("%s: got %q, want %q", query, out.String(), want)
		}
		if got := errs.String(); got != "warning: access log on node host-down is incomplete: not connected\n" {
			t.Errorf("%s: warnings %q", query, got)
		}
	}
	for query, want := range map[string]string{"?format=xml": "common, combined or json", "?tail=-1": "tail", "?since=soon": "since"} {
		if status, _, body := h.call("GET", "/shoal/services/web/access"+query, ""); status < 400 || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s", query, status, body)
		}
	}
}

// TestAccessFollowed checks that following an access log first returns the latest requests in sorted order,
// and then each new request exactly once, until the service is removed.
func TestAccessFollowed(t *testing.T) {
	t.Parallel()
	h := withNodes(t, `"shoal.http":"web.test"`)
	*h.logs = *requestsOf(routedNodes, logEntry{1, at(9), "new"})
	req, err := http.NewRequestWithContext(t.Context(), "GET", "http://shoal/shoal/services/web/access?follow=1&tail=3", nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := h.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	out, feed := io.Pipe()
	go func() {
		_, err := stdcopy.StdCopy(feed, io.Discard, res.Body)
		_ = feed.CloseWithError(err)
	}()
	const want = "b2\na4\nb5\nnew\nnew\n"
	got := make([]byte, len(want))
	if _, err := io.ReadFull(out, got); err != nil || string(got) != want {
		t.Fatalf("%q, want %q (%v)", got, want, err)
	}
	if status, _, answer := h.call("DELETE", "/services/web", ""); status != http.StatusOK {
		t.Fatalf("remove: %d %s", status, answer)
	}
	if rest, err := io.ReadAll(out); err != nil || len(rest) > 0 {
		t.Errorf("after the end of the service: %q, %v", rest, err)
	}
}

func TestAccessWithoutRoutes(t *testing.T) {
	for labels, want := range map[string]string{
		"": "service web has no HTTP routes",
		`"shoal.canary.of":"shop","shoal.canary":"10%"`: "the requests to both services are in the access log of shop",
	} {
		h := withNodes(t, labels)
		if status, _, body := h.call("GET", "/shoal/services/web/access", ""); status != http.StatusBadRequest || !strings.Contains(body, want) {
			t.Errorf("%d %s, want %q", status, body, want)
		}
	}
}
