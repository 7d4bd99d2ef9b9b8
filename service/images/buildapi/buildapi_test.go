package buildapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
)

// nodes simulates the cluster's nodes. A node responds only if it is listed in uses. The data sent to the
// nodes is recorded.
type nodes struct {
	bytes.Buffer
	control.BuiltImages
	uses, connects map[string]time.Time
	permitted      string // the node that may download images, and these images
}

func (n *nodes) ContextUses(_ context.Context, _, _ string, ids []string) map[string]time.Time {
	out := map[string]time.Time{}
	for _, id := range ids {
		if at, ok := n.uses[id]; ok && !time.Now().Before(n.connects[id]) {
			out[id] = at
		}
	}
	return out
}

func (n *nodes) PermitImages(nodeID string, images []api.ImageCopy) func() {
	n.permitted = fmt.Sprint(nodeID, images)
	return func() { n.permitted = "" }
}

func (n *nodes) Build(context.Context, string) (io.ReadWriteCloser, error) { return n, nil }
func (n *nodes) Close() error                                              { return nil }

func cluster(t *testing.T) (*controltest.World, *nodes) {
	w, fake := controltest.New(t), &nodes{uses: map[string]time.Time{}}
	w.Builders = fake
	for name, change := range map[string]func(*api.Node){
		"manager": func(n *api.Node) { n.Role = swarm.NodeRoleManager },
		"a":       func(*api.Node) {},
		"pi":      func(n *api.Node) { n.Description.Platform.Architecture = "aarch64" },
		"paused":  func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause },
		"down": func(n *api.Node) {
			n.Status.State, n.Description.Platform.Architecture = swarm.NodeStateDown, "riscv64"
		},
	} {
		n := &api.Node{Meta: api.Meta{ID: name}, Role: swarm.NodeRoleWorker, Features: api.Features()}
		n.Spec.Availability, n.Status.State = swarm.NodeAvailabilityActive, swarm.NodeStateReady
		n.Description = swarm.NodeDescription{Hostname: name, Platform: swarm.Platform{OS: "linux", Architecture: "x86_64"}}
		change(n)
		w.Put(n)
		fake.uses[name] = time.Time{}
	}
	return w, fake
}

func request(stack string, constraints ...string) api.BuildRequest {
	return api.BuildRequest{BuildSubject: api.BuildSubject{Stack: stack, Service: stack + "_web", Constraints: constraints}, Tag: "0123456789ab", Platform: "linux/amd64"}
}

func TestPlatforms(t *testing.T) {
	w, _ := cluster(t)
	for _, c := range []struct {
		constraints, platforms []string
		want                   string
	}{
		{nil, nil, "[linux/amd64 linux/arm64] [] <nil>"},
		{[]string{"node.role==manager"}, nil, "[linux/amd64] [] <nil>"},
		{nil, []string{"linux/arm64/v8", "linux/s390x"}, "[linux/arm64/v8] [linux/s390x] <nil>"},
		{nil, []string{"linux/s390x"}, "[] [] no node for this service has platform linux/s390x: the nodes have linux/amd64, linux/arm64"},
		{[]string{"node.hostname==paused"}, nil, "[] [] no node can build: no active node meets the service's constraints: node.hostname==paused"},
	} {
		plan, err := buildapi.Plan(t.Context(), w.Control, api.BuildQuestion{BuildSubject: request("shop", c.constraints...).BuildSubject, Platforms: c.platforms})
		if got := fmt.Sprint(plan.Platforms, plan.Skipped, err); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestWhichNodeBuilds(t *testing.T) { synctest.Test(t, whichNodeBuilds) }

func whichNodeBuilds(t *testing.T) {
	w, fake := cluster(t)
	builds := func(want string, r api.BuildRequest) {
		t.Helper()
		if node, _, err := buildapi.Start(t.Context(), w.Control, r); node != want {
			t.Errorf("%q builds, not %s: %v", node, want, err)
		}
	}
	r := request("shop")
	builds("a", r)
	fake.uses["manager"], fake.uses["paused"] = time.Unix(1, 0), time.Unix(2, 0)
	builds("manager", r)
	// The node is still reconnecting, as it would be after a leader change.
	fake.connects = map[string]time.Time{"manager": time.Now().Add(2 * time.Second)}
	builds("manager", r)
	builds("a", request("shop", "node.role==worker"))
	delete(fake.uses, "manager")
	builds("a", r)
	r.Platform = "linux/arm64"
	builds("pi", r)
	delete(fake.uses, "pi")
	_, _, err := buildapi.Start(t.Context(), w.Control, r)
	controltest.WantError(t, err, errdefs.IsUnavailable, "linux/arm64 responds")
}

func TestBuildNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, fake := cluster(t)
		builds := func(want string, r api.BuildRequest) {
			t.Helper()
			if node, _, err := buildapi.Start(t.Context(), w.Control, r); node != want {
				t.Errorf("%q builds, not %s: %v", node, want, err)
			}
		}
		n, _ := w.View().Nodes.Get("paused")
		n = api.Clone(n)
		n.Spec.Labels = map[string]string{api.BuildNodeLabel: "true"}
		w.Put(n)
		fake.uses["a"] = time.Unix(1, 0)
		builds("paused", request("shop"))
		builds("paused", request("shop", "node.role==manager"))
		other := request("shop")
		other.Platform = "linux/arm64"
		builds("pi", other)
		delete(fake.uses, "paused")
		builds("manager", request("shop", "node.role==manager"))
	})
}

