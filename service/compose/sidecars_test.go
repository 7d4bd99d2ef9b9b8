package compose

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestSidecars(t *testing.T) {
	const file = `
services:
  vpn: {image: x, deploy: {replicas: 2}}
  proxy: {image: x, network_mode: "service:vpn", ipc: "service:vpn"}
  app:
    image: x
    network_mode: service:proxy
    ports: ["8080:80"]
    environment: [DB_HOST=vpn]
    volumes: [/logs]
    depends_on: {proxy: {condition: service_healthy}}
    deploy: {labels: {shoal.http: "app.test:80"}}
  profiler: {image: x, network_mode: "service:vpn", pid: "service:app"}
  logs: {image: x, volumes_from: ["app:ro"]}
`
	for _, semantics := range []Semantics{SwarmSemantics, ComposeSemantics} {
		c, err := convertAs(t, semantics, file)
		if err != nil || len(c.warnings) > 0 {
			t.Fatal(err, c.warnings)
		}
		for key, want := range map[string][3]string{
			"proxy":    {"st_vpn", "network,ipc", ""},
			"app":      {"st_vpn", "network", "st_proxy:healthy"},
			"profiler": {"st_app", "network,pid", "st_vpn"},
			"logs":     {"st_vpn", "", "st_app"},
		} {
			spec := c.service(key).Spec
			labels := spec.Labels
			wantEqual(t, key, [3]string{labels[api.SidecarOfLabel], labels[api.SidecarSharesLabel], labels[api.SidecarAfterLabel]}, want)
			wantEqual(t, key+" replicas", api.Replicas(spec.Mode), 2)
			wantEqual(t, key+" has networks", len(spec.TaskTemplate.Networks) > 0, key == "logs")
			wantEqual(t, key+" has clients", len(api.ClientPorts(&spec)), 0)
		}
		vpn := c.service("vpn").Spec
		wantEqual(t, "port", vpn.EndpointSpec.Ports[0].PublishedPort, uint32(8080))
		wantEqual(t, "route", vpn.Labels[api.HTTPLabel], "app.test:80")
		wantEqual(t, "IPC", vpn.Labels[api.IPCLabel], "shareable")
		wantEqual(t, "own name", c.box("vpn").Hosts, []string{"127.0.0.1 vpn"})
		shared := c.box("logs").Mounts[0]
		if shared.Source != c.box("app").Mounts[0].Source || !strings.HasSuffix(shared.Source, everySlot) || !shared.ReadOnly {
			t.Errorf("the log shipper does not read the volume of its own replica: %+v", shared)
		}
	}
}

func TestSidecarRefusals(t *testing.T) {
	const joins = "network_mode: 'service:a', "
	for _, c := range []struct{ a, b, want string }{
		{"pid: 'service:b'", joins, ":2: services.a.pid: services have a circular dependency: a > b > a"},
		{"depends_on: [b]", joins, ":3: services.b.network_mode: services have a circular dependency"},
		{"", "volumes_from: [b]", ":3: services.b.volumes_from: services have a circular dependency: b > b"},
		{"deploy: {replicas: 2}", joins + "deploy: {replicas: 3}", ":3: services.b.deploy.replicas: 3 differs"},
		{"", joins + "scale: 3", ":3: services.b.scale: 3 differs"},
		{"", joins + "deploy: {mode: global}", ":3: services.b.deploy.mode: global differs"},
		{"ports: ['81:80']", joins + "ports: ['82:80']", ":3: services.b.ports: container port 80/tcp is also a port of service a"},
		{"ports: ['80:81']", joins + "ports: ['80:82']", ":3: services.b.ports: published port 80/tcp"},
		{"", joins + "networks: [default]", ":3: services.b.networks: cannot be set"},
		{"", joins + "dns: [192.0.2.1]", ":3: services.b.dns: cannot be set"},
		{"", "ipc: 'service:nobody'", `:3: services.b.ipc: "nobody" is not a service`},
		{"", joins + "pid: 'service:c'", ":3: services.b.pid: service:c conflicts"},
		{"deploy: {mode: replicated-job}", joins, ":3: services.b.network_mode: service:a is not supported"},
		{"deploy: {labels: [shoal.http=a.test]}", joins + "deploy: {labels: [shoal.http=b.test]}", ":3: services.b.deploy.labels: shoal"},
	} {
		file := "services:\n  a: {image: x, " + c.a + "}\n  b: {image: x, " + c.b + "}\n  c: {image: x}\n"
		for _, semantics := range []Semantics{SwarmSemantics, ComposeSemantics} {
			if _, err := convertAs(t, semantics, file); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %s", file, err, c.want)
			}
		}
	}
}
