package httpapi

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

const upStaging = upOffline + " -p staging"

// stage deploys a file as the stack "staging", and returns the output.
func (u projectUser) stage(file string, code int) string {
	u.Helper()
	u.write("shop/compose.yaml", file)
	return u.output("shop", upStaging, code)
}

func (u projectUser) put(object api.Object) {
	u.Helper()
	if err := u.store.Update(u.Context(), func(tx *store.Tx) error { return tx.Put(object) }); err != nil {
		u.Fatal(err)
	}
}

// adviceSteps has the suggestions that need more than one deployment to appear, or to show their effect.
var adviceSteps = map[string]func(u projectUser){
	"takeover":      func(u projectUser) { u.followRename("init: true", "has taken over", 0) },
	"second writer": func(u projectUser) { u.followRename("labels: [shoal.no-home=/srv]", "keeps running beside", 1) },
	"fixed address": projectUser.followFixedAddress,
	"memory limit":  projectUser.followMemoryLimit,
	"earlier anonymous volume": func(u projectUser) {
		u.stage(webWith("volumes: [/srv]"), 0)
		u.recordVolumes("staging_web")
		earlier := u.spec("staging_web").TaskTemplate.ContainerSpec.Mounts[0].Source
		u.run("shop", "down -p staging", 0)
		flag := u.findAdvice(u.output("shop", upStaging, 0), `add "(--renew[^"]+)"`)[0][1]
		u.run("shop", upStaging+" "+flag, 0, "!earlier volume")
		if u.spec("staging_web").TaskTemplate.ContainerSpec.Mounts[0].Source == earlier {
			u.Errorf("the service still mounts %s", earlier)
		}
	},
	"required variable": func(u projectUser) {
		command := u.findAdvice(u.stage(webWith("environment: ['A=${KEY:?}']"), 1), `"shoal (env set [^"]+)"`)[0][1]
		u.run("shop", command+"=typed", 0)
		u.run("shop", upStaging, 0)
		u.hasEnv("staging_web", "A=typed")
	},
	"variable of a preview's secret": func(u projectUser) {
		u.write("shop/compose.yaml", webWith("secrets: [key]")+"secrets: {key: {environment: KEY}}")
		command := u.findAdvice(u.output("shop", upStaging+" --preview a", 1), `"shoal (env set [^"]+)"`)[0][1]
		u.run("shop", command+"=typed", 0)
		u.run("shop", upStaging+" --preview a", 0)
		u.run("shop", upStaging, 1, "KEY is not set")
	},
	"generating a local value": func(u projectUser) {
		u.write("shop/.env", "KEY=local")
		u.stage(webWith("environment: [KEY]"), 0)
		out := u.output("shop", "env set --stack staging --generate KEY", 1)
		u.pasteCommands(strings.Replace(out, "FILE", ".env", 1), "env import")
		u.run("shop", "env ls --reveal --stack staging", 0, "local")
		u.run("shop", u.findAdvice(out, `"shoal (env set [^"]+)"`)[0][1]+"=typed", 0)
		u.hasEnv("staging_web", "KEY=typed")
	},
	"override file": func(u projectUser) {
		u.write("shop/compose.override.yaml", "services: {web: {ports: ['5432:5432']}}")
		flag := u.findAdvice(u.output("shop", upStaging+" --dry-run", 1), `the other file with (--\w+)`)[0][1]
		u.run("shop", upStaging+" "+flag+" compose.yaml", 0, "!5432")
	},
	"preview without its flag": func(u projectUser) {
		u.run("shop", upStaging+" --preview a", 0)
		match := u.findAdvice(u.output("shop", upStaging+"--a", 1), `deploy stack (\S+) with (--preview \w+)`)[0]
		u.run("shop", upOffline+" -p "+match[1]+" "+match[2], 0, "staging--a", "!Creating")
	},
	"stack from git": func(u projectUser) {
		u.run("shop", upStaging, 0)
		u.put(&api.GitStack{Meta: api.Meta{ID: api.NewID()}, GitSpec: api.GitSpec{Stack: "staging", URL: "https://git.invalid/shop"}})
		u.pasteCommands(u.output("shop", upStaging, 0), "stack unfollow")
		u.run("shop", upStaging, 0, "!next commit")
	},
	"services that compose down keeps": func(u projectUser) {
		u.stage("services: {old: {image: 'app:1', "+idle+"}}", 0)
		u.stage(webWith("init: true"), 0)
		u.pasteCommands(u.output("shop", "compose -p staging -f compose.yaml down", 0), "down")
		u.run("shop", "service ls", 0, "!staging_")
	},
}

