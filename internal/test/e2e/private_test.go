package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// privateShop has a public page, and a private thing of each kind. Its tasks run on the first node.
const privateShop = `
x-task: &task {image: IMAGE, deploy: {placement: {constraints: [node.hostname==h1]}}}
services:
  web:
    <<: *task
    ports: ["8080:80"]
    env_file: .env
    labels: {shoal.http: shop.test, shoal.http.port: 80}
  exporter:
    image: IMAGE
    network_mode: service:web
    environment: {PORT: 9100}
  admin:
    <<: *task
    labels: {shoal.http: admin.test, shoal.http.port: 80, shoal.http.allow: 203.0.113.0/24}
  cache:
    <<: *task
    environment: {PORT: 6379, PASSWORD: "${CACHE_PASSWORD}"}
    ports: ["127.0.0.1:6379:6379"]
    secrets: [root]
    configs: [settings]
secrets: {root: {environment: ROOT_PASSWORD}}
configs: {settings: {content: "password=${CACHE_PASSWORD}"}}
`

// neighbor has a task on each node, which is on the ingress network because of its route.
const neighbor = `
services:
  web:
    image: IMAGE
    ports: ["0.0.0.0:5432:80"]
    networks: [default, shared]
    deploy: {mode: global, labels: {shoal.http: blog.test, shoal.http.port: 80}}
networks: {shared: {external: true}}
`

// privateValues are in the shop's stored variables, its env file and its secret.
var privateValues = []string{"cache-password-7f3a", "file-value-91bc", "root-password-c40e"}

