package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestAdvice pastes the commands that deployments suggest into a shell. It has the advice that needs containers or volumes.
// The tests of package httpapi have the rest.
func TestAdvice(t *testing.T) {
	t.Parallel()
	m := swarmOf(t, 1, 0).Host(0)
	for name, follow := range map[string]func(advisedUser){
		"unschedulable":    advisedUser.followExplain,
		"canceled":         advisedUser.followCancel,
		"paused":           advisedUser.followResume,
		"outdated":         advisedUser.followBuild,
		"leftover":         advisedUser.followComposeDown,
		"with-data":        advisedUser.followDataRollback,
		"from-point":       advisedUser.followCommandPoint,
		"no-point":         advisedUser.followNoPoint,
		"refused-command":  advisedUser.followRefusedCommand,
		"undelete":         advisedUser.followUndelete,
		"half-initialized": advisedUser.followStartOver,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			follow(advisedUser{T: t, host: m, project: testbed.NewProject(t, m, name), stack: name})
		})
	}
}

// advisedUser works in the folder of a project with the service "web".
type advisedUser struct {
	*testing.T
	host    *testbed.Host
	project *testbed.Project
	stack   string
}

const (
	upWithoutPull = "shoal up --pull never"
	deployAndWait = "shoal stack deploy --detach=false --resolve-image never -c compose.yaml "
	advisedFile   = `
services:
  web:
    image: %s
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 1s}, rollback_config: {monitor: 1s}}
    %s
volumes: {data: {}}
`
)

func (u advisedUser) define(image string, fields ...string) {
	u.project.Write("compose.yaml", fmt.Sprintf(advisedFile, image, strings.Join(fields, "\n    ")))
}

// succeeds runs a script, and returns its standard output and standard error.
func (u advisedUser) succeeds(script string) string {
	u.Helper()
	r := u.project.Shell(script)
	u.Logf("$ %s\n%s%s", script, r.Stdout, r.Stderr)
	return testbed.Must(u.T, r) + r.Stderr
}

// fails is like succeeds for a script that must fail.
func (u advisedUser) fails(script string) string {
	u.Helper()
	r := u.project.Shell(script)
	u.Logf("$ %s\n%s%s", script, r.Stdout, r.Stderr)
	refused(u.T, r)
	return r.Stdout + r.Stderr
}

// find returns the first group of a pattern in an output.
func (u advisedUser) find(out, pattern string) string {
	u.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if match == nil {
		u.Fatalf("want the advice %q:\n%s", pattern, out)
	}
	return match[1]
}

// paste runs the command with the given first words that an output suggests, and returns the command's output.
func (u advisedUser) paste(out, words string) string {
	u.Helper()
	return u.succeeds(u.find(out, `(shoal `+words+` [^'"\n]+)`))
}

func (u advisedUser) followExplain() {
	u.project.Write("compose.yaml",
		"services: {web: {image: '"+testbed.WebV1+"', deploy: {placement: {constraints: [node.labels.disk==ssd]}}}}")
	contains(u.T, u.paste(u.fails(upWithoutPull), "service explain"), u.host.Name, "node.labels.disk")
}

func (u advisedUser) followCancel() {
	u.startWithOrder(mountsData)
	u.define(testbed.WebV2, mountsData, "healthcheck: {test: 'false', start_period: 1h}")
	u.paste(u.fails(upWithoutPull+" --timeout 10s"), "stack cancel")
	contains(u.T, service(u.T, u.host, u.stack+"_web").Spec.TaskTemplate.ContainerSpec.Image, testbed.WebV1)
	u.hasRows("order")
}

// followResume pauses an update in a stack that has never worked, so that no rollback is suggested.
func (u advisedUser) followResume() {
	deploy := deployAndWait + u.stack
	for _, image := range []string{testbed.Web + ":mistyped", testbed.WebV1} {
		u.define(image, servesAfter("test -e /data/license")...)
		u.fails(deploy)
	}
	out := u.fails(deploy)
	data := u.stack + "_data:/data"
	testbed.Must(u.T, u.host.EngineDocker("run", "--rm", "--network", "none", "-v", data, testbed.WebV1, "touch", "/data/license"))
	u.paste(out, "service update")
	if status := service(u.T, u.host, u.stack+"_web").UpdateStatus; status != nil {
		u.Errorf("the service still has the update status %+v", status)
	}
	u.succeeds(deploy)
}

func (u advisedUser) followBuild() {
	u.project.Write("compose.yaml", `services:
  web: {build: ., stop_grace_period: 0s, deploy: {update_config: {monitor: 300ms}}}
  tool: {image: '`+testbed.WebV1+`', profiles: [tools], depends_on: [web]}`)
	u.project.Write("Dockerfile", "FROM "+testbed.WebV1+"\nCOPY rows /data/rows\n")
	u.project.Write("rows", "old")
	u.succeeds(upWithoutPull)
	u.project.Write("rows", "new")
	const run = "shoal compose run %s --entrypoint true tool"
	flag := u.find(u.succeeds(fmt.Sprintf(run, "")), `is outdated.* add (--\w+)`)
	u.hasRows("old")
	u.succeeds(fmt.Sprintf(run, flag))
	u.hasRows("new")
}

// followComposeDown needs no Docker Compose: it removes the networks with the project's label, as that command does.
func (u advisedUser) followComposeDown() {
	const label = "com.docker.compose.project="
	testbed.Must(u.T, u.host.EngineDocker("network", "create", "--label", label+"staging", "staging_default"))
	u.define(testbed.WebV1)
	name := u.find(u.fails(upWithoutPull+" -p staging"), `"docker compose -p (\S+) down"`)
	testbed.Must(u.T, u.host.EngineDocker("network", "prune", "--force", "--filter", "label="+label+name))
	u.succeeds(upWithoutPull + " -p staging")
}
