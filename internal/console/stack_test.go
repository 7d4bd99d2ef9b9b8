package console

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestInterruptionsAskFirst(t *testing.T) {
	f := newShopFixture(t)
	f.web.PreviousSpec = new(f.web.Spec)
	f.answers["/shoal/stack-previews"] = []api.StackPreview{{Stack: "shop"}}
	for action, want := range map[string]string{
		"stop": "Stop shop_web?", "restart": "All tasks are replaced", "remove": "cannot be undone", "scale": "All tasks",
		"rollback": "The next commit", "return": "this revision failed", "abort": "canary", "promote": "canary",
		"remove-stack": "its volumes are deleted too", "unfollow": "keep running",
	} {
		f.open("do/"+action, "service=shop_web&stack=shop&replicas=0&revision=1&back=//example.com//x", want, `name="back" value="./"`)
	}
	if len(f.writes) > 0 {
		t.Errorf("sent %v without a confirmation", f.writes)
	}
}

func TestGitFormKeepsOtherSettings(t *testing.T) {
	f := newShopFixture(t)
	f.open("deploy-git?stack=shop", "", "<code>TAG</code>")
	f.open("deploy-git", "stack=a+b&url=x", `invalid stack name "a b"`)
	f.answers["/shoal/git-stacks/shop/plan"] = api.GitPlan{
		Variables: []api.GitVariable{{Name: "REGION", Description: "Where the shop is"}},
		Changes:   []api.PlannedChange{{Name: "shop_web", Action: "replace"}},
	}
	const form = "stack=shop&url=https://git.example.com/shop.git&ref=next&env.TOKEN=x&env.TAG=&"
	plan := f.open("deploy-git", form, "tasks are replaced", `name="env.REGION"`, "Where the shop is",
		`--env TOKEN="${VALUE_OF_TOKEN:?}" --env TAG="${VALUE_OF_TAG:?}"`)
	f.open("deploy-git", form+"remove=TAG&do=deploy&"+hiddenFields(plan), "changed after the plan", "lose their values: TAG")
	if len(f.writes) > 0 {
		t.Errorf("sent %v without a plan", f.writes)
	}
	f.open("deploy-git", form+"env.REGION=&do=deploy&"+hiddenFields(plan))
	for _, want := range []string{`"Ref":"next"`, `"AgeKeys":"keys"`, `"Env":["TOKEN=x"]`, `"Keep":["TAG"]`} {
		if sent := f.writes["/shoal/git-stacks/shop"]; !strings.Contains(sent, want) {
			t.Errorf("sent %s, want %s", sent, want)
		}
	}
}

func TestStackPage(t *testing.T) {
	const text = "<script>x</script>"
	f := newShopFixture(t)
	f.answers["/shoal/overview"] = api.Overview{Services: []api.ServiceOverview{
		{Name: "shop_db", Stack: "shop", Condition: api.Failing, Desired: 1, Why: text, Cause: "Out of memory"},
		{Name: "shop_web", Stack: "shop", Condition: api.Healthy, Addresses: []string{"https://shop.example.com"}},
		{Name: "blog_web", Stack: "blog"},
	}}
	f.answers["/shoal/stacks/shop/releases"] = []api.Release{
		{Number: 2, Who: "ann", Source: "url#abc1234", Result: api.ReleaseFailed, Problem: text, Changes: []string{"a", "b", "c", text}},
		{Number: 1, Result: api.ReleaseSucceeded},
	}
	web := api.RollbackService{Spec: f.web.Spec, After: []api.Dependency{{Service: "shop_db"}}}
	f.answers["/shoal/stacks/shop/rollback"] = api.Rollback{Services: []api.RollbackService{web}}
	f.answers["/shoal/git-stacks/shop"] = api.GitStack{Last: &api.GitDeployment{State: api.GitFailed, Subject: text, Output: "Step 1" + text}}
	f.answers["/shoal/volumes"] = []api.VolumeStatus{{Name: "data", State: "ready", Services: []string{"shop_db"}}}
	f.answers["/shoal/stack-previews"] = []api.StackPreview{{Stack: "shop--pr-1", Of: "shop"}}
	f.answers["/shoal/hooks"] = []api.HookSummary{{HookSpec: api.HookSpec{Name: "on-push", Stack: "shop"}}}
	page := f.open("stacks/shop", "", "Out of memory", `class="box failing"`, "HTTPS route", "depends on shop_db",
		"Volume data of shop_db", "commit abc1234", ">ann<", "Step 1", "stacks/shop--pr-1", "on-push", "do/rollback-stack")
	if strings.Contains(page, text) || strings.Contains(page, "blog_web") {
		t.Errorf("the page has a user's markup, or a service of another stack:\n%s", page)
	}
	f.answers["/shoal/rights"] = api.Rights{Allowed: []string{"read service"}}
	if page := f.open("stacks/shop", "", "Releases"); strings.Contains(page, `action="do/`) {
		t.Errorf("a viewer gets buttons:\n%s", page)
	}
	f.open("stacks/none", "", "stack none not found")
}

