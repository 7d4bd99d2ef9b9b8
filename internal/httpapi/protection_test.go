package httpapi

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

const protectedProject = `
name: shop
services:
  web: {image: "app:1", environment: {MODE: "${MODE:-slow}"}, volumes: [/cache], ` + idle + `}
  db: {image: "db:1", volumes: ["data:/data"], secrets: [key], ` + idle + `}
volumes: {data: {}}
secrets: {key: {file: ./key}}
`

const upShop = "up -p shop --pull never"

// newProtectedShop deploys a committed project, and protects it. It returns the flag for a developer's token.
func newProtectedShop(t *testing.T) (u projectUser, developer string) {
	testenv.Need(t, testenv.Programs("git"))
	u = newProjectUser(t, map[string]string{"shop/key": "one", "shop/.gitignore": "compose.override.yaml"})
	u.git("init")
	u.commit(protectedProject)
	u.run("shop", upShop, 0)
	u.run("shop", "stack protect shop", 0)
	return u, u.token("--role developer --stack shop ann")
}

func (u projectUser) git(args ...string) {
	u.Helper()
	git := exec.CommandContext(u.Context(), "git", append([]string{"-c", "user.name=Ann", "-c", "user.email=ann@example.com"}, args...)...)
	git.Dir = filepath.Join(u.root, "shop")
	if out, err := git.CombinedOutput(); err != nil {
		u.Fatalf("git %v: %v: %s", args, err, out)
	}
}

func (u projectUser) commit(composeFile string) {
	u.Helper()
	u.write("shop/compose.yaml", composeFile)
	u.git("add", ".")
	u.git("commit", "--allow-empty", "--message", "change")
}

func TestProtectedStackNeedsItsNameAndACleanCommit(t *testing.T) {
	u, developer := newProtectedShop(t)
	refused := func(dir, command, why string) {
		t.Helper()
		u.run(dir, command, 1, "stack shop is protected", why)
		u.wroteOnly("/announcements")
	}
	for _, who := range []string{"", developer} {
		refused("shop", who+"up --pull never", `"shoal up -p shop"`)
		refused("shop", who+"compose up -d", "must name the stack")
		refused("shop", who+"compose run web true", "must name the stack")
		u.run("shop", who+upShop, 0)
		u.run("shop", who+"compose -p shop up -d", 0)
	}
	refused("shop", "up --git https://git.test/shop", "--project-name shop")
	refused("shop", "compose up -d --git https://git.test/shop", "--project-name shop")

	u.write("shop/compose.override.yaml", "services: {web: {environment: {DEBUG: '1'}}}")
	refused("shop", upShop, "compose.override.yaml is not")
	u.run("shop", upShop+" -f compose.yaml", 0)
	u.remove("shop/compose.override.yaml")

	u.write("shop/key", "two")
	refused("shop", upShop, "uncommitted changes")
	refused("shop", "stack deploy --compose shop", "uncommitted changes")
	u.run("shop", upShop+" --dry-run", 0, "This deployment would be refused", "uncommitted changes")
	u.run("shop", developer+"up --pull never --preview try", 0)
	u.run("shop", "stack protect shop--try", 1, "is a preview")
	u.run("shop", developer+"down --preview try", 0, "Removing service shop--try_web")
	u.commit(protectedProject)
	u.run("shop", developer+upShop, 0)
	u.hasSecret("shop_db", "two")

	u.write("copy/compose.yaml", idleProject)
	refused("copy", upShop, "must come from a git commit")
	// The leader does not rely on the client's check.
	status, _, body := u.harness.call("POST", "/shoal/stacks/shop/deployments", `{"ID": "a", "Stack": {}}`)
	if status == http.StatusOK || !strings.Contains(body, "must name the stack") || !strings.Contains(body, "git commit") {
		t.Errorf("a direct submission has got %d %s", status, body)
	}
	u.run("shop", "stack unprotect shop", 0)
	u.run("copy", upShop+" --yes", 0)
}