func TestAdviceInStepsCanBePasted(t *testing.T) {
	for name, follow := range adviceSteps {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": webWith("environment: [KEY]")})
			u.run("shop", upOffline, 0)
			production := u.spec("shop_web")
			follow(u)
			if diff := cmp.Diff(production, u.spec("shop_web")); diff != "" {
				t.Errorf("the advice has changed the other stack (-before +after):\n%s", diff)
			}
		})
	}
}

func (u projectUser) followRename(fields, problem string, code int) {
	definition := ": {image: 'db:1', volumes: ['data:/srv'], " + fields + ", " + quickly + "}}\nvolumes: {data: {}}"
	u.stage("services: {old"+definition, 0)
	out := u.stage("services: {new"+definition, code)
	u.pasteCommands(u.findAdvice(out, problem+".*")[0][0], "service rm")
	u.stage("services: {new"+definition, 0)
	u.run("shop", "service ls", 0, "staging_new", "!staging_old")
}

func (u projectUser) followFixedAddress() {
	u.run("shop", "network create -d overlay --subnet 172.28.0.0/24 proxy", 0)
	const networks = "networks: {proxy: {external: true}}"
	u.stage("services: {other: {image: 'app:1', networks: [proxy], "+quickly+"}}\n"+networks, 0)
	// The orchestrator of these tests assigns no addresses.
	proxy := u.spec("staging_other").TaskTemplate.Networks[0].Target
	for task := range u.store.View().Tasks.All() {
		task = api.Clone(task)
		task.Networks = []api.Attachment{{NetworkID: proxy, Addr: netip.MustParsePrefix("172.28.0.9/24")}}
		u.put(task)
	}
	out := u.stage(webWith("networks: {proxy: {ipv4_address: 172.28.0.9}}")+networks, 0)
	u.run("shop", planOfCompose, 0, "choose another address", "!shoal down")
	u.pasteCommands(out, "down")
	u.run("shop", upStaging+" --dry-run", 0, "!does not get its address")
}

func (u projectUser) followMemoryLimit() {
	u.stage(webWith("mem_limit: 16M"), 0)
	killed := &swarm.Task{Spec: u.spec("staging_web").TaskTemplate}
	killed.Status.Err = "task: non-zero exit (137): OOM killed"
	field := u.findAdvice(decide.MemoryStep("staging_web", killed, true), `\((\w+) or`)[0][1]
	u.stage(webWith(field+": 32M"), 0)
	u.run("shop", "service inspect staging_web", 0, "33554432")
	u.pasteCommands(strings.Replace(decide.MemoryStep("staging_web", killed, false), "SIZE", "64M --detach", 1), "service update")
	u.run("shop", "service inspect staging_web", 0, "67108864")
}

func TestAdviceAboutAReleaseNumberCanBePasted(t *testing.T) {
	u := newCheckouts(t)
	u.run("ann/shop", upOffline, 0)
	u.run("ann/shop", "env set A=2", 0)
	u.run("ann/shop", u.findAdvice(u.output("ann/shop", "stack rollback 1", 1), `"shoal ([^"]+)"`)[0][1], 0)
	u.hasEnv("shop_web", "A=1")
}

func TestAdviceAboutAMovedTagCanBePasted(t *testing.T) {
	u := newWikiUser(t)
	u.run("wiki", "down", 0)
	u.run("wiki", "up "+u.findAdvice(u.output("wiki", "up", 0), `add "(--pull [^"]+)"`)[0][1], 0)
	u.runsImage(2)
}

func TestAdviceOfUnattendedDeploymentsCanBePasted(t *testing.T) {
	m := newMovingTag(t)
	u := m.newProjectUser(m.recorder, map[string]string{"shop/FILE": ""})
	deployCommit := func() string {
		t.Helper()
		warnings, err := m.deploy("image: app", deploy.Options{Unattended: true})
		if err != nil {
			t.Fatal(err)
		}
		return warnings
	}
	m.pushed.Store(2)
	deployCommit()
	for _, change := range []string{"rollback", "stop"} {
		u.run("shop", "service "+change+" --detach shop_web", 0)
		u.run("shop", u.findAdvice(deployCommit(), `"shoal (service [^"]+)"`)[0][1]+" --detach", 0)
		if warnings := deployCommit(); strings.Contains(warnings, "shoal service") {
			t.Errorf("after a %s and the advice, the warnings are:\n%s", change, warnings)
		}
	}
	u.run("shop", "service inspect --format {{.Spec.TaskTemplate.ContainerSpec.Image}} shop_web", 0, numberedDigest(2))
}
