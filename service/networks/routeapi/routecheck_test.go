package routeapi_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// names is a fake DNS resolver. Hosts without an entry do not exist, and lookups of hosts with an empty entry
// get no response.
type names map[string]string

func (n names) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	text, ok := n[strings.TrimSuffix(host, ".")]
	switch {
	case !ok:
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	case text == "":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return []netip.Addr{netip.MustParseAddr(text)}, nil
}

func withLabels(labels map[string]string) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Labels = labels }
}

// TestHostsWithoutRecord checks that a user who deploys a route is warned if its domain does not resolve to
// the cluster, and that an unresponsive DNS server causes no warning.
func TestHostsWithoutRecord(t *testing.T) {
	w := controltest.New(t)
	n, _ := w.View().Nodes.Get("node1")
	n = api.Clone(n)
	n.Status.Addr = "203.0.113.5"
	n.Spec.Labels = map[string]string{api.PublicAddrLabel: "203.0.113.9"}
	w.Put(n)
	w.Resolver = names{"nat.shoal.dev": "203.0.113.9", "here.shoal.dev": "203.0.113.5", "there.shoal.dev": "198.51.100.7", "silent.shoal.dev": ""}
	for host, want := range map[string]string{
		"here.shoal.dev":   "",
		"nat.shoal.dev":    "",
		"there.shoal.dev":  "the DNS record of there.shoal.dev resolves to 198.51.100.7, which is not a node of this cluster: change it to the IP address of a node, such as 203.0.113.5",
		"none.shoal.dev":   "none.shoal.dev has no DNS record",
		"silent.shoal.dev": "",
		"none.internal":    "",
	} {
		s := w.Create(controltest.Spec("web", withLabels(map[string]string{api.HTTPLabel: host})))
		begin := time.Now()
		got := strings.Join(serviceapi.Warnings(t.Context(), w.Control, s.ID), "; ")
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", host, got, want)
		}
		if took := time.Since(begin); took > 5*routeapi.LookupTime {
			t.Errorf("%s holds the request up for %s", host, took)
		}
		if got := serviceapi.Warnings(t.Context(), w.Control, w.Change(s.ID, func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(3)) }).ID); len(got) != 0 {
			t.Errorf("%s: said again when the service is scaled: %q", host, got)
		}
		if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		found, node string
		proxied     bool
		told        bool
	}{
		{"198.51.100.7", "203.0.113.5", false, true},
		{"198.51.100.7", "203.0.113.5", true, false},
		{"198.51.100.7", "10.0.0.5", false, false}, // the nodes' public address is not known
		{"10.0.0.7", "10.0.0.5", false, true},
		{"127.0.0.1", "203.0.113.5", false, true},
		{"10.0.0.5", "10.0.0.5", false, false},
	} {
		got := routeapi.Astray("a.shoal.dev", []netip.Addr{netip.MustParseAddr(c.found)}, []netip.Addr{netip.MustParseAddr(c.node)}, c.proxied)
		if told := got != ""; told != c.told {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// exposing is a fake image finder. It reports an image that exposes the given ports and that only some nodes have.
type exposing []uint16

func (e exposing) NodeImages(context.Context, string, []string) []api.NodeImage {
	return []api.NodeImage{{}, {ID: "sha256:a", Registry: true, Ports: e}}
}

func (exposing) KnownImages(string, []string) ([]api.NodeImage, bool) { return nil, false }

// TestUnexposedPort checks that a target port that the image does not expose only causes a warning, because
// the port may still be correct.
func TestUnexposedPort(t *testing.T) {
	w := controltest.New(t)
	for _, c := range []struct {
		exposed exposing
		label   string
		want    string
	}{
		{exposing{80}, "8080", "requests go to port 8080 of the tasks, which image busybox does not expose: unless the tasks listen on that port, set another port; the image exposes 80"},
		{exposing{80, 8080}, "8080", ""},
		{nil, "8080", ""},
	} {
		w.Images = c.exposed
		s := w.Create(controltest.Spec("web", withLabels(map[string]string{api.HTTPLabel: "web.test", api.HTTPLabel + ".port": c.label})))
		if got := strings.Join(serviceapi.Warnings(t.Context(), w.Control, s.ID), "; "); got != c.want {
			t.Errorf("%v: %q, want %q", c.exposed, got, c.want)
		}
		if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
			t.Fatal(err)
		}
	}
}

// TestPreviewRoutes checks that a dry run reports the same route problems as a deployment, including for
// services that do not exist yet, and explains how to switch over from the user's own reverse proxy.
func TestPreviewRoutes(t *testing.T) {
	w := controltest.New(t)
	w.Resolver = names{}
	rule := func(name, rule, priority string) swarm.ServiceSpec {
		router := "traefik.http.routers." + name + "."
		return controltest.Spec(name, withLabels(map[string]string{router + "rule": rule, router + "priority": priority}))
	}
	plan := func(specs ...swarm.ServiceSpec) (all []string) {
		t.Helper()
		var wishes []api.PreviewRequest
		for _, s := range specs {
			wishes = append(wishes, api.PreviewRequest{Spec: s})
		}
		got, err := serviceapi.Preview(t.Context(), w.Control, wishes)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range got {
			all = append(all, p.Refused)
			all = append(all, p.Warnings...)
		}
		return slices.DeleteFunc(all, func(s string) bool { return s == "" })
	}
	got := plan(rule("app", "Host(`a.test`) && Path(`/x`)", "5"), rule("all", "Host(`a.test`)", "9"), rule("public", "Host(`a.shoal.dev`)", "5"))
	if len(got) != 2 || !strings.Contains(got[0], "no request reaches this route: service all gets all of them") || !strings.Contains(got[1], "a.shoal.dev has no DNS record") {
		t.Errorf("%q", got)
	}
	w.Create(controltest.Spec("proxy", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "traefik:v3" }))
	got = plan(rule("app", "Host(`a.test`)", "5"), rule("b", "Host(`b.test`)", "5"))
	if len(got) != 1 || !strings.Contains(got[0], "to switch over, remove that service") {
		t.Errorf("beside a Traefik: %q", got)
	}
}