func TestOnlyAdministratorsRemoveFromAProtectedStack(t *testing.T) {
	u, developer := newProtectedShop(t)
	u.run("shop", "secret create --label "+api.StackLabel+"=shop shop_git key", 0)
	u.write("trial.yaml", "{log-only: true, rules: [{verbs: [read], kinds: [node]}]}")
	u.run("", "role set trial trial.yaml", 0)
	unlimited := u.token("--role deploy ci")
	for _, who := range []string{developer, unlimited, u.token("--role admin --stack shop lead"), u.token("--role trial new")} {
		for _, command := range []string{
			"down -p shop --dry-run", "down -p shop", "compose -p shop down web", "compose -p shop rm -sf db",
			"stack rm shop", "service rm shop_web", "secret rm shop_git",
			"service update --detach --mount-rm /data shop_db",
			"service update --detach --yes --mount-add type=volume,src=shop_other,dst=/data shop_db",
			"service update --detach --mount-add type=volume,src=shop_data,dst=/data,readonly shop_db",
			upShop + " --renew-anon-volumes web",
		} {
			u.run("shop", who+command, 1, "because stack shop is protected: that requires the admin role")
		}
		u.run("shop", who+"stack unprotect shop", 1, "requires the admin role")
		u.run("shop", who+"volume rm shop_data", 1, "requires the admin role")
	}
	u.run("shop", developer+"can-i remove service --stack shop", 1, "is protected")
	u.run("shop", unlimited+"service update --detach --label-add "+api.StackLabel+"=other shop_web", 1, "remove service shop_web from its stack")
	u.run("shop", unlimited+"service update --detach --label-rm "+api.StackLabel+" shop_web", 1, "is protected")

	u.commit(strings.ReplaceAll(strings.Replace(protectedProject, "data:/data", "next:/data", 1), "{data:", "{next:"))
	u.run("shop", developer+upShop+" --yes", 1, "writable mount of the volume shop_data at /data")
	u.commit(strings.Replace(protectedProject, "  web:", "  app:", 1))
	u.run("shop", developer+upShop+" --yes --remove-orphans", 1, "remove service shop_web from its stack")
	u.run("shop", developer+"stack services shop", 0, "shop_web", "shop_db", "!shop_app")

	u.run("shop", upShop+" --yes --remove-orphans", 0, "Removing service shop_web")
	u.run("shop", "service update --detach --yes --mount-add type=volume,src=shop_other,dst=/data shop_db", 0)
	u.run("shop", developer+"service rollback --detach shop_db", 1, "writable mount of the volume shop_other at /data")
	for _, command := range []string{"down", "down --volumes", "down --dry-run", "compose down", "compose rm -sf db"} {
		u.run("shop", command, 1, `a removal must name it: add "-p shop"`, "!Removing")
	}
	u.run("shop", "down -p shop", 0, "Removing service shop_db")
	u.run("shop", "up --pull never", 1, "is protected")
	u.run("shop", "audit --stack shop", 0, "protect stack shop")
	u.run("shop", "stack protect shpo", 1, "stack shpo not found")
}

func TestProtectedStackKeepsItsDailyWork(t *testing.T) {
	u, developer := newProtectedShop(t)
	u.write("shop/notes.txt", "uncommitted")
	u.run("shop", developer+"stack status shop", 0, "Protected:   yes")
	for _, command := range []string{
		"env set MODE=fast", "service update --detach --no-resolve-image --image app:2 shop_web", "service rollback --detach shop_web",
		"service restart --detach shop_db", "secret update shop_key notes.txt", "stack rollback --to 1",
	} {
		u.run("shop", developer+command, 0)
	}

	// A rollback may remove the services and the mounts that were added since.
	added := strings.Replace(protectedProject, "services:\n", "services:\n  worker: {image: 'app:1', "+idle+"}\n", 1)
	u.commit(strings.Replace(added, "[/cache]", "[/cache, /uploads]", 1))
	u.run("shop", developer+upShop, 0, "Creating service shop_worker")
	u.run("shop", developer+"stack rollback", 0, "Removing service shop_worker")

	// So may the revert of a deployment.
	wait := u.harness.runner.interruptAt(beginsToWait, func() { u.harness.call("POST", "/shoal/stacks/shop/cancel", "") })
	u.run("shop", developer+upShop, 1, "was rolled back")
	wait()
	u.run("shop", developer+"stack services shop", 0, "shop_web", "!shop_worker")
}