func TestRefusedBuilds(t *testing.T) {
	w, fake := cluster(t)
	w.Upgraded("node1", true)
	shop := w.LimitedTo("shop")
	refused := func(r api.BuildRequest, is func(error) bool, text string) {
		t.Helper()
		_, _, err := buildapi.Start(t.Context(), shop, r)
		if controltest.WantError(t, err, is, text); fake.Len() > 0 {
			t.Fatal("a node got the request")
		}
	}
	refused(request("blog"), errdefs.IsPermissionDenied, "may not")
	r := request("shop")
	r.Service = "blog_web"
	refused(r, errdefs.IsInvalidArgument, "does not have the name prefix of stack")
	r = request("shop")
	r.Tag = "x,nginx:1.25"
	refused(r, errdefs.IsInvalidArgument, "hexadecimal")
	w.Policy("ours", api.PolicySpec{Registries: []string{"ghcr.io/acme"}})
	refused(request("shop"), errdefs.IsPermissionDenied, "only images from ghcr.io/acme")
	w.Policy("ours", api.PolicySpec{MaxSeverity: "high"})
	refused(request("shop"), errdefs.IsPermissionDenied, "are in no registry")
	w.Policy("ours", api.PolicySpec{Registries: []string{api.BuildRegistry + "/shop"}})
	if _, _, err := buildapi.Start(t.Context(), shop, request("shop")); err != nil {
		t.Error(err)
	}
}

func TestNodeGetsOnlyNamedLogins(t *testing.T) {
	w, fake := cluster(t)
	for _, host := range []string{"a", "b", "unnamed"} {
		w.Put(&api.Registry{Meta: api.Meta{ID: "registry-" + host}, Host: host, Auth: secret.New("cluster")})
	}
	r := request("shop")
	r.Logins = map[string]secret.Value{"a": {}, "b": secret.New("client"), "public": {}}
	if _, _, err := buildapi.Start(t.Context(), w.Control, r); err != nil {
		t.Fatal(err)
	}
	var got api.BuildRequest
	if _, raw, err := api.ReadFrame(fake); err != nil || json.Unmarshal(raw, &got) != nil || fmt.Sprint(secret.MapValues(got.Logins, secret.Value.Reveal)) != "map[a:cluster b:client]" {
		t.Errorf("got %v, %v", got.Logins, err)
	}
}

func TestStacksShareNoRepository(t *testing.T) {
	seen := map[string]string{}
	for _, stack := range []string{"a-b", "a_b", "A-b", "a--b", "a"} {
		name := api.BuildRepository(stack, stack+"_web")
		if seen[name] != "" || api.ImageHost(name) != api.BuildRegistry {
			t.Errorf("%s of stack %s is invalid, or also of %q", name, stack, seen[name])
		}
		seen[name] = stack
	}
}
