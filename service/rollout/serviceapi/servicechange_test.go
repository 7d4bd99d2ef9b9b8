package serviceapi_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// newID matches the ID of an object. A new object gets a different ID in each request.
var newID = regexp.MustCompile(`\b[0-9a-z]{25}\b`)

// TestPreviewAgrees deploys random services as two different callers. The result of each real request must
// match the dry run word for word, up to the first rejected request, where a deployment stops.
func TestPreviewAgrees(t *testing.T) {
	const steps = 600
	reasons := map[string]bool{} // The reasons why requests were rejected, with names and numbers removed.
	for seed := range uint64(3) {
		w, facts := controltest.NewPolicyWorld(t)
		random := rand.New(rand.NewPCG(seed, 2))
		g := &requests{random, randomSurroundings(w)}
		callers := []*control.Control{w.Control, w.LimitedTo("shop")}
		accepted := 0
		for step := range steps {
			c := callers[random.IntN(len(callers))]
			facts.Signed[controltest.DigestFor("ghcr.io/acme/web:1")] = random.IntN(2) == 0
			var wishes []api.PreviewRequest
			for range 1 + random.IntN(4) {
				wishes = append(wishes, g.wish(w))
			}
			asked := slices.Clone(wishes)
			previews, err := serviceapi.Preview(t.Context(), c, asked)
			if err != nil {
				t.Fatal(err)
			}
			for i, wish := range wishes {
				got := ""
				if err := deploy(c, t, w, wish); err != nil {
					got = err.Error()
				}
				if withoutIDs(got) != withoutIDs(previews[i].Refused) {
					t.Fatalf("seed %d, step %d, request %d of %d by %v:\n%+v\npreview: %s\nrequest: %s", seed, step, i+1, len(wishes), c.CallerName(), wish, previews[i].Refused, got)
				}
				if got != "" {
					reasons[strings.Join(strings.FieldsFunc(got, func(r rune) bool { return r < 'a' || r > 'z' }), " ")] = true
					break
				}
				accepted++
			}
		}
		if accepted < steps/5 {
			t.Errorf("seed %d: only %d requests were accepted", seed, accepted)
		}
	}
	if len(reasons) < 40 {
		t.Errorf("only %d reasons to refuse something: %q", len(reasons), slices.Sorted(maps.Keys(reasons)))
	}
}

// withoutIDs removes the IDs of new services from a message, because they differ between a dry run and the
// real request. A dry run omits IDs that are in parentheses.
func withoutIDs(text string) string {
	return strings.ReplaceAll(newID.ReplaceAllString(text, "ID"), " (ID)", "")
}

// deploy sends the real request that corresponds to a dry run request.
func deploy(c *control.Control, t *testing.T, w *controltest.World, wish api.PreviewRequest) error {
	if wish.Remove {
		return serviceapi.Remove(t.Context(), c, wish.ID)
	}
	if wish.ID == "" {
		_, err := serviceapi.Create(t.Context(), c, wish.Spec, "")
		return err
	}
	u := serviceapi.UpdateRequest{Spec: wish.Spec}
	if s, ok := w.View().Services.Get(wish.ID); ok {
		u.Version = s.Version
	}
	return serviceapi.Update(t.Context(), c, wish.ID, u)
}

// randomSurroundings creates the networks, secrets and other objects that the random services use, and
// returns the IDs of the secrets.
func randomSurroundings(w *controltest.World) []string {
	w.Ports.Taken = map[string]string{"tcp/9999": "process 1 (sshd)", "tcp/30001": "x", "udp/30000": "y"}
	inner := controltest.Overlay("inner")
	inner.Internal = true
	shop := controltest.Overlay("shop_net")
	shop.Labels = map[string]string{api.StackLabel: "shop"}
	for _, n := range []network.CreateRequest{controltest.Overlay("front"), inner, shop} {
		w.CreateNetwork(n)
	}
	var secretIDs []string
	for _, stack := range []string{"shop", "blog"} {
		id, err := secrets.CreateSecret(w.T.Context(), w.Control, swarm.SecretSpec{Annotations: swarm.Annotations{Name: stack + "_key", Labels: map[string]string{api.StackLabel: stack}}, Data: []byte("x")})
		if err != nil {
			w.T.Fatal(err)
		}
		secretIDs = append(secretIDs, id)
	}
	tasks := 12
	if _, err := serviceapi.SetQuota(w.T.Context(), w.Control, api.QuotaChange{Stack: "shop", Tasks: &tasks, Ports: []api.PortRange{{First: 80, Last: 9000}, {First: 30000, Last: 30010}}}); err != nil {
		w.T.Fatal(err)
	}
	w.Policy("named", api.PolicySpec{Registries: []string{"docker.io", "ghcr.io"}})
	w.Policy("scan", api.PolicySpec{Registries: []string{"docker.io"}, Mode: api.PolicyWarn})
	return secretIDs
}

