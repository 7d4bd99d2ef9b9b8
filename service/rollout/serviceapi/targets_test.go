package serviceapi_test

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// taskOn returns a running task of a service on a node.
func taskOn(node, service string, slot int, addrs ...string) *api.Task {
	t := &api.Task{Meta: api.Meta{ID: service + node}, ServiceID: service, Slot: slot, NodeID: node, DesiredState: swarm.TaskStateRunning}
	t.Status.State = swarm.TaskStateRunning
	for _, a := range addrs {
		p := netip.MustParsePrefix(a)
		t.Networks = append(t.Networks, api.Attachment{NetworkID: p.Masked().String(), Addr: p})
	}
	return t
}

func TestTargets(t *testing.T) {
	w := controltest.New(t)
	n1, _ := w.View().Nodes.Get("node1")
	n1 = api.Clone(n1)
	n1.Addr, n1.Features = "192.0.2.1:2377", []api.Feature{api.FeatureWake, api.MetricsFeature("0.0.0.0:2378")}
	n2 := &api.Node{Meta: api.Meta{ID: "node2"}, Addr: "192.0.2.2:2377", Features: []api.Feature{api.MetricsFeature("127.0.0.1:2378")}}
	labelled := func(id string, service, container map[string]string, ports ...uint32) *api.Service {
		s := &api.Service{Meta: api.Meta{ID: id}}
		s.Spec.Name, s.Spec.Labels = id, service
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Labels: container}
		s.Spec.EndpointSpec = &swarm.EndpointSpec{}
		for _, p := range ports {
			s.Spec.EndpointSpec.Ports = append(s.Spec.EndpointSpec.Ports, swarm.PortConfig{Protocol: "tcp", TargetPort: p})
		}
		return s
	}
	onHost := labelled("e-host", map[string]string{"metrics.port": "9100"}, nil)
	onHost.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: api.HostNetwork}}
	w.Put(n1, n2, onHost,
		labelled("a-job", map[string]string{"prometheus-job": "apps"}, nil, 8080, 9090),
		labelled("b-labels", nil, map[string]string{"metrics.scrape": "true", "metrics.port": "9100", "metrics.path": "/m"}, 80),
		labelled("c-off", map[string]string{"prometheus-job": "x", "metrics.scrape": "false"}, nil),
		labelled("d-plain", nil, nil, 80),
		labelled("prometheus", nil, nil),
		taskOn("node1", "a-job", 1, "10.0.0.5/24", "10.0.1.5/24"), taskOn("node2", "b-labels", 2, "10.0.0.6/24"),
		taskOn("node1", "c-off", 1, "10.0.0.7/24"), taskOn("node1", "d-plain", 1, "10.0.0.8/24"), taskOn("node2", "e-host", 0),
		taskOn("node1", "prometheus", 1, "10.0.1.9/24"))

	got, err := json.Marshal(serviceapi.Targets(w.Control, netip.MustParseAddr("10.0.1.9")))
	if err != nil {
		t.Fatal(err)
	}
	want := `[{"targets":["192.0.2.1:2378"],"labels":{"instance":"n1","job":"shoal"}},` +
		`{"targets":["10.0.1.5:8080"],"labels":{"instance":"a-job.1","job":"apps","node":"n1","service":"a-job"}},` +
		`{"targets":["10.0.1.5:9090"],"labels":{"instance":"a-job.1:9090","job":"apps","node":"n1","service":"a-job"}},` +
		`{"targets":["10.0.0.6:9100"],"labels":{"__metrics_path__":"/m","instance":"b-labels.2","job":"b-labels","node":"node2","service":"b-labels"}},` +
		`{"targets":["192.0.2.2:9100"],"labels":{"instance":"e-host.node2","job":"e-host","node":"node2","service":"e-host"}}]`
	if string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	published := taskOn("node1", "a-job", 1, "10.0.0.5/24", "10.0.1.5/24")
	published.Networks[1].NetworkID = "ingress1"
	w.Put(published)
	if got := serviceapi.Targets(w.Control, netip.Addr{})[1].Targets[0]; got != "10.0.1.5:8080" {
		t.Errorf("from outside, the address on ingress counts; got %s", got)
	}
	prometheus := taskOn("node1", "prometheus", 1, "10.0.1.9/24", "10.0.0.9/24")
	prometheus.Networks[0].NetworkID = "ingress1"
	w.Put(prometheus)
	if got := serviceapi.Targets(w.Control, netip.MustParseAddr("10.0.1.9"))[1].Targets[0]; got != "10.0.0.5:8080" {
		t.Errorf("a shared network comes before ingress; got %s", got)
	}
}

