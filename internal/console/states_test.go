package console

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestNodeStates(t *testing.T) {
	type is = swarm.NodeStatus
	for _, c := range []struct {
		status       is
		manager      *swarm.ManagerStatus
		availability swarm.NodeAvailability
		word, why    string
		condition    api.Condition
	}{
		{is{State: "ready"}, nil, "active", "ready", "", api.Healthy},
		{is{State: "ready"}, nil, "drain", "drained", "", api.Stopped},
		{is{State: "ready"}, nil, "pause", "paused", "", api.Stopped},
		{is{State: "ready", Message: "no engine"}, nil, "drain", "ready", "no engine", api.Warned},
		{is{State: "down"}, nil, "active", "down", "the node is not responding", api.Failing},
		{is{State: "down", Message: "no heartbeat"}, nil, "drain", "down", "no heartbeat", api.Failing},
		{is{State: "unknown"}, nil, "active", "unknown", "the node has not responded yet", api.Warned},
		{is{State: "ready"}, &swarm.ManagerStatus{Reachability: "unreachable"}, "active", "unreachable", "the other managers cannot reach this node", api.Failing},
	} {
		word, condition, why, todo := nodeState(swarm.Node{Status: c.status, ManagerStatus: c.manager, Spec: swarm.NodeSpec{Availability: c.availability}})
		if word != c.word || condition != c.condition || why != c.why || (todo != "") != health.NeedsAttention(condition) {
			t.Errorf("%+v %s: %s, %s, %q, %q", c.status, c.availability, word, condition, why, todo)
		}
	}
}

func TestFlows(t *testing.T) {
	// The function returns services named a, b, c and so on in one stack, each with the given value for its
	// allow-from label.
	on := func(allow ...string) (out []swarm.Service) {
		for i, label := range allow {
			s := swarm.Service{Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "shop_" + string(rune('a'+i)), Labels: map[string]string{api.StackLabel: "shop"}}}}
			if label != "" {
				s.Spec.Labels[api.AllowFromLabel] = label
			}
			out = append(out, s)
		}
		return out
	}
	for _, c := range []struct {
		network string
		on      []swarm.Service
		want    string
	}{
		{"", nil, ""},
		{"", on("", ""), "shop_a shop_b: everybody"},
		{"", on("", "a"), "shop_b: shop_a; shop_a: everybody"},
		{"", on("", "a:80,a:53/udp", "a:80,a"), "shop_b: shop_a on 80/tcp, 53/udp; shop_c: shop_a; shop_a: everybody"},
		{"", on("none", ""), "shop_a: nobody; shop_b: everybody"},
		{"none", on("", "any"), "shop_a: nobody; shop_b: everybody"},
		{"", on("stack:shop", "stack:shop", ""), "shop_a shop_b: shop_a shop_b shop_c; shop_c: everybody"},
		{"", on("x,b", ""), "shop_a: shop_b, not x; shop_b: everybody"},
	} {
		var got []string
		all, _ := flows(c.network, c.on)
		for _, f := range all {
			who := strings.Join(f.From, " ")
			if f.Everybody {
				who = "everybody"
			} else if who == "" {
				who = "nobody"
			}
			if len(f.Absent) > 0 {
				who += ", not " + strings.Join(f.Absent, " ")
			}
			got = append(got, strings.Join(f.To, " ")+": "+who)
		}
		if got := strings.Join(got, "; "); got != c.want {
			t.Errorf("%s\nwant %s", got, c.want)
		}
	}
}

func TestRoads(t *testing.T) {
	now := time.Now()
	until := func(d time.Duration, problem string) []api.RouteCertificate {
		return []api.RouteCertificate{{Host: "a.example.com", Until: now.Add(d), Problem: problem}}
	}
	for _, c := range []struct {
		route     api.HTTPRoute
		condition api.Condition
		problems  string
		links     int
		simple    bool
	}{
		{api.HTTPRoute{Rule: "Host(`a.example.com`)", HTTPS: true, Certificates: until(time.Hour, "")}, api.Healthy, "", 1, true},
		{api.HTTPRoute{Rule: "Host(`a.example.com`) || Host(`b.example.com`)", HTTP: true}, api.Healthy, "", 2, true},
		{api.HTTPRoute{Rule: "Host(`a.example.com`) && PathPrefix(`/x`)", HTTPS: true}, api.Healthy, "", 1, false},
		{api.HTTPRoute{Rule: "Host(`a.example.com`)", HTTPS: true, Certificates: until(time.Hour, "no answer")}, api.Warned, "a.example.com: no answer", 1, true},
		{api.HTTPRoute{Rule: "Host(`a.example.com`)", HTTPS: true, Certificates: until(-time.Hour, "no answer")}, api.Failing, "a.example.com: no answer; the certificate has expired", 1, true},
		{api.HTTPRoute{Name: "shoal.http", Problem: "no rule"}, api.Failing, "no rule", 0, false},
	} {
		got := newRouteRow(c.route, now)
		if got.Condition != c.condition || strings.Join(got.Problems, "|") != c.problems || len(got.Hosts) != c.links || got.Simple != c.simple {
			t.Errorf("%+v", got)
		}
	}
}
