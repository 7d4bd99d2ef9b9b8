package e2e

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/chromium"
	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// gitInBrowser deploys a stack from git in the browser, breaks it with a commit, sees why, and rolls it back. Then
// it changes a setting, and removes the stack.
func gitInBrowser(t *testing.T, v *viewer, bed *testbed.Bed) {
	m, outside := bed.Host(0), bed.Client()
	l, err := outside.Listen("tcp", ":8000")
	if err != nil {
		t.Fatal(err)
	}
	repo := gitserver.New(t)
	address := "http://" + outside.IP.String() + ":8000" + repo.ServeHTTP(l)
	first := repo.Commit("Open the shop", "compose.yml", shopFile(testbed.WebV1, `, environment: {VERSION: "${NAME:?the season}"}`)+"}")
	testbed.Must(t, m.RunInput(t.Context(), strings.NewReader(gitserver.Token), m.ShoalBinary(), "secret", "create", "forge", "-"))
	serves := func(want string) {
		t.Helper()
		shown(t, func() testbed.Result {
			version, _ := ask(outside.HTTP(), url(m, "8080"))
			return testbed.Result{Stdout: version}
		}, want)
	}

	v.open("")
	v.click("a[href='deploy-git']")
	v.do(nil, chromium.Fill("[name=url]", address), chromium.Fill("[name=stack]", "shop"),
		chromium.Fill("[name=credentials]", "forge"))
	v.click("button[value=plan]")
	v.sees("Nothing was sent", "secret forge is sent unencrypted")
	v.click("[name=allow-http]")
	v.click("button[value=plan]")
	v.sees("Open the shop", "the season", "Try to deploy anyway")
	v.do(nil, chromium.Fill("#env-NAME", "spring"))
	v.click("button[value=plan]")
	v.sees("shop_web", "Deploy shop")
	v.usable("deploy-git")
	if services := testbed.Must(t, m.Shoal("service", "ls", "-q")); services != "" {
		t.Fatalf("the plan has created %s", services)
	}
	v.click("button[value=deploy]")
	v.sees(first[:7]+" deployed", "Open the shop", "succeeded")
	serves("spring")

	// The new container cannot start, so the update fails however slow the machine is.
	const moved = `, entrypoint: ["/moved-in-${NAME}"]`
	// With pause, the failed commit stays in place for the rollback below.
	paused := strings.Replace(shopFile(testbed.WebV1, moved), "monitor:", "failure_action: pause, monitor:", 1)
	broken := repo.Commit("Move the program", "compose.yml", paused+"}")
	v.click("a[href='deploy-git?stack=shop']")
	v.click("button[value=plan]")
	v.sees("tasks are replaced", "/moved-in-spring") // The variable has kept its value.
	v.click("button[value=deploy]")
	v.sees(broken[:7]+" failed", "Move the program", "The container cannot start", "/moved-in-[redacted]") // Errors hide the values of variables.
	v.usable("stacks/shop")

	v.click("#actions form[action='do/rollback-stack'] button")
	v.sees("Roll back shop to release 1?", "/moved", "The next commit will overwrite this change")
	if plan := v.text(); strings.Contains(plan, "networks.") {
		t.Errorf("the plan lists a network that does not change:\n%s", plan)
	}
	v.usable("the plan of a rollback")
	v.click("#confirm button")
	v.sees("rollback to 1")
	v.click("#deployments tbody tr:first-child .condition.healthy") // This waits until the rollback has succeeded.
	serves("spring")

	v.open("services/shop_web")
	v.click("#revision-2 .condition.failing") // This waits for the mark of the failed revision.
	v.click("a[href='services/shop_web/settings']")
	v.do(nil, chromium.Fill("#value-0", "summer"))
	v.usable("settings")
	v.click("form[action='do/set-variables'] button")
	v.sees("environment.VERSION", "tasks are replaced", "The next commit will overwrite this change")
	v.click("#confirm button")
	v.sees("Revisions")
	serves("summer")

	v.open("stacks/shop")
	v.click("form[action='do/remove-stack'] button")
	v.sees("shop_web stops and is removed")
	v.click("#confirm button")
	v.sees("No services yet")
}
