package httpapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	deployOffline = "stack deploy --resolve-image never -c compose.yaml "
	allowList     = "shoal.http: admin.test, shoal.http.port: 80, shoal.http.allow: 203.0.113.0/24"
)

// exposed returns a project with one service that has the given ports and labels.
func exposed(name, ports, labels string) string {
	return fmt.Sprintf("services: {%s: {image: 'app:1', ports: [%s], deploy: {replicas: 0, update_config: {monitor: 1ms}, labels: {%s}}}}",
		name, ports, labels)
}

func TestDatabasePortIsPublicOnlyOnPurpose(t *testing.T) {
	u := newProjectUser(t, nil)
	for ports, want := range map[string]string{
		`"5432:5432"`:                        `(PostgreSQL) would be open to everyone, on every IP address of the nodes: write "127.0.0.1:5432:5432"`,
		`"16379:6379"`:                       `"0.0.0.0:16379:6379"`,
		`"3306"`:                             `"127.0.0.1:3306:3306"`,
		`"127.0.0.1:8080:80", "27017:27017"`: "MongoDB",
		`{target: 5432, published: 5432, mode: host}`: "PostgreSQL",
	} {
		u.write("shop/compose.yaml", exposed("db", ports, ""))
		u.run("shop", upOffline+" --dry-run", 1, want)
		u.run("shop", upOffline, 1, "compose.yaml:1", want)
		u.run("shop", "service ls", 0, "!shop_db")
	}
	for _, ports := range []string{
		`"127.0.0.1:5432:5432"`, `"0.0.0.0:5432:5432", "8080:80"`, `"[::]:6379:6379"`, `"0.0.0.0::3306"`, `"5432:80"`,
		`"27017:27017", "0.0.0.0:27017:27017"`,
	} {
		u.write("shop/compose.yaml", exposed("db", ports, ""))
		u.run("shop", upOffline, 0)
	}

	// A private port does not become public by losing its address, and a public one stays as it is.
	u.write("shop/compose.yaml", exposed("db", `"127.0.0.1:5432:5432"`, ""))
	u.run("shop", upOffline, 0)
	u.write("shop/compose.yaml", exposed("db", `"5432:5432"`, ""))
	u.run("shop", upOffline, 1, "PostgreSQL")
	u.run("shop", "service update --detach --label-rm shoal.host-ip shop_db", 0)
	u.run("shop", upOffline, 0)
	u.write("shop/compose.yaml", exposed("postgres", `"5432:5432"`, ""))
	u.run("shop", upOffline+" --remove-orphans", 0)

	u.write("shop/compose.yaml", exposed("cache", `"6379:6379"`, ""))
	u.run("shop", deployOffline+"servers", 0)
}

func TestPortDoesNotBypassRoute(t *testing.T) {
	u := newProjectUser(t, nil)
	const refusal = "port 8081:80 of service shop_admin would let every client bypass"
	deploy := func(ports, labels string, code int, parts ...string) {
		t.Helper()
		u.write("shop/compose.yaml", exposed("admin", ports, labels))
		u.run("shop", upOffline, code, parts...)
	}
	deploy(`"8081:80"`, allowList, 1, refusal, `"127.0.0.1:8081:80"`, `"0.0.0.0:8081:80"`)
	u.run("shop", deployOffline+"shop", 1, refusal)
	deploy(`"8081:80"`, "shoal.http: admin.test, shoal.http.allow: 203.0.113.0/24", 1, refusal)
	deploy(`"2222:22", "8081:80/udp"`, allowList, 0)
	deploy(`"127.0.0.1:8081:80"`, allowList, 0)
	u.run("shop", "service update --detach --label-rm shoal.host-ip shop_admin", 1, refusal)
	deploy(`"0.0.0.0:8082:80"`, allowList, 0)
	u.run("shop", "service update --detach --publish-add 8081:80 shop_admin", 1, refusal)
	u.run("shop", "service update --detach --publish-rm 80 shop_admin", 0)
	u.write("shop/compose.yaml", exposed("admin", `"0.0.0.0:2222:22", "8081:80"`, allowList))
	u.run("shop", upOffline+" --preview a --allow ports,public", 1, "of service shop--a_admin would let every client bypass")
	deploy(`"8081:80"`, "shoal.http: admin.test, shoal.http.port: 80", 0)
	u.run("shop", "service update --detach --label-add shoal.http.allow=203.0.113.0/24 shop_admin", 1, refusal)

	// A bypass that an earlier release has allowed blocks neither updates nor rollbacks.
	s, _ := u.store.View().Services.One(store.ByName, "shop_admin")
	s = api.Clone(s)
	s.Spec.Labels = maps.Clone(s.Spec.Labels)
	s.Spec.Labels["shoal.http.allow"] = "203.0.113.0/24"
	u.put(s)
	deploy(`"8081:80"`, allowList+", team: a", 0)
	deploy("", allowList, 0)
	u.run("shop", "service rollback --detach shop_admin", 0)
	u.run("shop", "service ls", 0, "8081")
	deploy(`"8081:80"`, allowList+", team: b", 0)
	deploy("", allowList, 0)
	u.run("shop", "stack rollback shop", 0)
	u.run("shop", "service ls", 0, "8081")
}

