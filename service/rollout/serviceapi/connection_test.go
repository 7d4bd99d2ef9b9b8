package serviceapi_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestExplainConnectionOnIngress(t *testing.T) {
	w := controltest.New(t)
	put := func(name, stack string, port uint32, labels map[string]string) {
		s := &api.Service{Meta: api.Meta{ID: name}}
		s.Spec.Name, s.Spec.Labels = name, map[string]string{api.StackLabel: stack}
		maps.Copy(s.Spec.Labels, labels)
		if port != 0 {
			s.Endpoint.Ports = []swarm.PortConfig{{Protocol: "tcp", TargetPort: port, PublishedPort: port}}
			s.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: s.Endpoint.Ports}
		}
		w.Put(s)
	}
	put("shop_web", "shop", 8080, map[string]string{"metrics.port": "9100"})
	put("shop_cache", "shop", 6379, map[string]string{api.HostIPLabel: "127.0.0.1", "prometheus-job": "cache"})
	put("shop_admin", "shop", 0, map[string]string{api.HTTPLabel: "admin.test", "shoal.http.port": "80", "shoal.http.auth": "ann:x", "metrics.port": "80"})
	put("shop_proxy", "shop", 0, map[string]string{api.SidecarOfLabel: "shop_cache", api.SidecarSharesLabel: "network"})
	put("blog_web", "blog", 8081, nil)
	put("shop--a_web", "shop--a", 0, map[string]string{api.HTTPLabel: "a.shop.test"})
	put("shop--a_worker", "shop--a", 0, nil)
	w.Put(&api.StackPreview{Meta: api.Meta{ID: "preview"}, Stack: "shop--a", Of: "shop"})
	for pair, want := range map[string]string{
		"shop_web shop_cache":     "ingress true [], published []",
		"shop_web shop_proxy":     "ingress true [], published []",
		"shop_proxy shop_web":     "ingress true [], published [8080/tcp]",
		"blog_web shop_cache":     "ingress false [], published []",
		"blog_web shop_proxy":     "ingress false [], published []",
		"blog_web shop_admin":     "ingress false [], published []",
		"blog_web shop_web":       "ingress true [9100/tcp], published [8080/tcp]",
		"shop--a_web shop_web":    "ingress false [], published [8080/tcp]",
		"shop--a_worker shop_web": "published [8080/tcp]",
	} {
		from, to, _ := strings.Cut(pair, " ")
		e, err := serviceapi.ExplainConnection(w.Control, from, to)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, n := range e.Connection.Networks {
			got = append(got, fmt.Sprintf("%s %t %v", n.Network, n.Allowed, n.Ports))
		}
		if text := strings.Join(append(got, fmt.Sprint("published ", e.Connection.Published)), ", "); text != want {
			t.Errorf("%s: %s, want %s", pair, text, want)
		}
	}
}