// requests generates random service requests. Each optional setting is usually omitted, so that many requests
// are accepted.
type requests struct {
	*rand.Rand
	secrets []string
}

func (g *requests) pick(all ...string) string { return all[g.IntN(len(all))] }
func (g *requests) rarely() bool              { return g.IntN(12) == 0 }
func (g *requests) often() bool               { return g.IntN(3) == 0 }

func (g *requests) wish(w *controltest.World) api.PreviewRequest {
	all := slices.Collect(w.View().Services.All())
	if len(all) == 0 || len(all) < 12 && g.IntN(3) > 0 {
		return api.PreviewRequest{Spec: g.spec(fmt.Sprintf("%s_%d", g.pick("shop", "blog"), g.IntN(20)))}
	}
	s := all[g.IntN(len(all))]
	if g.IntN(3) == 0 {
		return api.PreviewRequest{ID: s.ID, Remove: true}
	}
	wish := api.PreviewRequest{ID: s.ID, Spec: g.spec(s.Spec.Name)}
	if !g.rarely() {
		wish.Spec.Mode = s.Spec.Mode
	}
	if g.IntN(3) == 0 { // Start from the stored spec, like a client that reads the service before updating it.
		wish.Spec = specs.Copy(s.Spec)
		wish.Spec.TaskTemplate.ForceUpdate += uint64(g.IntN(2))
	}
	return wish
}

func (g *requests) spec(name string) swarm.ServiceSpec {
	if g.rarely() {
		name = g.pick("a b", "web", strings.Repeat("x", 70))
	}
	stack, _, _ := strings.Cut(name, "_")
	s := controltest.Spec(name, controltest.InStack(stack), controltest.Image(g.pick("busybox", "busybox", "ghcr.io/acme/web:1", "ghcr.io/acme/web:1")))
	box := s.TaskTemplate.ContainerSpec
	if g.rarely() {
		box.Image = g.pick("evil.example.com/x", "A B", "")
	}
	if g.often() {
		var ports []swarm.PortConfig
		for range 1 + g.IntN(2) {
			p := swarm.PortConfig{TargetPort: uint32(80 + g.IntN(2)), PublishedPort: []uint32{0, 0, 80, 443, 8080, 8081, 9999}[g.IntN(7)]}
			if g.rarely() {
				p.Protocol = "udp"
			}
			if g.often() {
				p.PublishMode = swarm.PortConfigPublishModeHost
			}
			ports = append(ports, p)
		}
		controltest.Publish(ports...)(&s)
	}
	for _, n := range []string{"front", "inner", "shop_net", "host", "ingress", "nowhere"} {
		if n == "nowhere" && g.IntN(4) > 0 || g.IntN(8) > 0 {
			continue
		}
		controltest.Joining(n)(&s)
	}
	for _, l := range []struct{ label, value string }{
		{api.HTTPLabel, g.pick("a.test", "b.test", "b.test/x", "*.test", "a b")},
		{api.HTTPLabel + ".tls", g.pick("off", "secret:blog_key", "yes")},
		{api.PrivilegedLabel, "true"},
		{api.AutoscaleLabel, g.pick("1-3", "0-3", "3-1")},
		{api.ScheduleLabel, g.pick("30 3 * * *", "never")},
		{api.CanaryOfLabel, g.pick("shop_1", "blog_1")},
		{api.AllowFromLabel, g.pick("any", "shop_2", "a b")},
		{"shoal.unknown", "1"},
		{"traefik.enable", "true"},
		{api.StackLabel, "other"},
	} {
		if g.IntN(15) == 0 {
			s.Labels[l.label] = l.value
		}
	}
	if g.often() {
		id := g.pick(g.secrets...)
		if g.rarely() {
			id = "nothing"
		}
		for range 1 + g.IntN(8)/7 {
			box.Secrets = append(box.Secrets, &swarm.SecretReference{SecretID: id, SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: "key"}})
		}
	}
	if g.rarely() {
		box.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: g.pick("shop_data", "blog_data", "/data"), Target: "/data"}}
	}
	if g.rarely() {
		s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{g.pick("node.role == manager", "node.role ~ x")}}
	}
	if g.rarely() {
		s.UpdateConfig = &swarm.UpdateConfig{Order: g.pick("start-first", "last")}
	}
	switch g.IntN(12) {
	case 0:
		s.Mode.Global = &swarm.GlobalService{}
	case 1:
		s.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	default:
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(g.IntN(6)))}
	}
	return s
}