// TestScrapeLabels covers Prometheus scrape labels that are invalid or belong to a service that cannot be
// scraped. Such labels produce no scrape target, and the reason is reported both when the service is created
// and later.
func TestScrapeLabels(t *testing.T) {
	for _, test := range []struct {
		name    string
		changes []func(*swarm.ServiceSpec)
		addr    string             // The task's IP address on the ingress network. Empty means that the task has no such address.
		ports   []swarm.PortConfig // The ports that the task's node has published for the task.
		target  string
		says    string
	}{
		{"no network", []func(*swarm.ServiceSpec){label("prometheus-job=shop")}, "", nil, "", "label prometheus-job=shop: Prometheus does not scrape the service, as it cannot reach the tasks: attach them"},
		{"another port on the node", []func(*swarm.ServiceSpec){label("metrics.port=9100"), controltest.Publish(controltest.Host(80, 8080))}, "", []swarm.PortConfig{controltest.Host(80, 8080)}, "", "label metrics.port=9100: Prometheus does not scrape the service, as it cannot reach"},
		{"a port on the node", []func(*swarm.ServiceSpec){label("metrics.scrape=true"), controltest.Publish(controltest.Host(80, 8080))}, "", []swarm.PortConfig{{Protocol: "udp", TargetPort: 80, PublishedPort: 53}, {Protocol: "tcp", TargetPort: 80, PublishedPort: 8080}}, "192.0.2.1:8080", ""},
		{"a port on the node, not yet open", []func(*swarm.ServiceSpec){label("metrics.scrape=true"), controltest.Publish(controltest.Host(80, 8080))}, "", nil, "", ""},
		{"network host", []func(*swarm.ServiceSpec){label("metrics.scrape=yes"), controltest.OnNetworks("host")}, "", nil, "", "label metrics.scrape=yes: Prometheus does not scrape the service, as tasks on network host publish no port: add"},
		{"network host with a port", []func(*swarm.ServiceSpec){label("metrics.port=9100"), controltest.OnNetworks("host")}, "", nil, "192.0.2.1:9100", ""},
		{"no port", []func(*swarm.ServiceSpec){label("metrics.port=99999"), controltest.Publish(controltest.Ingress(80, 0))}, "10.0.0.5/24", nil, "", "label metrics.port=99999: Prometheus does not scrape the service, because the value is not a port"},
		{"neither true nor false", []func(*swarm.ServiceSpec){label("metrics.scrape=maybe"), controltest.Publish(controltest.Ingress(80, 0))}, "10.0.0.5/24", nil, "", "label metrics.scrape=maybe is ignored: it must be true or false"},
		{"neither, but a job", []func(*swarm.ServiceSpec){label("metrics.scrape=maybe", "prometheus-job=shop"), controltest.Publish(controltest.Ingress(80, 0))}, "10.0.0.5/24", nil, "10.0.0.5:80", "label metrics.scrape=maybe is ignored"},
		{"switched off", []func(*swarm.ServiceSpec){label("metrics.scrape=off", "metrics.port=99999")}, "", nil, "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := controltest.New(t)
			n, _ := w.View().Nodes.Get("node1")
			n = api.Clone(n)
			n.Addr = "192.0.2.1:2377"
			s := w.Create(controltest.Spec("web", test.changes...))
			task := taskOn("node1", s.ID, 1)
			if test.addr != "" {
				task = taskOn("node1", s.ID, 1, test.addr)
			}
			task.Status.PortStatus.Ports = test.ports
			w.Put(n, task)
			got := ""
			for _, group := range serviceapi.Targets(w.Control, netip.Addr{}) {
				got += strings.Join(group.Targets, " ")
			}
			if got != test.target {
				t.Errorf("targets %q, want %q", got, test.target)
			}
			e, err := serviceapi.Explain(w.Control, "web")
			if err != nil {
				t.Fatal(err)
			}
			for what, notes := range map[string][]string{"warnings": serviceapi.Warnings(t.Context(), w.Control, "web"), "explanation": e.Notes} {
				if all := strings.Join(notes, "\n"); !strings.HasPrefix(all, test.says) || (all == "") != (test.says == "") {
					t.Errorf("%s %q, want %q", what, all, test.says)
				}
			}
		})
	}
}

