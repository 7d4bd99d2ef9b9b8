package httpapi

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// choiceAdvice lists messages that offer values for a field. The file has a %s for the value, which is "other" at first.
// The first group of advice is the list of values.
var choiceAdvice = map[string]struct{ file, advice string }{
	"mode": {file: "services: {web: {image: app, deploy: {mode: %s}}}", advice: `: use (replicated.*)`},
	"access mode": {
		file: "services: {db: {image: db, volumes: [/data]}, web: {image: app, volumes_from: ['db:%s']}}", advice: `: use (ro.*)`,
	},
	"security option": {file: webWith("security_opt: [%s]"), advice: `: use (.*) or label=`},
	"network plugin":  {file: webWith("networks: [a]") + "networks: {a: {driver: %s}}", advice: `: use (\w+), or omit`},
	"mount target":    {file: webWith("volumes: ['/srv:%s']"), advice: `: write (/\w+)`},
}

func splitChoices(list string) []string { return regexp.MustCompile(`, | or `).Split(list, -1) }

func TestAdviceOffersOnlyValidValues(t *testing.T) {
	for name, c := range choiceAdvice {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(c.file, "other")})
			match := u.findAdvice(u.output("shop", planOfCompose, 1), c.advice)[0]
			for _, value := range splitChoices(match[1]) {
				u.write("shop/compose.yaml", fmt.Sprintf(c.file, value))
				u.run("shop", planOfCompose, 0, "!"+match[0])
			}
		})
	}
}

func TestAdviceAboutGPUsCanBePasted(t *testing.T) {
	file := webWith("gpus: [{driver: %s, count: 1}]")
	u := newProjectUser(t, nil)
	driver := u.findAdvice(u.stage(fmt.Sprintf(file, "other"), 1), `: use (\w+), or omit`)[0][1]
	u.pasteCommands(u.stage(fmt.Sprintf(file, driver), 1), "swarm update")
	u.run("shop", upStaging, 0)
}

func TestAdviceAboutNamespacesCanBePasted(t *testing.T) {
	const file = "services: {db: {image: db}, web: {image: app, %s: '%s'}}"
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(file, "pid", "container:db")})
	match := u.findAdvice(u.output("shop", planOfCompose, 1), `use (\w+:)NAME in (.*)`)[0]
	for _, field := range splitChoices(match[2]) {
		u.write("shop/compose.yaml", fmt.Sprintf(file, field, match[1]+"db"))
		u.run("shop", planOfCompose, 0, "!not supported")
	}
}

// nestedField returns the YAML for a path such as deploy.resources.limits.cpus.
func nestedField(path, value string) string {
	return strings.ReplaceAll(path, ".", ": {") + ": " + value + strings.Repeat("}", strings.Count(path, "."))
}

func TestAdviceNamesFieldsThatAreHonored(t *testing.T) {
	const file = "services: {web: {image: app, %s}}"
	for _, c := range []struct {
		command, field string
		code           int
		value          string // The value of the suggested field.
	}{
		{planOfSwarm, "annotations: {a: b}", 1, "{a: b}"},
		{planOfSwarm, "cpu_count: 1", 1, "'0.5'"},
		{planOfSwarm, "cpu_percent: 50", 1, "'0.5'"},
		{planOfSwarm, "cpu_period: 100000", 1, "'0.5'"},
		{planOfSwarm, "cpu_quota: 50000", 1, "'0.5'"},
		{planOfSwarm, "cpu_shares: 512", 1, "'0.5'"},
		{planOfSwarm, "restart: 'no'", 0, "none"},
		{planOfCompose, "annotations: {a: b}", 0, "{a: b}"},
		{planOfCompose, "cpu_count: 1", 0, "0.5"},
		{planOfCompose, "cpu_percent: 50", 0, "0.5"},
		{planOfCompose, "cpu_shares: 512", 0, "0.5"},
		{planOfCompose, "cpuset: '0'", 0, "0.5"},
	} {
		name, _, _ := strings.Cut(c.field, ":")
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": fmt.Sprintf(file, c.field)})
			for node := range u.store.View().Nodes.All() { // A reservation needs a node with a CPU.
				node = api.Clone(node)
				node.Description.Resources.NanoCPUs = 1e9
				u.put(node)
			}
			path := u.findAdvice(u.output("shop", c.command, c.code), name+`.* use ([\w.]+)`)[0][1]
			u.write("shop/compose.yaml", fmt.Sprintf(file, nestedField(path, c.value)))
			u.run("shop", c.command, 0, "!services.web", "!ignored")
		})
	}
}
