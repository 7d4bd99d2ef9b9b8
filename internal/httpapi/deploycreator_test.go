package httpapi

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

const deployFile = "stack deploy --resolve-image never shop -c "

// newCreator returns a user with stack files, and the flag for a token that may create services but not update them.
func newCreator(t *testing.T) (u projectUser, creator string) {
	u = newProjectUser(t, map[string]string{
		"role.yaml":    `rules: [{verbs: [read], kinds: ["*"]}, {verbs: [create], kinds: [service]}, {verbs: ["*"], kinds: [network]}]`,
		"web.yaml":     "services: {web: {image: 'app:1', " + idle + "}}",
		"changed.yaml": "services: {web: {image: 'app:2', " + idle + "}}",
		"worker.yaml":  "services: {worker: {image: 'app:1', " + idle + "}}",
		"endless.yaml": "services: {job: {image: 'app:1', deploy: {mode: replicated-job}}}",
	})
	u.run(".", "role set creator role.yaml", 0)
	return u, u.token("--role creator ci")
}

func TestLeaderDeploysForARoleThatMayOnlyCreate(t *testing.T) {
	u, creator := newCreator(t)
	u.run(".", creator+deployFile+"web.yaml", 0, "Creating service shop_web")
	u.run(".", creator+deployFile+"worker.yaml", 0, "Creating service shop_worker", "!Waiting until")
	last := deployments.Last(u.store.View(), "shop").Status
	if last.Result != api.ReleaseSucceeded || !strings.Contains(last.Who, "ci") {
		t.Errorf("the last deployment is %+v", last)
	}
	if order := releases.Stack(u.store.View(), "shop"); order.Winner != 0 {
		t.Errorf("the deployments have taken number %d, which stops one that is still building", order.Winner)
	}
	u.run(".", creator+deployFile+"changed.yaml", 1, "may not update")
	u.run(".", u.token("--role creator --stack blog other")+"stack deploy --resolve-image never -c web.yaml news", 1, "may not")
}

func TestRoleThatMayOnlyCreateSupersedesNoOtherCaller(t *testing.T) {
	u, creator := newCreator(t)
	u.run(".", deployFile+"endless.yaml --detach", 0)
	running := deployments.Last(u.store.View(), "shop")
	u.run(".", creator+deployFile+"web.yaml --timeout 100ms", 1, "Waiting until the current deployment", "another deployment")
	u.run(".", creator+"stack cancel shop", 1, "may not update")
	if now := deployments.InProgress(u.store.View(), "shop"); now == nil || now.ID != running.ID {
		t.Fatalf("the deployment in progress is %+v", now)
	}
	u.run(".", "stack cancel --detach shop", 0)
	u.run(".", creator+deployFile+"web.yaml", 0, "Creating service shop_web")
}