// usageOf mocks the usage metrics of some nodes, keyed by node ID.
type usageOf map[string]api.NodeFigures

func (u usageOf) NodeUsage(_ context.Context, ids []string) map[string]api.NodeFigures {
	out := map[string]api.NodeFigures{}
	for _, id := range ids {
		if f, ok := u[id]; ok {
			out[id] = f
		}
	}
	return out
}

func (usageOf) UsageHistory(context.Context, api.UsageHistoryQuestion, []string) map[string]api.NodeUsageHistory {
	return nil
}

// TestUsage checks that tasks and nodes without metrics are also listed.
func TestUsage(t *testing.T) {
	w := controltest.New(t)
	w.Usage = usageOf{
		"node1": {Usage: &api.NodeUsage{CPUs: 2, Tasks: []api.TaskSample{{TaskID: "webnode1", Processes: 3}}}},
		"node2": {Error: "no answer"},
	}
	s := &api.Service{Meta: api.Meta{ID: "web"}}
	s.Spec.Name = "web"
	over := taskOn("node1", "web", 3)
	over.ID, over.DesiredState = "over", swarm.TaskStateShutdown
	w.Put(s, &api.Node{Meta: api.Meta{ID: "node2"}}, &api.Node{Meta: api.Meta{ID: "node3"}}, taskOn("node1", "web", 1), taskOn("node2", "web", 2), over)
	all, err := serviceapi.Usage(t.Context(), w.Control, "")
	if err != nil {
		t.Fatal(err)
	}
	if len(all.Nodes) != 3 || all.Nodes[0].Usage.CPUs != 2 || all.Nodes[0].Usage.Tasks != nil || all.Nodes[1].Error != "no answer" || all.Nodes[2].Error == "" {
		t.Errorf("nodes: %+v", all.Nodes)
	}
	if len(all.Tasks) != 2 || all.Tasks[0].Name != "web.1" || all.Tasks[0].Usage.Processes != 3 || all.Tasks[1].Usage != nil {
		t.Errorf("tasks: %+v", all.Tasks)
	}
	if one, err := serviceapi.Usage(t.Context(), w.Control, "web"); err != nil || len(one.Nodes) != 2 {
		t.Errorf("%+v, %v: want the two nodes with tasks of the service", one.Nodes, err)
	}
	if _, err := serviceapi.Usage(t.Context(), w.Control, "nothing"); err == nil {
		t.Error("a service that does not exist has figures")
	}
}

// TestUsageOfDeadEngine checks that a node's daemon still reports the node's metrics while its Docker Engine is down.
func TestUsageOfDeadEngine(t *testing.T) {
	w := controltest.New(t)
	w.Usage = usageOf{"node2": {Usage: &api.NodeUsage{}}}
	n := &api.Node{Meta: api.Meta{ID: "node2"}}
	n.Status.State, n.Status.Message = swarm.NodeStateDown, "Docker engine does not answer"
	w.Put(n)
	all, err := serviceapi.Usage(t.Context(), w.Control, "")
	if i := slices.IndexFunc(all.Nodes, func(f api.NodeFigures) bool { return f.ID == "node2" }); err != nil || i < 0 || all.Nodes[i].Error != n.Status.Message || all.Nodes[i].Usage == nil {
		t.Errorf("nodes %+v, %v: want figures and %q", all.Nodes, err, n.Status.Message)
	}
}
