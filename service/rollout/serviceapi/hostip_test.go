package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// TestHostIPLabel checks that published ports are never exposed on more IP addresses than the host IP label
// allows, even if the label contains a mistake.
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

	s := w.Create(controltest.Spec("db", with("127.0.0.1", sql)))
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
	if _, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("db2", with("192.0.2.1", sql)), ""); !strings.Contains(controltest.ErrorText(err), "port '5432' is already in use by service 'db' ("+s.ID) {
		t.Errorf("the same port on another address: %v", err)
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
