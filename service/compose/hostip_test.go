package compose

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestHostIP checks that a port with a host IP address is published only on that IP address, not on all interfaces.
func TestHostIP(t *testing.T) {
	for ports, want := range map[string]struct {
		label string
		count int
	}{
		"['127.0.0.1:5432:5432']":                                     {"127.0.0.1", 1},
		"['127.0.0.1::5432']":                                         {"127.0.0.1", 1},
		"['127.0.0.1:8000-8001:80/udp']":                              {"127.0.0.1", 2},
		"['127.0.0.1:5432:5432', '80:80']":                            {"127.0.0.1:5432", 2},
		"['127.0.0.1:53:53/udp', '192.0.2.1:80:80', '0.0.0.0:81:81']": {"127.0.0.1:53/udp,192.0.2.1:80", 3},
		"['127.0.0.1:80:80', '192.0.2.1:80:80']":                      {"127.0.0.1:80,192.0.2.1:80", 1},
		"['0.0.0.0:80:80', '[::]:81:81']":                             {"", 2},
		"['80:80']\nnetworks: {default: {driver_opts: {" + hostBindingOption + ": 127.0.0.1}}}": {"127.0.0.1", 1},

		"['[fd00::1]:80:80']": {"fd00::1", 1},
		"[{target: 80, published: '80', host_ip: 192.0.2.1, mode: host}]":       {"192.0.2.1", 1},
		"['127.0.0.1:80:80']\n    deploy: {labels: {shoal.host-ip: 192.0.2.1}}": {"192.0.2.1", 1},
	} {
		file := "services:\n  web:\n    image: nginx\n    ports: " + ports
		p, err := Load(t.Context(), Input{Name: "st", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir()})
		if err != nil {
			t.Errorf("%s: %v", ports, err)
			continue
		}
		stack, err := p.Stack("st")
		if err != nil {
			t.Errorf("%s: %v", ports, err)
			continue
		}
		spec := stack.Services[0].Spec
		if got := spec.Labels[api.HostIPLabel]; got != want.label || len(spec.EndpointSpec.Ports) != want.count {
			t.Errorf("%s: label %q with %d ports, want %q with %d", ports, got, len(spec.EndpointSpec.Ports), want.label, want.count)
		}
		// The output of "stack config" must have the same meaning as the original file, also when it is
		// deployed with "docker stack deploy".
		written, err := p.YAML()
		if err != nil || strings.Contains(string(written), "host_ip") || want.label != "" && !strings.Contains(string(written), api.HostIPLabel+": "+want.label) {
			t.Errorf("%s: %v: it becomes\n%s", ports, err, written)
		}
	}
}