// TestTraefikMark checks that API clients see only the labels that they wrote, even after an update with
// these labels, and that the service keeps its routes.
func TestTraefikMark(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("web", controltest.Routed))
	shown := func() map[string]string {
		t.Helper()
		seen, err := serviceapi.Get(w.Control, "web", false)
		if err != nil {
			t.Fatal(err)
		}
		return seen.Spec.Labels
	}
	update := func(labels map[string]string) {
		t.Helper()
		next := specs.Copy(w.Service(s.ID).Spec)
		next.Labels = labels
		if err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: w.Service(s.ID).Version, Spec: next}); err != nil {
			t.Fatal(err)
		}
	}
	wrote := shown()
	if len(wrote) != 1 || !api.RoutesHTTP(w.Service(s.ID).Spec.Labels) {
		t.Fatalf("clients see %v, stored is %v", wrote, w.Service(s.ID).Spec.Labels)
	}
	traefik := w.Create(controltest.Spec("proxy", controltest.Publish(controltest.Ingress(80, 80))))
	update(wrote) // resend the same labels, as Terraform does, while another reverse proxy has the port
	if err := serviceapi.Remove(t.Context(), w.Control, traefik.ID); err != nil {
		t.Fatal(err)
	}
	if !api.RoutesHTTP(w.Service(s.ID).Spec.Labels) || len(shown()) != 1 {
		t.Errorf("after an update: clients see %v, stored is %v", shown(), w.Service(s.ID).Spec.Labels)
	}
	wrote[api.HTTPLabel] = api.HTTPTraefik
	update(wrote)
	if len(shown()) != 2 {
		t.Errorf("the user's own label is missing: %v", shown())
	}

	// If the cluster does not read Traefik labels by default, the shoal.http label is an explicit opt-in, so
	// clients must see it.
	update(map[string]string{"traefik.http.routers.web.rule": "Host(`web.test`)"})
	cl := api.Clone(w.View().Cluster())
	cl.Spec.Labels = map[string]string{control.TraefikLabels: "false"}
	w.Put(cl)
	if len(shown()) != 2 {
		t.Errorf("switched off: clients see %v", shown())
	}
	update(map[string]string{"traefik.http.routers.web.rule": "Host(`web.test`)"})
	if api.RoutesHTTP(w.Service(s.ID).Spec.Labels) {
		t.Error("switched off, and still routed")
	}
}

// TestFollowHosts checks that only changes that affect routes cause services to be read again.
func TestFollowHosts(t *testing.T) {
	w := controltest.New(t)
	feed := w.Watch(api.KindService)
	defer feed.Close()
	f := routeapi.NewHTTPServices()
	step := func(what string, changed bool, hosts ...string) {
		t.Helper()
		v, dirty, all := feed.TakeView()
		if got := f.Follow(v, dirty, all); got != changed {
			t.Errorf("%s: changed: %v", what, got)
		}
		var got []string
		for host := range f.Certificates(v) {
			got = append(got, host)
		}
		if slices.Sort(got); !slices.Equal(got, hosts) {
			t.Errorf("%s: %v, want %v", what, got, hosts)
		}
	}
	step("nothing", true)
	const rule = "traefik.http.routers.web.rule"
	web := w.Create(controltest.Spec("web", withLabels(map[string]string{rule: "Host(`web.test`)"})))
	w.Create(controltest.Spec("db"))
	step("a route", true, "web.test")
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Mode.Replicated.Replicas = new(uint64(3)) })
	step("scaled", false, "web.test")
	request := func() string { return f.Certificates(w.View())["web.test"].Request }
	before := request()
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
	step("updated by force", true, "web.test")
	if before == request() {
		t.Error("an update by force does not ask for another attempt")
	}
	w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels = map[string]string{rule: "Host(`www.test`)"} })
	step("another host", true, "www.test")
	proxy := w.Create(controltest.Spec("proxy", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = "traefik" }))
	step("a Traefik", true)
	if err := serviceapi.Remove(t.Context(), w.Control, proxy.ID); err != nil {
		t.Fatal(err)
	}
	step("no Traefik", true, "www.test")
}
