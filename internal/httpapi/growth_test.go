package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/growth"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// large returns a cluster with n services in stacks of ten, each with two tasks, a network, a secret, a config, an
// HTTP route and a published port, and n nodes.
func large(t testing.TB, n int) *world {
	w := newWorld(t)
	w.node.store.Observe(w.hub.Observe)
	for i := range n {
		stack := map[string]string{api.StackLabel: fmt.Sprint("st", i/10)}
		id, about := fmt.Sprintf("%025d", i), swarm.Annotations{Name: fmt.Sprint("x", i), Labels: stack}
		network := &api.Network{Meta: api.Meta{ID: "n" + id}}
		network.Spec.Annotations = about
		s := &api.Service{Meta: api.Meta{ID: "s" + id}, Revision: "r" + id}
		s.Spec = swarm.ServiceSpec{
			Annotations: swarm.Annotations{Name: about.Name, Labels: map[string]string{api.StackLabel: stack[api.StackLabel], api.HTTPLabel: about.Name + ".example.com"}},
			Mode:        swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}},
			TaskTemplate: swarm.TaskSpec{
				Networks: []swarm.NetworkAttachmentConfig{{Target: network.ID}},
				ContainerSpec: &swarm.ContainerSpec{
					Image: "web:1", Secrets: []*swarm.SecretReference{{SecretID: "k" + id, SecretName: about.Name}}, Configs: []*swarm.ConfigReference{{ConfigID: "c" + id, ConfigName: about.Name}},
				},
			},
		}
		s.Endpoint.Ports = []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: uint32(10_000 + i), PublishMode: "ingress"}}
		node := &api.Node{Meta: api.Meta{ID: "m" + id}, Description: swarm.NodeDescription{Hostname: fmt.Sprint("host", i)}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
		objects := []api.Object{network, node, s, &api.Revision{Meta: api.Meta{ID: "r" + id}, ServiceID: s.ID, Spec: s.Spec}}
		for kind, prefix := range map[api.Kind]string{api.KindSecret: "k", api.KindConfig: "c"} {
			objects = append(objects, &api.File{Meta: api.Meta{ID: prefix + id}, Of: kind, Spec: swarm.ConfigSpec{Annotations: about}})
		}
		if i%10 == 0 {
			objects = append(objects, &api.Quota{Meta: api.Meta{ID: "q" + id}, Stack: stack[api.StackLabel]})
		}
		for slot := range 2 {
			objects = append(objects, &api.Task{
				Meta: api.Meta{ID: fmt.Sprint("t", slot, id)}, ServiceID: s.ID, Revision: "r" + id, Slot: slot + 1, NodeID: node.ID, DesiredState: swarm.TaskStateRunning,
				Status:   swarm.TaskStatus{State: swarm.TaskStateRunning, ContainerStatus: &swarm.ContainerStatus{ContainerID: id}},
				Networks: []api.Attachment{{NetworkID: network.ID, Addr: netip.MustParsePrefix("10.0.0.2/24")}},
			})
		}
		if err := w.node.store.Update(t.Context(), func(tx *store.Tx) error {
			for _, o := range objects {
				if err := tx.Put(o); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// asking prepares a benchmark that sends a request to a large cluster. If the path contains N, the request is
// sent once for each service, and the cost of each request must not depend on the number of other services.
func asking(path string, limited bool) growth.Prepare {
	return func(t testing.TB, n int) func() {
		w := large(t, n)
		token := ""
		if limited {
			token = w.token(api.TokenRequest{Name: "ci", Role: access.Deploy, Stacks: []string{"st0"}})
		}
		paths := []string{path}
		if strings.Contains(path, "N") {
			paths = nil
			for i := range n {
				paths = append(paths, strings.ReplaceAll(path, "N", fmt.Sprint(i)))
			}
		}
		return func() {
			for _, p := range paths {
				if status, body := w.call(token, "GET", p, ""); status != 200 {
					t.Fatalf("%s: %d %s", p, status, body)
				}
			}
		}
	}
}

// named converts a request path to a benchmark name. It replaces slashes, because slashes separate the levels
// of benchmark names.
func named(path string) string {
	path, _ = url.QueryUnescape(path)
	return strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", ".")
}

func filter(key, value string) string {
	return "?filters=" + url.QueryEscape(fmt.Sprintf(`{%q:[%q]}`, key, value))
}

// BenchmarkGrowth measures how the requests of docker service ls, ps, inspect and other commands scale with
// the size of the cluster.
func BenchmarkGrowth(b *testing.B) {
	for _, path := range []string{
		"/services", "/services?status=true", "/services" + filter("label", api.StackLabel+"=st0"), "/services/xN",
		"/tasks", "/tasks" + filter("service", "xN"), "/tasks" + filter("node", "host1"),
		"/nodes", "/nodes/hostN", "/secrets", "/secrets/xN", "/configs", "/configs/xN",
		"/shoal/networks", "/shoal/networks/xN", "/networks", "/shoal/quotas", "/shoal/overview", "/shoal/http/routes", "/shoal/disk", "/shoal/usage",
		"/shoal/explain/x1", "/shoal/services/xN/history", "/events?since=1&until=9999999999",
	} {
		b.Run(named(path), func(b *testing.B) { growth.Bench(b, 100, asking(path, false)) })
	}
	for _, path := range []string{"/services", "/tasks", "/secrets", "/shoal/networks"} {
		b.Run("token "+named(path), func(b *testing.B) { growth.Bench(b, 100, asking(path, true)) })
	}
	b.Run("logs", func(b *testing.B) { growth.Bench(b, 100, merging) })
}

// merging prepares a benchmark that merges the logs of n tasks, with ten lines each.
func merging(t testing.TB, n int) func() {
	var sources []serviceapi.LogSource
	logs := map[string][]byte{}
	for i := range n {
		s := source(fmt.Sprint("t", i))
		var lines []logEntry
		for k := range 10 {
			lines = append(lines, logEntry{1, time.Unix(int64(k), int64(i)).UTC().Format("2006-01-02T15:04:05.000000000Z"), "x"})
		}
		sources, logs[s.TaskID] = append(sources, s), frames(api.LogOptions{Timestamps: true}, lines...)
	}
	from := &fakeLogs{open: func(_ context.Context, id string, _ api.LogOptions) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(logs[id])), nil
	}}
	return func() {
		w := httptest.NewRecorder()
		m := &logMerger{logs: from, out: newLogWriter(w, api.LogOptions{}, false)}
		if err := m.once(t.Context(), func() ([]serviceapi.LogSource, bool) { return slices.Clone(sources), true }); err != nil {
			t.Fatal(err)
		}
		const frameHeader = 8
		if got := w.Body.Len(); got != 10*n*(frameHeader+2) {
			t.Fatalf("%d bytes", got)
		}
	}
}
