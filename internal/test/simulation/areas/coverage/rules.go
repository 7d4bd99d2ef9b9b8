package coverage

import (
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func ruleActions() []action {
	return []action{{"try-policy", 2, nil, tryPolicy}, {"try-quota", 2, nil, tryQuota}}
}

// createInStack creates a service in the stack with the trial's name. Policies and quotas for it affect no other area.
const createInStack = "service create --detach --name NAME_web --label " + api.StackLabel + "=NAME "

func tryPolicy(t *trial, _ story.Args) {
	t.Registry.Push(t.name+":1", outside.ImageSpec{App: "kind=web"})
	image := t.Registry.Host() + "/" + t.name + ":1"
	t.run("policy set NAME --stack NAME --max-severity high")
	t.expectListed("policy ls --quiet", true)
	t.expectText("the policy", t.run("policy inspect NAME"), "high")

	t.atEnd("service rm NAME_web")
	t.feed("policy report "+image+" -", `{"findings": [{"id": "CVE-1", "severity": "critical", "package": "lib"}]}`)
	t.expectRefusal(createInStack+"--replicas 0 "+image, "CVE-1")
	t.run("policy set NAME --stack NAME --max-severity high --ignore CVE-1")
	t.run(createInStack + "--replicas 0 " + image)
	t.run("policy test NAME")

	t.run("policy set NAME --stack NAME --registry registry.example.com")
	tested := t.attempt("policy test NAME", "")
	t.expect(!tested.OK(), `"policy test" accepts a service from another registry`)
	t.expectText(`"policy test"`, tested.Stdout, t.name+"_web")
	t.run("policy rm NAME")
	t.expectListed("policy ls --quiet", false)
}

func tryQuota(t *trial, _ story.Args) {
	t.run("quota set NAME --tasks 1")
	t.expectListed("quota ls --quiet", true)
	t.atEnd("service rm NAME_web")
	t.expectRefusal(createInStack+"--replicas 2 "+t.Image("web:1"), "quota")
	t.run(createInStack + t.Image("web:1"))
	t.expectRefusal("service scale --detach NAME_web=2", "quota")
	t.expectText("the number of tasks in the quota", t.run("quota inspect --format {{.Used.Tasks}} NAME"), "1")
	t.run("quota rm NAME")
	t.expectListed("quota ls --quiet", false)
}
