package httpapi

import (
	"cmp"
	"strings"
	"testing"
)

const (
	planOfCompose = upOffline + " --dry-run"
	planOfSwarm   = "stack plan --resolve-image never -c compose.yaml shop"
)

// fileAdvice lists suggestions about the Compose files. A suggestion replaces the text old in the file. Without old, it is
// pasted. command has the exit code code at first, and is planOfCompose by default.
var fileAdvice = map[string]struct {
	file, command, advice, old string
	code                       int
}{
	"number without quotes": {file: webWith("environment: {V: 1.10}"), advice: `write ("1.10")`, old: "1.10"},
	"protocol":              {file: webWith("ports: ['53:53:udp']"), code: 1, advice: `as in (\S+)`, old: "53:53:udp"},
	"mapping in a list":     {file: webWith("environment: [{A: b}]"), code: 1, advice: `write ("[^"]+")`, old: "{A: b}"},
	"decimal mode": {
		file: webWith("configs: [{source: a, mode: 440}]") + "configs: {a: {file: FILE}}", advice: `write (0\d+)`, old: "440",
	},
	"dependency in a profile": {
		file: "services: {db: {image: db, profiles: [a]}, web: {image: app, depends_on: {db: {condition: service_started, restart: false}}}}",
		code: 1, advice: `add (required: false)`, old: "restart: false",
	},
	"repeated hook": {
		file:   "services: {web: {image: app, scale: 2, pre_start: [{command: [migrate], user: root}]}}",
		advice: `with (per_replica: true)`, old: "user: root",
	},
	"env file format": {file: webWith("env_file: [{path: .env, format: other}]"), code: 1, advice: `use (raw)`, old: "other"},
	"network driver": {
		file: webWith("networks: [a]") + "networks: {a: {driver: macvlan}}", code: 1, advice: `use (overlay)`, old: "macvlan",
	},
	"missing project files": {
		file: webWith("volumes: ['./gone:/srv']") + "x-shoal-paths: {./gone: files}", code: 1, advice: `add "(x-shoal-paths: [^"]+)"`,
	},
	"copy without a home node": {
		file: webWith("volumes: ['./ignored:/srv'], labels: [shoal.no-home=/srv]") + "x-shoal-paths: {./ignored: copy}", code: 1,
		advice: `use "(x-shoal-paths: [^"]+)"`,
	},
	"local content to copy": {file: webWith("volumes: ['./ignored:/srv']"), advice: `"(x-shoal-paths: [^"]+copy})"`},
	"partly ignored files":  {file: webWith("volumes: ['.:/srv']"), advice: `"(x-shoal-paths: [^"]+files})"`},
	"unread env file":       {file: webWith("hostname: $NAME"), command: planOfSwarm, advice: `(--env-file \.env)`},
	"Compose's semantics":   {file: webWith("hostname: $NAME"), command: planOfSwarm, advice: `or (--compose)`},
	"text after a variable": {
		file: webWith("hostname: 'a$NAME-b'"), command: planOfSwarm, advice: `write (\$\S+)`, old: "$NAME-b",
	},
}

func TestAdviceAboutFilesCanBePasted(t *testing.T) {
	for name, c := range fileAdvice {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml": c.file, "shop/.env": "NAME=a", "shop/FILE": "content", "shop/.gitignore": "ignored", "shop/ignored/a": "a",
			})
			command := cmp.Or(c.command, planOfCompose)
			match := u.findAdvice(u.output("shop", command, c.code), c.advice)[0]
			if c.old == "" {
				command += u.paste(match[1], c.file)
			} else {
				u.write("shop/compose.yaml", strings.Replace(c.file, c.old, match[1], 1))
			}
			u.run("shop", command, 0, "!"+match[0])
		})
	}
}