// TestMiddlewareOfAnotherServiceBeginsBypass checks that the order in which services are created does not matter.
func TestMiddlewareOfAnotherServiceBeginsBypass(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/.keep": ""})
	const create = "service create --detach --no-resolve-image --replicas 0 --name "
	router := " --label traefik.http.routers.admin.rule=Host(`admin.test`) --label traefik.http.routers.admin.middlewares=shared" +
		" --label traefik.http.services.admin.loadbalancer.server.port=80"
	u.run("shop", create+"admin --publish 8081:80"+router+" app:1", 0)
	u.run("shop", create+"guard --label traefik.http.middlewares.shared.ipallowlist.sourcerange=203.0.113.0/24 app:1", 1,
		"port 8081:80 of service admin")
	u.run("shop", create+"zip --label traefik.http.middlewares.shared.compress=true app:1", 0)
}

func TestRollbackToRevisionOpensNoBypass(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/.keep": ""})
	u.run("shop", "service create --detach --no-resolve-image --replicas 0 --name admin --http admin.test --port 80 -p 8081:80 -p 2222:22 app:1", 0)
	u.run("shop", "service update --detach --no-resolve-image --image app:2 --publish-rm 80 --label-add shoal.http.allow=203.0.113.0/24 admin", 0)
	u.run("shop", "service rollback --detach --to 1 admin", 0)
	u.run("shop", "service ls", 0, "app:1", "2222", "!8081")
}

func TestPreviewGetsPortsAndNetworksFromItsOwner(t *testing.T) {
	const file = "{networks: {shared: {external: true}}, services: {db: {image: 'app:1', ports: ['0.0.0.0:5432:5432'], networks: [default, shared], " +
		idle + "}}}"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": file})
	u.run("shop", "network create -d overlay shared", 0)
	shared, _ := u.store.View().Networks.One(store.ByName, "shared")
	has := func(preview string, ports, network bool) {
		t.Helper()
		s, _ := u.store.View().Services.One(store.ByName, "shop--"+preview+"_db")
		isShared := func(a swarm.NetworkAttachmentConfig) bool { return a.Target == shared.ID }
		if len(api.PortsOf(&s.Spec)) > 0 != ports || slices.ContainsFunc(s.Spec.TaskTemplate.Networks, isShared) != network {
			t.Errorf("preview %s: want ports %t and the external network %t:\n%+v", preview, ports, network, s.Spec)
		}
	}
	const up = upOffline + " --preview "
	u.run("shop", up+"a --dry-run", 0, "no ports are published", "--allow ports", "--preview-allow network:shared")
	u.run("shop", up+"a", 0, "no ports are published", "no service is attached to the external network shared")
	has("a", false, false)
	u.run("shop", "service update --detach --publish-add 5432 shop--a_db", 1, "preview shop--a may not publish port 5432/tcp")
	u.run("shop", "service update --detach --network-add shared shop--a_db", 1, "may not use the external network shared")

	u.run("shop", up+"a --allow ports --dry-run", 0, "a dry run does not show")
	u.run("shop", up+"a --allow ports", 0)
	has("a", true, false)
	u.run("shop", "stack allow shop--a outbound", 0, "with its next deployment")
	u.run("shop", up+"a", 0, "!already exists")
	has("a", true, true)

	// The owner's consent does not cover a database that the files do not make public on purpose.
	u.write("shop/compose.yaml", strings.Replace(file, "'0.0.0.0:5432:5432'", "'5432:5432'", 1))
	u.run("shop", up+"a", 0, "does not publish port 5432: the port of a database must name")
	has("a", false, true)
	u.write("shop/compose.yaml", file)

	// What the previews of branches may have applies to all previews of the stack, for as long as the owner allows it.
	fromGit := &api.GitStack{Meta: api.Meta{ID: api.NewID()}, GitSpec: api.GitSpec{Stack: "shop", PreviewAllow: []string{"ports", "network:shared"}}}
	u.put(fromGit)
	u.run("shop", up+"b", 0)
	has("b", true, true)
	fromGit, _ = u.store.View().GitStacks.Get(fromGit.ID)
	fromGit = api.Clone(fromGit)
	fromGit.PreviewAllow = []string{"network:other"}
	u.put(fromGit)
	u.run("shop", "service update --detach --label-add team=a shop--b_db", 0)
	u.run("shop", up+"b", 0)
	has("b", false, false)
	u.run("shop", "stack rollback shop--b", 0)
	has("b", true, true)
}
