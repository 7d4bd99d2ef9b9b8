package httpapi

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	adminRoute = "shoal.http: admin.test, shoal.http.port: 80"
	withLogin  = adminRoute + ", shoal.http.login: true"
)

func TestLoginLabel(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": exposed("admin", "", withLogin)})
	u.run("shop", upOffline, 1, "shoal swarm update --ui")
	u.run("shop", "swarm update --ui-api", 1, "set one with --ui")
	u.run("shop", "swarm update --ui ops.test", 0)
	u.write("shop/compose.yaml", exposed("admin", "", adminRoute))
	u.run("shop", upOffline, 0)
	u.write("shop/compose.yaml", exposed("admin", `"8081:80"`, withLogin))
	u.run("shop", upOffline, 1, "port 8081:80 of service shop_admin would let every client bypass")
	u.run("shop", "service update --detach --image app:2 --no-resolve-image --label-add shoal.http.login=true shop_admin", 0)
	u.run("shop", "swarm update --ui=", 1, "the users of service shop_admin log in")
	u.run("shop", "service update --detach --label-add "+api.PrivatePreviewLabel+"=x shop_admin", 1, "only the managers")

	u.run("shop", "service rollback --detach --to 1 shop_admin", 0)
	u.run("shop", "service inspect shop_admin", 0, `"shoal.http.login": "true"`, "app:1")

	const router = "traefik.http.routers.a.rule: 'Host(`admin.test`)', traefik.http.services.a.loadbalancer.server.port: 80, shoal.http.login: true"
	u.write("shop/compose.yaml", exposed("admin", "", router))
	u.run("shop", upOffline, 0, "https://admin.test", "!no route")
	u.run("shop", "swarm update --traefik-labels=false", 0)
	u.run("shop", upOffline+" -p other", 1, "the service has no route in the built-in reverse proxy")
}

func TestNewPreviewsArePrivate(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": exposed("admin", `"8081:80", "2222:22"`, adminRoute)})
	hashOnNodes := func(preview string) string {
		v := u.store.View()
		s, _ := v.Services.One(store.ByName, "shop--"+preview+"_admin")
		return v.RouteLabels(s)[api.PrivatePreviewLabel]
	}
	out := u.output("shop", upOffline+" --preview a --allow ports", 0)
	record, _ := u.store.View().StackPreviews.One(store.ByName, "shop--a")
	password := record.Password.Reveal()
	if len(password) < 26 || strings.Contains(out, password) || hashOnNodes("a") != api.PasswordHash(password) {
		t.Fatalf("the password is %q, nodes get %q, and the output is:\n%s", password, hashOnNodes("a"), out)
	}
	if !strings.Contains(out, "shoal stack status shop--a") || !strings.Contains(out, "does not publish port 80, which would bypass the login") {
		t.Errorf("the output does not explain the password and the port:\n%s", out)
	}
	u.run("shop", "service ls", 0, "->22/tcp", "!->80/tcp")
	u.run("shop", "service update --detach --publish-add target=80 shop--a_admin", 1, "bypass the login of preview shop--a")
	u.run("shop", "stack status shop--a", 0, password+" (user preview)")
	u.run("shop", "swarm update --ui ops.test", 0)
	u.run("shop", "stack status shop--a", 0, "at ops.test", "!"+password)

	token := func(name, stacks string) string {
		for word := range strings.FieldsSeq(u.output("shop", "token create --role deploy --stack "+stacks+" "+name, 0)) {
			if strings.HasPrefix(word, "shoal_") {
				return "--token " + word + " "
			}
		}
		t.Fatal("no token was printed")
		return ""
	}
	branch, owner := token("branch", "shop--*"), token("owner", "shop")
	u.run("shop", branch+"stack allow shop--a public", 1, "only the owner of stack shop")
	u.run("shop", branch+upOffline+" --preview b --allow public", 1, "only the owner of stack shop")
	u.run("shop", branch+"service update --detach --label-add shoal.http.login=false shop--a_admin", 0)
	if hashOnNodes("a") == "" {
		t.Error("a token for previews has made one public")
	}
	u.run("shop", owner+"stack allow shop--a public", 0, "is public")
	u.run("shop", owner+upOffline+" --preview b --allow public", 0, "!It requires")
	if hashOnNodes("a") != "" || hashOnNodes("b") != "" {
		t.Error("the owner cannot make a preview public")
	}
	u.run("shop", "stack allow shop public", 1, "is no preview")
}

func TestOlderNodesPreventLogins(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": exposed("admin", "", adminRoute)})
	u.run("shop", "swarm update --ui ops.test", 0)
	u.run("shop", upOffline, 0)
	u.put(&api.Node{Meta: api.Meta{ID: api.NewID()}, Features: api.FeaturesOf(api.OldestVersion)})
	const refusal = "needs cluster version 0.7"
	u.run("shop", "service update --detach --label-add shoal.http.login=true shop_admin", 1, refusal)
	u.run("shop", "swarm update --ui-api", 1, refusal)
	u.run("shop", upOffline+" --preview a", 1, refusal, "--allow public")
	u.run("shop", upOffline+" --preview a --allow public", 0)
}