func TestDeploymentLog(t *testing.T) {
	const text = "<script>x</script>"
	f := newShopFixture(t)
	status := api.DeploymentStatus{ID: "d1", Stack: "shop", Phase: api.DeploymentRunning, Checkout: api.Checkout{Commit: "abc1234def"}}
	f.answers["/shoal/stacks/shop/releases"] = []api.Release{{Number: 1, Result: api.ReleaseSucceeded}}
	f.answers["/shoal/stacks/shop/deployments"] = []api.DeploymentStatus{status}
	f.answers["/shoal/deployments/d1"] = api.DeploymentUpdate{Status: status, Events: []api.DeploymentEvent{{Text: "Step 1"}}}
	f.open("stacks/shop", "", `href="deployments/d1"`, "commit abc1234", "do/cancel-deployment", "Step 1")

	status.Phase, status.Result = api.DeploymentFinished, api.ReleaseFailed
	f.answers["/shoal/deployments/d1"] = api.DeploymentUpdate{
		Status: status, Events: []api.DeploymentEvent{{Text: "Step 1" + text}}, Error: &api.DeploymentError{Message: "no space left"},
	}
	if page := f.open("deployments/d1", "", "Step 1", "no space left"); strings.Contains(page, text) || strings.Contains(page, "do/cancel-deployment") {
		t.Errorf("the page has a user's markup, or can cancel a finished deployment:\n%s", page)
	}
}

func TestLatestOutput(t *testing.T) {
	now := time.Now()
	before, after := now.Add(-time.Minute), now.Add(time.Minute)
	succeeded := []deploymentRow{{api.DeploymentStatus{Time: now, Phase: api.DeploymentFinished, Result: api.ReleaseSucceeded}}}
	for name, tt := range map[string]struct {
		git     time.Time
		wantGit bool
	}{
		"a success replaces earlier failures": {git: before},
		"a commit is being built":             {git: after, wantGit: true},
	} {
		git := &api.GitStatus{GitStack: api.GitStack{Last: &api.GitDeployment{StartedAt: tt.git}}}
		got := new(visit).latestOutput(succeeded, git)
		if got.Stored != nil || got.Git != tt.wantGit {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestProtectedStack(t *testing.T) {
	f := newShopFixture(t)
	f.open("stacks/shop", "", "do/protect-stack")
	f = newShopFixture(t)
	f.answers["/shoal/protected-stacks"] = []string{"shop"}
	f.open("stacks/shop", "", "· protected", "do/unprotect-stack", "do/remove-stack")

	f = newShopFixture(t)
	f.answers["/shoal/protected-stacks"] = []string{"shop"}
	f.answers["/shoal/rights"] = api.Rights{Allowed: []string{"read service", "update service", "remove service"}}
	if page := f.open("stacks/shop", "", "· protected"); strings.Contains(page, "protect-stack") || strings.Contains(page, "do/remove-stack") {
		t.Error("a deployer has buttons that the protection would refuse")
	}
}
