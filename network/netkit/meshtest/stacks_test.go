//go:build linux

package meshtest

import (
	"errors"
	"syscall"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestStacksOnIngress checks who reaches a task at its own address on the ingress network, from the same node and from
// another one.
func TestStacksOnIngress(t *testing.T) { eachVersion(t, testStacksOnIngress) }

func testStacksOnIngress(t *testing.T, v version) {
	b := newBedOf(t, v, 2)
	b.network("ing", "10.0.0.0/24", ingress)
	b.specs = map[string]swarm.ServiceSpec{}
	here, there := b.nodes[0], b.nodes[1]
	define := func(service, stack, vip string, published uint16, tasks ...string) *api.Endpoint {
		for _, name := range tasks {
			labels := map[string]string{api.StackLabel: stack}
			b.specs[name] = swarm.ServiceSpec{Annotations: swarm.Annotations{Name: service, Labels: labels}}
		}
		b.service(service, "ing", vip, published, tasks...)
		b.services[service].ServiceName, b.services[service].Stack = service, stack
		return b.services[service]
	}
	admin := b.run(here, "ing", "10.0.0.10/24", "admin")
	here.serveAt(admin, "10.0.0.10:9100", "metrics")
	define("shop_admin", "shop", "10.0.0.100", 8080, "admin").ScrapePorts = []uint16{9100}
	own := []*task{b.run(here, "ing", "10.0.0.20/24", "web1"), b.run(there, "ing", "10.0.0.21/24", "web2")}
	define("shop_web", "shop", "", 0, "web1", "web2")
	others := []*task{b.idle(here, "ing", "10.0.0.30/24", "blog1"), b.idle(there, "ing", "10.0.0.31/24", "blog2")}
	define("blog_web", "blog", "", 0, "blog1", "blog2")
	previews := []*task{b.idle(here, "ing", "10.0.0.40/24", "preview1"), b.idle(there, "ing", "10.0.0.41/24", "preview2")}
	define("shop--a_web", "shop--a", "", 0, "preview1", "preview2").PreviewOf = "shop"
	alone := b.idle(here, "ing", "10.0.0.50/24", "alone1")
	b.run(there, "ing", "10.0.0.51/24", "alone2")
	define("alone", "", "", 0, "alone1", "alone2")
	b.run(there, "ing", "10.0.0.60/24", "single")
	define("single", "", "", 0, "single")
	unknown := b.idle(here, "ing", "10.0.0.70/24", "unknown")
	b.adjust = func(s *api.NodeState) { delete(s.Tasks, "unknown") }
	b.services["shop_web"].Backends = nil // Tasks that are not ready yet belong to their stack, too.
	b.sync()

	refused := func(from *task, at string) {
		t.Helper()
		if got, err := get(from, "tcp", v.text(at)); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("tcp %s from %s: got %q, %v; want a refusal", at, from.addr, got, err)
		}
		if got, err := getWithin(silence, from, "udp", v.text(at)); err == nil {
			t.Errorf("udp %s from %s: got %q", at, from.addr, got)
		}
	}
	for i, n := range b.nodes {
		for _, at := range []string{"10.0.0.10:80", "10.0.0.100:80"} {
			n.want(own[i], "tcp", at, "admin "+own[i].addr.Addr().String())
			refused(others[i], at)
			refused(previews[i], at)
		}
		for _, from := range []*task{others[i], previews[i]} {
			n.want(from, "tcp", n.at(8080), "admin "+from.addr.Addr().String())
		}
		n.want(others[i], "tcp", "10.0.0.10:9100", "metrics "+others[i].addr.Addr().String())
		refused(previews[i], "10.0.0.10:9100")
		n.want(b.client, "tcp", n.at(8080), "admin "+clientAddr)
	}
	here.want(admin, "udp", "10.0.0.21:80", "web2 10.0.0.10")
	here.want(alone, "tcp", "10.0.0.51:80", "alone2 10.0.0.50")
	refused(alone, "10.0.0.60:80")
	refused(unknown, "10.0.0.10:80")

	// The permission ends when a task of another stack gets the address.
	define("blog_web", "blog", "", 0, "blog1", "blog2", "web2")
	b.sync()
	refused(own[1], "10.0.0.10:80")
	refused(admin, "10.0.0.21:80")
}
