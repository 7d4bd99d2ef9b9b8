package coverage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// scenarios returns the actions that check the exact output and exit codes of commands. They need three idle nodes, so
// they are never drawn: the story commands.story plays them.
func scenarios() []action {
	return []action{
		{"try-history", 0, nil, tryHistory},
		{"try-explain", 0, nil, tryExplain},
		{"try-exit-codes", 0, nil, tryExitCodes},
		{"try-privileged-stack", 0, nil, tryPrivilegedStack},
	}
}

// expectOutput runs a command that must exit with a code, and must print all the texts. NAME stands for the trial's name.
func (t *trial) expectOutput(line string, code int, texts ...string) {
	outcome := t.attempt(line, "")
	t.expect(outcome.Code == code && !outcome.Interrupted, "%q must exit with %d: %s", line, code, outcome)
	for _, text := range texts {
		t.expectText(fmt.Sprintf("the output of %q", line), outcome.Stdout+outcome.Stderr, strings.ReplaceAll(text, "NAME", t.name))
	}
}

// writeFile writes a file into the trial's folder, and returns its path.
func (t *trial) writeFile(name, text string) string {
	path := filepath.Join(t.Dir(t.name), name)
	world.Must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// tryHistory rolls back to a revision that is not the previous one.
func tryHistory(t *trial, _ story.Args) {
	first, second := t.Image("web:1"), t.Image("web:2")
	t.atEnd("service rm NAME")
	t.run("service create --no-resolve-image --name NAME --label shoal.revision=first --env A=1 " + first)
	t.run("service update --no-resolve-image --image " + second + " --env-rm A --label-rm shoal.revision NAME")
	t.run("service update --no-resolve-image --env-add B=1 NAME")
	t.run("service scale --detach NAME=2")
	t.expectOutput("service history NAME", 0, "first", "created with image "+first, "image "+first+" -> "+second+", -env A", "+env B")
	t.expectRefusal("service rollback --to 9 NAME", "revision 9 of service "+t.name+" not found")
	t.run("service rollback --quiet --to first NAME")
	if s, exists := t.State().Services.One(store.ByName, t.name); exists {
		image, replicas := s.Spec.TaskTemplate.ContainerSpec.Image, *s.Spec.Mode.Replicated.Replicas
		t.expect(image == first && replicas == 2, "after the rollback, %s has the image %s and %d replicas", t.name, image, replicas)
	}
	t.expectSoon(10*time.Second, "the start of two tasks", func() bool { return len(t.Running(t.name)) == 2 })
}

// tryExplain checks that all commands report the same reason for a pending task, and that the task starts as soon as
// a node can run it.
func tryExplain(t *trial, _ story.Args) {
	const why = "no suitable node (host-mode port 8085/tcp already in use on 3 nodes)"
	create := "service create --publish mode=host,target=80,published=8085 "
	t.run(create + "--name NAME-holder --replicas 3 " + t.Image("web:1"))
	t.atEnd("service rm NAME")
	t.run(create + "--name NAME --detach " + t.Image("web:1"))
	t.expectSoon(5*time.Second, "the reason in the list of tasks", func() bool { return strings.Contains(t.run("service ps --no-trunc NAME"), why) })
	t.expectOutput("explain NAME", 0, "NAME.1", why, "h1", "h2", "h3", "no: host-mode port 8085/tcp already in use")
	t.expectOutput("service explain "+t.run("service ps --quiet NAME"), 0, "NAME.1", why)
	t.run("service rm NAME-holder")
	t.expectSoon(20*time.Second, "the start of the pending task", func() bool {
		return strings.Contains(t.run("explain NAME"), "all tasks are running (1)")
	})
	t.expectRefusal("explain nothing", "no service or task nothing")
}

const (
	unschedulableStack = `
services:
  it:
    image: %s
    deploy: {placement: {constraints: [node.labels.gpu == yes]}}
`
	unhealthyStack = `
services:
  it:
    image: %[1]s
    healthcheck: {test: [CMD, "false"], interval: 60s, start_period: 600s}
  after:
    image: %[1]s
    depends_on: {it: {condition: service_healthy}}
`
	conflictingStack = `
x-routed: &routed
  image: %s
  networks: [back]
  deploy: {labels: {shoal.http: same.test}}
services: {it: *routed, other: *routed}
networks: {back: {}}
`
)

// tryExitCodes checks the exit codes of deployments that do not succeed, and the reasons that they print.
func tryExitCodes(t *trial, _ story.Args) {
	deploy := func(text, image string) string {
		return "stack deploy --resolve-image never --timeout 2s -c " + t.writeFile("stack.yml", fmt.Sprintf(text, t.Image(image)))
	}
	t.expectOutput(deploy(unschedulableStack, "web:1")+" NAME-a", 3,
		"NAME-a_it.1 is pending: no suitable node", "node.labels.gpu==yes not satisfied on 3 nodes")
	t.expectOutput(deploy(unhealthyStack, "deaf:1")+" NAME-b", 4, "NAME-b_it: not converged after 2s", "shoal stack watch NAME-b")
	t.run("stack rm --detach=false NAME-a NAME-b")

	// A deployment must be refused before any of its objects is created.
	t.expectOutput(deploy(conflictingStack, "web:1")+" NAME-c", 1, "same.test")
	for _, kind := range []string{"network", "service"} {
		left := t.run(kind + " ls --quiet --filter name=NAME")
		t.expect(left == "", "a refused or removed stack has left a %s: %s", kind, left)
	}
}

const privilegedStack = `
services:
  web:
    image: none
    cap_add: [SYS_ADMIN]
    configs: [site]
    secrets: [key]
    deploy: {replicas: 0, labels: {team: %s}}
configs:
  site: {file: ./site.conf}
secrets:
  key: {file: ./key.txt}
`

// tryPrivilegedStack deploys a privileged service with a limited token. The token may change the service's labels, but
// not its config or secret.
func tryPrivilegedStack(t *trial, _ story.Args) {
	files := func(team, config, secret string) string {
		t.writeFile("site.conf", config)
		t.writeFile("key.txt", secret)
		return " --resolve-image never -c " + t.writeFile("stack.yml", fmt.Sprintf(privilegedStack, team)) + " NAME"
	}
	fileIDs := func() string {
		return t.run("config inspect --format {{.ID}} NAME_site") + t.run("secret inspect --format {{.ID}} NAME_key")
	}
	t.atEnd("stack rm NAME")
	t.run("stack deploy --detach" + files("a", "one", "one"))
	t.atEnd("token rm NAME")
	limited := "--token " + t.run("token create --role deploy --stack NAME NAME") + " stack "

	before := fileIDs()
	for _, change := range []struct{ team, config, secret string }{{"a", "two", "one"}, {"b", "two", "one"}, {"a", "one", "two"}} {
		args := files(change.team, change.config, change.secret)
		t.expectOutput(limited+"plan"+args, 1, "refused: ", "SYS_ADMIN")
		t.expectRefusal(limited+"deploy --detach"+args, "SYS_ADMIN")
		t.expect(fileIDs() == before, "the refused deployment %+v has changed the config or the secret", change)
	}
	t.run(limited + "plan" + files("b", "one", "one"))
	t.run(limited + "deploy --detach" + files("b", "one", "one"))
}