// attempt is one way to reach a service. The client opens its connections with dial.
type attempt struct {
	name     string
	try      func(dial dialFunc) error
	isPublic bool
	// isForOwnStack is set if a task of the shop itself must succeed, which shows that the attempt is valid.
	isForOwnStack bool
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// TestNothingPrivateIsOpen tries every way to reach a private service or value of a stack, as an outsider, as a preview, as
// another stack, and with the role view. The second node serves published ports in userspace.
func TestNothingPrivateIsOpen(t *testing.T) {
	t.Parallel()
	bed := testbed.Start(t, 2)
	h1, h2 := bed.Host(0), bed.Host(1)
	do(t, h2.StopShoal)
	do(t, func(ctx context.Context) error { return h2.StartShoal(ctx, "--data-plane", "proxy") })
	testbed.Must(t, h1.Shoal("swarm", "init"))
	join(t, h1, h2, "worker")
	shop := deployPrivateShop(t, bed)

	ways := waysToShop(t, bed)
	own := spotsOf(t, bed, "shop_web")[0].dialer(t)
	for _, w := range ways {
		if w.isPublic || w.isForOwnStack {
			testbed.Eventually(t, patience, func() error { return w.try(own) })
		}
	}
	clients := map[string]dialFunc{"outsider": bed.Client().Dial}
	for who, name := range map[string]string{"other stack": "blog_web", "preview": "blog--a_web"} {
		for _, p := range spotsOf(t, bed, name) {
			clients[who+" on "+p.host.Name] = p.dialer(t)
			allBlocked(t, []spot{p}, webapp.Question{"name", "shop_admin"}, webapp.Question{"name", "tasks.shop_cache"})
		}
	}
	if len(clients) != 5 {
		t.Fatalf("the clients are %v", slices.Collect(maps.Keys(clients)))
	}
	var pending sync.WaitGroup
	for who, dial := range clients {
		for _, w := range ways {
			if w.isPublic {
				testbed.Eventually(t, patience, func() error { return w.try(dial) })
				continue
			}
			pending.Go(func() {
				if w.try(dial) == nil {
					t.Errorf("%s reaches %s", who, w.name)
				}
			})
		}
	}
	pending.Wait()

	t.Run("preview", func(t *testing.T) { previewIsClosed(t, bed) })
	t.Run("explain", func(t *testing.T) {
		contains(t, testbed.Must(t, h1.Shoal("explain", "--from", "blog--a_web", "--to", "shop_admin")), "may not connect", "on network ingress: no")
		contains(t, testbed.Must(t, h1.Shoal("explain", "--from", "shop_exporter", "--to", "shop_cache")), "on network ingress: yes")
	})
	t.Run("monitoring", func(t *testing.T) { onlyMetricsOpen(t, bed, clients) })
	t.Run("values", func(t *testing.T) { valuesAreHidden(t, bed, shop) })
}

// deployPrivateShop deploys the stacks shop and blog, and a preview of blog. It returns the folder of the shop.
func deployPrivateShop(t *testing.T, bed *testbed.Bed) *testbed.Project {
	shop, blog := testbed.NewProject(t, bed.Host(0), "shop"), testbed.NewProject(t, bed.Host(0), "blog")
	shop.Write("compose.yaml", strings.ReplaceAll(privateShop, "IMAGE", testbed.WebV1))
	shop.Write(".env", "FROM_FILE="+privateValues[1]+"\n")
	testbed.Must(t, shop.Shoal("env", "set", "CACHE_PASSWORD="+privateValues[0], "ROOT_PASSWORD="+privateValues[2]))
	blog.Write("compose.yaml", strings.ReplaceAll(neighbor, "IMAGE", testbed.WebV1))
	testbed.Must(t, blog.Shoal("network", "create", "-d", "overlay", "shared"))
	var deployments sync.WaitGroup
	results := make([]testbed.Result, 3)
	deployments.Go(func() { results[0] = shop.Shoal("up", "--pull", "never") })
	deployments.Go(func() { results[1] = blog.Shoal("up", "--pull", "never") })
	deployments.Go(func() { results[2] = blog.Shoal("up", "--pull", "never", "--preview", "a") })
	deployments.Wait()
	for _, result := range results {
		testbed.Must(t, result)
	}
	return shop
}

// waysToShop lists every address of the shop's services. It gives the outsider routes to the addresses of tasks.
func waysToShop(t *testing.T, bed *testbed.Bed) (ways []attempt) {
	h1 := bed.Host(0)
	for name, ports := range map[string][]string{"shop_admin": {"80"}, "shop_cache": {"6379"}, "shop_web": {"80", "9100"}} {
		var addrs []string
		task := spotsOf(t, bed, name)[0]
		for _, network := range inspect(t, task.host, task.id).NetworkSettings.Networks {
			addrs = append(addrs, network.IPAddress)
			testbed.Must(t, bed.Client().Run(t.Context(), "ip", "route", "add", network.IPAddress, "via", h1.IP.String()))
			if network.GlobalIPv6Address != "" {
				addrs = append(addrs, network.GlobalIPv6Address)
				testbed.Must(t, bed.Client().Run(t.Context(), "ip", "route", "add", network.GlobalIPv6Address, "via", h1.IPv6().String()))
			}
		}
		if len(addrs) != 3 {
			t.Fatalf("%s has the addresses %v, want one on its network and two on ingress", name, addrs)
		}
		for _, vip := range service(t, h1, name).Endpoint.VirtualIPs {
			addr, _, _ := strings.Cut(vip.Addr, "/")
			addrs = append(addrs, addr)
		}
		for _, addr := range addrs {
			for _, port := range ports {
				at := net.JoinHostPort(addr, port)
				ways = append(ways, attempt{name: name + " at " + at, try: fetchAt(at, "http://task/"), isForOwnStack: true})
			}
		}
	}
	for _, h := range bed.Hosts() {
		for _, ip := range []string{h.IP.String(), h.IPv6().String()} {
			at := func(port string) string { return net.JoinHostPort(ip, port) }
			ways = append(ways,
				attempt{name: "the public port at " + ip, try: fetchAt(at("8080"), "http://node/"), isPublic: true},
				attempt{name: "the public route at " + ip, try: fetchAt(at("443"), "https://shop.test/"), isPublic: true},
				attempt{name: "the port for localhost at " + ip, try: fetchAt(at("6379"), "http://node/")},
				attempt{name: "the route with allowed addresses at " + ip, try: fetchAt(at("443"), "https://admin.test/")},
			)
		}
	}
	return append(ways, attempt{name: "the port for localhost at the gateway", try: fetchAt("169.254.1.1:6379", "http://node/")})
}

// ingressAddr returns the IPv4 address of a task on the ingress network, which is its only network with IPv6. The API does not
// list that address for a service that has only routes.
func ingressAddr(t *testing.T, task spot) string {
	t.Helper()
	for _, network := range inspect(t, task.host, task.id).NetworkSettings.Networks {
		if network.GlobalIPv6Address != "" {
			return network.IPAddress
		}
	}
	t.Fatalf("%s is not on the ingress network", task.name())
	return ""
}

// fetchAt returns an attempt that requests a page from one address, and succeeds with the status 200.
func fetchAt(address, page string) func(dialFunc) error {
	return func(dial dialFunc) error {
		client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{
			DialContext:       func(ctx context.Context, network, _ string) (net.Conn, error) { return dial(ctx, network, address) },
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // An intruder does not check certificates.
			DisableKeepAlives: true,
		}}
		resp, err := client.Get(page)
		if err != nil {
			return fmt.Errorf("at %s: %w", address, err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s at %s: %s", page, address, resp.Status)
		}
		return nil
	}
}

// previewIsClosed checks that the preview has neither the port nor the external network of its files, needs its password,
// and is not indexed.
func previewIsClosed(t *testing.T, bed *testbed.Bed) {
	if ports := service(t, bed.Host(0), "blog--a_web").Endpoint.Ports; len(ports) > 0 {
		t.Errorf("the preview publishes %v", ports)
	}
	original := spotsOf(t, bed, "blog_web")[0]
	allBlocked(t, spotsOf(t, bed, "blog--a_web"),
		webapp.Question{"get", "http://" + original.addrs["shared"] + "/"}, webapp.Question{"get", "http://" + ingressAddr(t, original) + "/"})
	head := func(domain, password string) testbed.Result {
		return bed.Client().Run(t.Context(), "curl", "-sSkfI", "--user", "preview:"+password,
			"--connect-to", "::"+bed.Host(1).IP.String()+":", "https://"+domain+"/")
	}
	refused(t, head("a.blog.test", "guess"), "401")
	password := testbed.Must(t, bed.Host(0).Shoal("stack", "status", "--format", "{{.Preview.Password.Reveal}}", "blog--a"))
	for domain, isIndexed := range map[string]bool{"a.blog.test": false, "blog.test": true} {
		result := head(domain, strings.TrimSpace(password))
		if headers := strings.ToLower(testbed.Must(t, result)); strings.Contains(headers, "x-robots-tag: noindex") == isIndexed {
			t.Errorf("%s may be indexed: %t, but its headers are\n%s", domain, isIndexed, headers)
		}
	}
}

// onlyMetricsOpen checks that the labels for Prometheus open the port of the metrics to other stacks, and nothing else.
func onlyMetricsOpen(t *testing.T, bed *testbed.Bed, clients map[string]dialFunc) {
	at := func(name, port string) func(dialFunc) error {
		return fetchAt(net.JoinHostPort(ingressAddr(t, spotsOf(t, bed, name)[0]), port), "http://task/")
	}
	metrics, admin := at("shop_web", "9100"), at("shop_admin", "80")
	update(t, bed.Host(0), "--detach", "--label-add", "metrics.port=80", "shop_admin")
	update(t, bed.Host(0), "--detach", "--label-add", "metrics.port=9100", "shop_web")
	for _, h := range bed.Hosts() {
		scraper, preview := clients["other stack on "+h.Name], clients["preview on "+h.Name]
		testbed.Eventually(t, patience, func() error { return metrics(scraper) })
		if metrics(preview) == nil {
			t.Errorf("the preview on %s reads the metrics", h.Name)
		}
		if admin(scraper) == nil {
			t.Errorf("the other stack on %s bypasses the allowed addresses", h.Name)
		}
	}
}

// valuesAreHidden reads everything about the shop with the role view, with a token for the other stack, and with a token
// for previews. An administrator's output shows that the commands would reveal the values.
func valuesAreHidden(t *testing.T, bed *testbed.Bed, shop *testbed.Project) {
	cache, web := spotsOf(t, bed, "shop_cache")[0], spotsOf(t, bed, "shop_web")[0]
	commands := []string{
		"shoal service inspect shop_cache shop_web", "shoal service inspect --pretty shop_cache shop_web", "shoal service history shop_cache",
		"docker inspect $(docker service ps -q shop_cache shop_web)", "docker inspect " + cache.id + " " + web.id, "docker ps --no-trunc",
		"shoal config inspect --pretty shop_settings", "shoal secret inspect shop_root", "shoal env ls --reveal --stack shop",
		"shoal stack history shop", "shoal stack status shop", "shoal explain shop_cache", "shoal exec shop_cache -- env",
		"shoal exec shop_cache -- cat /run/secrets/root", "shoal cp shop_cache:/run/secrets/root -",
	}
	read := func(token string) string {
		result := shop.Shell("export SHOAL_TOKEN=" + token + "; cd /; " + strings.Join(commands, "; ") + "; true")
		return result.Stdout + result.Stderr
	}
	contains(t, read(""), privateValues...)
	for name, flags := range map[string]string{"reader": "view", "other": "deploy --stack blog", "previews": "deploy --stack 'shop--*'"} {
		token := strings.TrimSpace(testbed.Must(t, shop.Shell("shoal token create --role "+flags+" "+name)))
		// Docker's client cannot take a token from the environment.
		shop.Write(name+"/config.json", `{"HttpHeaders": {"Authorization": "Bearer `+token+`"}}`)
		seen := read(token + " DOCKER_CONFIG=" + shop.Dir + "/" + name)
		for _, value := range privateValues {
			if strings.Contains(seen, value) {
				t.Errorf("the token %s reads %s:\n%s", name, value, seen)
			}
		}
		if name == "reader" {
			contains(t, seen, "FROM_FILE=", "PASSWORD=")
		}
	}
}
