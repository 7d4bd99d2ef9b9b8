package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/lib/secret"
	"shoal/service/clusterapi"
	"shoal/service/control/controltest"
	"shoal/service/serviceapi"
	"shoal/service/specs"
)

// TestHostIPLabel checks that published ports are never exposed on more IP addresses than the host IP label
// allows, even if the label contains a mistake or a node does not support the label.
func TestHostIPLabel(t *testing.T) {
	w := controltest.New(t)
	with := func(label string, ports ...swarm.PortConfig) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			s.Labels = map[string]string{api.HostIPLabel: label}
			s.EndpointSpec = &swarm.EndpointSpec{Ports: ports}
		}
	}
	sql := swarm.PortConfig{TargetPort: 5432, PublishedPort: 5432}
	for label, says := range map[string]string{
		"127.0.0.1:5433":     "127.0.0.1:5433 does not name a port that the service publishes",
		"127.0.0.1:5432/udp": "127.0.0.1:5432/udp does not name a port that the service publishes",
		"fd00::1":            "fd00::1 is an IPv6 address, and the ingress network has no IPv6",
		"fe80::1":            "fe80::1 is a link-local address",
		"localhost":          "label shoal.host-ip=localhost: must be IP addresses of nodes",
	} {
		if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("db", with(label, sql)), ""); !strings.Contains(controltest.ErrorText(err), says) {
			t.Errorf("%s: got %q, want %q", label, controltest.ErrorText(err), says)
		}
	}
	if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("db", with("127.0.0.1")), ""); !strings.Contains(controltest.ErrorText(err), "the service publishes no port") {
		t.Errorf("without ports: %v", err)
	}

	w.Put(&api.Node{Meta: api.Meta{ID: "node2"}, Role: swarm.NodeRoleWorker, Description: swarm.NodeDescription{Hostname: "n2"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}})
	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("db", with("127.0.0.1", sql)), "")
	if !strings.Contains(controltest.ErrorText(err), "node n2 runs an older version of shoal, which would open the ports on all addresses: upgrade it first, or remove it if it no longer exists: shoal node rm n2") {
		t.Errorf("with an older node: %v", err)
	}
	w.Upgraded("node2", true)
	s := w.Create(controltest.Spec("db", with("127.0.0.1", sql)))
	w.Upgraded("node2", false)
	n, _ := w.View().Nodes.Get("node2")
	if err := clusterapi.UpdateNode(t.Context(), w.Control, n.ID, n.Version, swarm.NodeSpec{Role: swarm.NodeRoleManager}); !strings.Contains(controltest.ErrorText(err), "service db has a label shoal.host-ip, which node n2 does not support") {
		t.Errorf("promote an older node: %v", err)
	}
	// Only host-mode ports are part of the container's configuration, so only a change to these ports replaces tasks.
	for mode, replaced := range map[swarm.PortConfigPublishMode]bool{swarm.PortConfigPublishModeIngress: false, swarm.PortConfigPublishModeHost: true} {
		sql.PublishMode = mode
		a, b := controltest.Spec("db", with("127.0.0.1", sql)), controltest.Spec("db", with("192.0.2.1", sql))
		if got := !specs.Same(specs.InputsOf(&a), specs.InputsOf(&b)); got != replaced {
			t.Errorf("mode %s: another address replaces tasks: %v", mode, got)
		}
	}
	a, b := controltest.Spec("db", with("127.0.0.1:5433", controltest.Host(1, 5432), controltest.Host(2, 5433))), controltest.Spec("db", with("127.0.0.1:5433", controltest.Host(2, 5433), controltest.Host(1, 5432)))
	if !specs.Same(specs.InputsOf(&a), specs.InputsOf(&b)) {
		t.Error("another order of ports replaces tasks")
	}
	// A second service cannot publish the same port, even on a different IP address.
	w.Upgraded("node2", true)
	if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("db2", with("192.0.2.1", sql)), ""); !strings.Contains(controltest.ErrorText(err), "port '5432' is already in use by service 'db' ("+s.ID) {
		t.Errorf("the same port on another address: %v", err)
	}
}

// TestOlderManagerJoins checks that an older manager cannot join if a service uses a label whose settings
// that manager could not pass on to the nodes.
func TestOlderManagerJoins(t *testing.T) {
	w := controltest.New(t)
	controltest.WithRoot(t, w.Control)
	w.Create(controltest.Spec("db", func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{api.HostIPLabel: "127.0.0.1"}
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 5432, PublishedPort: 5432}}}
	}))
	csr, _ := controltest.CertificateRequest(t)
	join := clusterapi.JoinRequest{Token: secret.New(w.View().Cluster().JoinTokens.Manager), Request: csr, Addr: "10.0.0.3:2377"}
	if _, err := clusterapi.Admit(t.Context(), w.Control, join); !strings.Contains(controltest.ErrorText(err), "service db has a label shoal.host-ip, which the version of shoal on this machine does not support") {
		t.Errorf("an older manager joins: %v", err)
	}
	join.Features = api.Features()
	if _, err := clusterapi.Admit(t.Context(), w.Control, join); err != nil {
		t.Errorf("a manager joins: %v", err)
	}
}

// TestRollBackHostIPs checks that rolling back to a revision does not expose its ports on all IP addresses if
// the ports were restricted before.
func TestRollBackHostIPs(t *testing.T) {
	sql, web := swarm.PortConfig{TargetPort: 5432, PublishedPort: 5432}, swarm.PortConfig{TargetPort: 80, PublishedPort: 8080}
	type version struct {
		label string
		ports []swarm.PortConfig
	}
	of := func(label string, ports ...swarm.PortConfig) version { return version{label, ports} }
	for name, test := range map[string]struct {
		versions []version // The successive versions of the service. The last version has a different image.
		to, want string
	}{
		"port and label were removed":       {[]version{of("127.0.0.1", sql), of("")}, "1", "127.0.0.1"},
		"the same, to the previous spec":    {[]version{of("127.0.0.1", sql), of("")}, "", "127.0.0.1"},
		"another port got a label":          {[]version{of("127.0.0.1:5432", sql), of("192.0.2.1:8080", web)}, "1", "127.0.0.1:5432"},
		"there was no port":                 {[]version{of(""), of("127.0.0.1", sql)}, "1", ""},
		"the label came after the revision": {[]version{of("", sql), of("127.0.0.1", sql), of("127.0.0.1,192.0.2.1:8080", sql, web)}, "1", "127.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			put := func(v version) func(*swarm.ServiceSpec) {
				return func(s *swarm.ServiceSpec) {
					s.Labels, s.EndpointSpec = map[string]string{"team": "a"}, &swarm.EndpointSpec{Ports: v.ports}
					if v.label != "" {
						s.Labels[api.HostIPLabel] = v.label
					}
				}
			}
			s := w.Create(controltest.Spec("db", put(test.versions[0])))
			for i, v := range test.versions[1:] {
				w.Change(s.ID, func(s *swarm.ServiceSpec) {
					put(v)(s)
					if i == len(test.versions)-2 {
						s.TaskTemplate.ContainerSpec.Image = "nginx:2"
					}
				})
			}
			if err := w.RollBackTo(s.ID, test.to); err != nil {
				t.Fatal(err)
			}
			now := w.Service(s.ID)
			if got := now.Spec.Labels[api.HostIPLabel]; got != test.want || now.Spec.Labels["team"] != "a" || now.Revision != s.Revision {
				t.Errorf("labels %v, revision %s; want %s=%q, revision %s", now.Spec.Labels, now.Revision, api.HostIPLabel, test.want, s.Revision)
			}
		})
	}
}
