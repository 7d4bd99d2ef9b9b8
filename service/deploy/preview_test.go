package deploy

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
)

// previewFrom converts the given Compose file of a stack named shop into a preview environment named pr-1.
func previewFrom(t *testing.T, file string) (*previewConverter, error) {
	t.Helper()
	p := &stackPreview{of: "shop", name: "pr-1"}
	project, err := compose.Load(t.Context(), compose.Input{Name: api.PreviewStack(p.of, p.name), Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	stack, err := project.Stack(api.PreviewStack(p.of, p.name))
	if err != nil {
		t.Fatal(err)
	}
	return p.convert(stack)
}

func mustPreview(t *testing.T, file string) (*previewConverter, map[string]swarm.ServiceSpec) {
	t.Helper()
	c, err := previewFrom(t, file)
	if err != nil {
		t.Fatal(err)
	}
	specs := map[string]swarm.ServiceSpec{}
	for _, s := range c.stack.Services {
		delete(s.Spec.Labels, compose.LabelImage)
		delete(s.Spec.Labels, compose.LabelNamespace)
		specs[s.Key] = s.Spec
	}
	return c, specs
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", what, got, want)
	}
}

func TestPreviewSharesNoNames(t *testing.T) {
	c, specs := mustPreview(t, `
services:
  web:
    image: web
    hostname: front
    depends_on: [nightly]
    networks: {back: {}, proxy: {aliases: [shop]}}
    secrets: [key, theirs]
    configs: [motd]
    ports: ["80:80", "8080:80", {target: 53, published: 53, mode: host}]
    deploy:
      labels: {shoal.follow: digest, shoal.follow.every: 1h, shoal.allow-from: "stack:shop,shop_db:80,monitor"}
  db:
    image: db
    networks: [back]
    ports: ["127.0.0.1:5432:5432"]
  nightly:
    image: job
    networks: [back]
    deploy: {mode: replicated-job, labels: {shoal.schedule: "@daily"}}
  next:
    image: web
    networks: [back]
    deploy: {labels: {shoal.canary.of: shop_web, shoal.canary: 10%}}
networks:
  back: {name: backend, ipam: {config: [{subnet: 10.9.0.0/24}]}}
  proxy: {external: true}
secrets:
  key: {name: key, file: /dev/null}
  theirs: {external: true}
configs:
  motd: {name: motd, content: hello}
`)
	web, s := specs["web"], c.stack
	equal(t, "services", slices.Sorted(maps.Keys(specs)), []string{"db", "web"})
	equal(t, "dependencies", len(s.Services[1].After), 0)
	equal(t, "objects", []string{s.Networks[0].Name, s.Networks[1].Name, s.Secrets[0].Name, s.Configs[0].Name},
		[]string{"shop--pr-1_-backend", "shop--pr-1_-proxy", "shop--pr-1_-key", "shop--pr-1_-motd"})
	equal(t, "subnet", s.Networks[0].Options.IPAM == nil, true)
	equal(t, "networks", web.TaskTemplate.Networks, []swarm.NetworkAttachmentConfig{
		{Target: "shop--pr-1_-backend", Aliases: []string{"web"}}, {Target: "proxy"}, {Target: "shop--pr-1_-proxy", Aliases: []string{"shop", "web", "front"}},
	})
	box := web.TaskTemplate.ContainerSpec
	equal(t, "references", []string{box.Hostname, box.Secrets[0].SecretName, box.Secrets[0].File.Name, box.Secrets[1].SecretName, box.Configs[0].ConfigName},
		[]string{"pr-1-front", "shop--pr-1_-key", "key", "theirs", "shop--pr-1_-motd"})
	equal(t, "labels", web.Labels, map[string]string{api.AllowFromLabel: "stack:shop--pr-1,shop--pr-1_db:80/tcp,monitor"})
	if ports := web.EndpointSpec.Ports; len(ports) != 1 || ports[0].PublishedPort != 0 || ports[0].TargetPort != 80 {
		t.Errorf("web publishes %v", ports)
	}
	equal(t, "what was only for its node", len(specs["db"].EndpointSpec.Ports)+len(specs["db"].Labels), 0)
	c.restrict(api.StackPreview{Allowed: []string{api.PreviewPorts}, Limits: api.QuotaLimits{Ports: make([]api.PortRange, 1)}})
	equal(t, "ports", len(web.EndpointSpec.Ports), 0)
}

func TestPreviewGetsOnlyAllowedNetworks(t *testing.T) {
	c, _ := mustPreview(t, `
services:
  web: {image: web, networks: [default, proxy, databases]}
  worker: {image: web, networks: [databases]}
  legacy: {image: web, networks: [bridge]}
networks: {bridge: {external: true}, proxy: {external: true}, databases: {external: true}}
`)
	c.restrict(api.StackPreview{Allowed: []string{"network:proxy"}})
	got := map[string][]string{}
	for _, s := range c.stack.Services {
		for _, a := range s.Spec.TaskTemplate.Networks {
			got[s.Key] = append(got[s.Key], strings.TrimPrefix(a.Target, "shop--pr-1_"))
		}
		slices.Sort(got[s.Key])
	}
	equal(t, "networks", got, map[string][]string{
		"web":    {"-databases", "-proxy", "default", "proxy"},
		"legacy": {"-bridge-outbound"},
		"worker": {"-databases", "-databases-outbound"},
	})
	equal(t, "networks that must exist", c.stack.External, []string{"proxy"})
}

func TestPreviewWritesOnlyItsOwnVolumes(t *testing.T) {
	c, specs := mustPreview(t, `
services:
  a:
    image: a
    volumes: ["plain:/1", "named:/2", "nfs:/3", "written:/4:ro", "read:/5:ro", "/etc/ssl:/6:ro"]
  b:
    image: b
    volumes: ["written:/1"]
  c:
    image: c
    volumes: ["written:/1:ro"]
volumes:
  plain: {labels: {shoal.copies: "2", shoal.backup.before: sync, team: x}}
  named: {name: shop_data}
  nfs: {driver_opts: {type: nfs, o: addr=192.0.2.1, device: ":/shop"}}
  written: {external: true}
  read: {external: true}
`)
	var got []string
	for _, key := range []string{"a", "b", "c"} {
		for _, m := range specs[key].TaskTemplate.ContainerSpec.Mounts {
			if got = append(got, m.Source); m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil {
				t.Errorf("%s keeps its driver", m.Source)
			}
		}
	}
	own := []string{"shop--pr-1_plain", "shop--pr-1_-shop_data", "shop--pr-1_nfs", "shop--pr-1_-written"}
	for i := range own {
		// The suffix is needed because a regular stack named shop--pr-1 may have left volumes without the
		// suffix on nodes.
		own[i] += ".shoal-preview"
	}
	equal(t, "sources", got, append(slices.Clone(own), "read", "/etc/ssl", own[3], own[3]))
	equal(t, "to be removed", c.volumes, own)
	equal(t, "labels", specs["a"].TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.Labels,
		map[string]string{api.StackLabel: "shop--pr-1", api.HomeLabel: "true", "team": "x"})
}

func TestPreviewRefusals(t *testing.T) {
	for want, file := range map[string]string{
		"would write to the same host path /srv/shop": `{services: {a: {image: a, volumes: ["/srv/shop:/data"]}}}`,
		"would use the ports of the original":         `{services: {a: {image: a, networks: [host]}}, networks: {host: {external: true}}}`,
		"no service to deploy":                        `{services: {a: {image: a, deploy: {mode: replicated-job, labels: {shoal.schedule: "@daily"}}}}}`,
	} {
		if _, err := previewFrom(t, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestPreviewRoutes(t *testing.T) {
	_, specs := mustPreview(t, strings.ReplaceAll(`
services:
  own:
    image: a
    deploy: {labels: {shoal.http: "shop.example.com, shop.example.com/api to port 9000,*.example.org to port 81, 192.0.2.7"}}
  address:
    image: a
    deploy: {labels: {shoal.http: 192.0.2.7, shoal.http.port: "80"}}
  traefik:
    image: a
    deploy:
      labels:
        traefik.docker.network: shop_default
        traefik.http.routers.web.rule: Host('shop.example.com')
        traefik.http.routers.web.service: web
        traefik.http.routers.web.middlewares: zip@swarm, sso, zip@file
        traefik.http.routers.web.tls.domains[0].main: example.com
        traefik.http.routers.all.rule: PathPrefix('/api')
        traefik.http.routers.all.priority: "9"
        traefik.http.services.web.loadbalancer.server.port: "80"
        traefik.http.middlewares.zip.compress: "true"
  tcp:
    image: a
    deploy: {labels: {traefik.enable: "true", traefik.tcp.routers.db.rule: HostSNI('*')}}
`, "'", "`"))
	equal(t, "own", specs["own"].Labels, map[string]string{"shoal.http": "pr-1.shop.example.com, pr-1.shop.example.com/api to port 9000, *.pr-1.example.org to port 81"})
	equal(t, "address", specs["address"].Labels, map[string]string{})
	equal(t, "tcp", specs["tcp"].Labels, map[string]string{"traefik.enable": "false"})
	equal(t, "traefik", specs["traefik"].Labels, map[string]string{
		"traefik.docker.network":                                       "shop--pr-1_default",
		"traefik.http.routers.shop-pr-1-web.rule":                      "Host(`pr-1.shop.example.com`)",
		"traefik.http.routers.shop-pr-1-web.service":                   "shop-pr-1-web",
		"traefik.http.routers.shop-pr-1-web.middlewares":               "shop-pr-1-zip@swarm, sso, zip@file",
		"traefik.http.services.shop-pr-1-web.loadbalancer.server.port": "80",
		"traefik.http.middlewares.shop-pr-1-zip.compress":              "true",
	})
}

func TestMoveRule(t *testing.T) {
	for rule, want := range map[string]string{
		`Host("a") && PathPrefix("/Host(b)")`:      `Host("p.a") && PathPrefix("/Host(b)")`,
		`host("a", "b")||(Path("/") && Host("c"))`: `host("p.a", "p.b")||(Path("/") && Host("p.c"))`,
		`Host("a") && !(Host("b") || Path("/x"))`:  `Host("p.a") && !(Host("p.b") || Path("/x"))`,
		// The following routing rules could match requests for other hosts, or cannot be parsed.
		`Host("a") || Path("/x")`: "",
		`!Host("a")`:              "",
		`HostRegexp(".+")`:        "",
		`Host("a"`:                "",
		`Host(a)`:                 "",
		`Host("a") Host("b")`:     "",
		`((`:                      "",
		``:                        "",
	} {
		got, _ := moveRule(rule, func(host string) string { return "p." + host })
		equal(t, fmt.Sprintf("%q", rule), got, want)
	}
}

func TestReplicasOfAPreviewShareTheVolumesThatReplaceSharedStorage(t *testing.T) {
	const file = `
services:
  web: {image: web, volumes: ["nfs:/1", "theirs:/2"], deploy: {replicas: 2}}
volumes:
  nfs: {driver_opts: {type: nfs, o: addr=192.0.2.1, device: ":/shop"}}
  theirs: {external: true}
`
	p := &stackPreview{of: "shop", name: "pr-1"}
	name := api.PreviewStack(p.of, p.name)
	project, err := compose.Load(t.Context(), compose.Input{
		Name: name, Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir(), Semantics: compose.ComposeSemantics,
	})
	if err != nil {
		t.Fatal(err)
	}
	stack, err := project.Stack(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.convert(stack); err != nil {
		t.Fatal(err)
	}
	var homes []string
	for _, m := range api.VolumeMounts("", &stack.Services[0].Spec, 1) {
		homes = append(homes, m.Labels[api.HomeLabel])
	}
	equal(t, api.HomeLabel, homes, []string{"true", "true"})
}