func TestProtectionHoldsForTheRawAPI(t *testing.T) {
	w := newWorld(t)
	ci := w.token(api.TokenRequest{Name: "ci", Role: access.Deploy})
	if status, body := w.call("", "POST", "/shoal/protected-stacks/shop", ""); status != http.StatusNoContent {
		t.Fatalf("%d %s", status, body)
	}
	for _, r := range []struct{ method, path, body string }{
		{"DELETE", "/services/shop", ""},
		{"DELETE", "/secrets/shop", ""},
		{"DELETE", "/configs/shop", ""},
		{"DELETE", "/networks/shop", ""},
		{"POST", "/shoal/stacks/shop/remove", `{"Phase": "waiting"}`},
		{"POST", "/shoal/stacks/shop/deployments", `{"ID": "a", "RollbackTo": 1, "Options": {"FromPoint": "p"}}`},
	} {
		if status, body := w.call(ci, r.method, r.path, r.body); status != http.StatusForbidden || !strings.Contains(body, "is protected") {
			t.Errorf("%s %s: %d %s", r.method, r.path, status, body)
		}
	}
	if _, isFromGit := w.node.store.View().GitStacks.One(store.ByName, "shop"); !isFromGit {
		t.Error("a refused removal has ended the deployments from git")
	}
	if status, body := w.call(ci, "DELETE", "/services/blog", ""); status != http.StatusOK {
		t.Errorf("another stack is protected, too: %d %s", status, body)
	}
	blog := w.token(api.TokenRequest{Name: "blog", Role: access.Deploy, Stacks: []string{"blog"}})
	if _, body := w.call(blog, "GET", "/shoal/protected-stacks", ""); strings.Contains(body, "shop") {
		t.Errorf("a token sees the stacks of others: %s", body)
	}

	// A commit has the rights of the administrator who has set up its stack.
	asAdmin := w.handler
	w.handler = OnBehalf(asAdmin, access.OnBehalfOf(&api.Requester{Means: string(access.Socket), Name: "root"}))
	if status, body := w.call("", "DELETE", "/services/shop", ""); status != http.StatusForbidden || !strings.Contains(body, "a commit") {
		t.Errorf("a commit has got %d %s", status, body)
	}
}

func TestProtectionWaitsForOlderManagers(t *testing.T) {
	w := newWorld(t)
	if err := w.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindDataVersion, api.DataVersionID) }); err != nil {
		t.Fatal(err)
	}
	if status, body := w.call("", "POST", "/shoal/protected-stacks/shop", ""); status < 400 || releases.IsProtected(w.node.store.View(), "shop") {
		t.Errorf("%d %s", status, body)
	}
}

func TestHistoryNamesThePerson(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": idleProject})
	t.Setenv("SHOAL_PERSON", "zoë@example.com")
	u.run("shop", upShop, 0)
	u.run("shop", "stack history --format {{.Who}}", 0, "zoë@example.com (socket")
	u.run("shop", "audit --user zoë@example.com", 0, "zoë@example.com as ", "create service shop_web")
	u.run("shop", u.token("--role deploy ci")+upShop+" --force-recreate", 0)
	if who := deployments.Last(u.store.View(), "shop").Status.Who; who != "token ci" {
		t.Errorf("the deployment of a token is by %q", who)
	}
	t.Setenv("SHOAL_PERSON", "a\x1b[2Jb")
	u.run("shop", "stack ls", 1, "SHOAL_PERSON", "must be printable")
}
