package matrix

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// questionPrefix begins the name of each operation that plays a question.
const questionPrefix = "refuse-"

// questionSettings are the only settings of these operations: a command without a terminal, and a commit in git.
var questionSettings = []string{"volume", "git"}

// question is a change that shoal refuses if no user can confirm it.
type question struct {
	name string
	// isLocal is set if no commit can have the cause, and needsGit if only a deployment from git can.
	isLocal, needsGit bool
	// prepare, if set, changes the project before its first deployment.
	prepare func(*project)
	// cause makes the change. The error of its deployment must have each of the messages.
	cause    func(*trial)
	messages []string
	// command, if set, returns the command that is refused, in place of the deployment of a new release.
	command func(*trial) []string
	// fix follows the error's advice. The next deployment must succeed without a flag.
	fix func(*trial)
}

const overrideFile = "compose.override.yaml"

var questions = slices.Concat(dataQuestions, protectionQuestions, sourceQuestions)

// dataQuestions are about the data, the values and the names that a service has had.
var dataQuestions = []question{
	{
		name: "renamed-volume",
		cause: func(t *trial) {
			t.project.compose["volumes"] = object{"renamed": object{}}
			t.project.app()["volumes"] = []any{"renamed:/data"}
		},
		messages: []string{"would start without its data at /data", `"name: shop_data"`},
		fix:      func(t *trial) { t.project.compose.at("volumes", "renamed")["name"] = "shop_data" },
	},
	{
		name: "dropped-mount",
		prepare: func(p *project) {
			p.compose.at("volumes")["cache"] = object{}
			p.mount("cache", "/cache")
		},
		cause: func(t *trial) {
			t.project.app()["volumes"] = []any{"data:/data"}
			t.project.data = []string{"/data"}
		},
		messages: []string{"no longer mounts the volume shop_cache", `"shoal.dropped-mounts=cache:/cache"`},
		fix:      func(t *trial) { t.project.labels()["shoal.dropped-mounts"] = "cache:/cache" },
	},
	{
		name: "external-volume",
		cause: func(t *trial) {
			t.project.compose.at("volumes", "uploads")["external"] = true
			t.project.app().add("volumes", "uploads:/uploads")
		},
		messages: []string{"the external volume uploads was not found", `remove "external: true"`},
		fix:      func(t *trial) { delete(t.project.compose.at("volumes", "uploads"), "external") },
	},
	{
		name: "lost-hostname",
		prepare: func(p *project) {
			p.compose.at("volumes")["db"] = object{}
			p.compose.at("services")["db"] = object{
				"image":       sidecarPlaceholder,
				"restart":     "always",
				"volumes":     []any{"db:/db"},
				"environment": object{engine.AppVariable: "port=5432"},
			}
			p.app().at("environment")["DATABASE"] = "db:5432"
		},
		cause: func(t *trial) {
			services := t.project.compose.at("services")
			services["sql"] = services["db"]
			delete(services, "db")
		},
		messages: []string{"the hostname db would stop working", "the network alias db"},
		fix:      func(t *trial) { t.project.compose.at("services", "sql", "networks", "default").add("aliases", "db") },
	},
	{
		name:     "override-port",
		prepare:  func(p *project) { p.findsFiles = true },
		cause:    func(t *trial) { t.project.files[overrideFile] = `{"services": {"app": {"ports": ["8080:80"]}}}` },
		messages: []string{overrideFile + " would open port 8080", "move it to the other file"},
		fix:      func(t *trial) { t.project.app().add("ports", "8080:80") },
	},
	{
		name:    "variable-of-token",
		prepare: func(p *project) { p.app().at("environment")["GREETING"] = "${GREETING:-hello}" },
		cause: func(t *trial) {
			if t.project.method == fromGit {
				t.administer("stack", "unfollow", production.name) // The token may not set variables while commits are deployed.
			}
			token := t.administer("token", "create", "ci", "--role", "deploy", "--stack", production.name).Stdout
			t.administer("--token", strings.TrimSpace(token), "env", "set", "--stack", production.name, "--no-deploy", "GREETING=hi")
		},
		messages: []string{"variable GREETING comes from", `"shoal env set --stack shop --no-deploy GREETING"`},
		fix:      func(t *trial) { t.administer("env", "set", "--stack", production.name, "--no-deploy", "GREETING=hi") },
	},
	{
		name: "emptied-directory",
		prepare: func(p *project) {
			p.files["site/index.html"] = "Welcome"
			p.mount("./site", "/site")
		},
		cause: func(t *trial) {
			t.project.files["site/.gitkeep"] = ""
			delete(t.project.files, "site/index.html")
			world.Must(os.Remove(filepath.Join(t.Dir(production.name), "site/index.html")))
		},
		messages: []string{"./site is empty here", `"x-shoal-paths: {./site: files}"`},
		fix:      func(t *trial) { t.project.compose.at("x-shoal-paths")["./site"] = "files" },
	},
	{
		name: "lost-value",
		prepare: func(p *project) {
			p.app().at("environment")["GREETING"] = "${GREETING:-hello}"
			p.files[".env"] = "GREETING=hi\n"
		},
		cause:    func(t *trial) { t.project.files[".env"] = "OTHER=1\n" },
		messages: []string{"variable GREETING is not set", `"GREETING="`},
		fix:      func(t *trial) { t.project.files[".env"] = "GREETING=\n" },
	},
	{
		name:     "files-for-a-volume",
		prepare:  func(p *project) { p.mount("./site", "/site") },
		cause:    func(t *trial) { t.project.files["site/index.html"] = "Welcome" },
		messages: []string{"./site has files now", "x-shoal-paths: {./site: volume}"},
		fix:      func(t *trial) { t.project.compose.at("x-shoal-paths")["./site"] = "volume" },
	},
	{
		name: "mistyped-label",
		cause: func(t *trial) {
			t.project.compose.at("volumes", "uploads", "labels")["shoal.copys"] = "2"
			t.project.app().add("volumes", "uploads:/uploads")
		},
		messages: []string{"shoal.copys", "correct or remove the label"},
		fix:      func(t *trial) { delete(t.project.compose.at("volumes", "uploads"), "labels") },
	},
	{
		name:    "local-data",
		isLocal: true,
		cause: func(t *trial) {
			t.project.files[".gitignore"] = "rows\n"
			t.project.files["rows/1"] = "1"
			t.project.app().add("volumes", "./rows:/rows")
		},
		messages: []string{"./rows has local content", "x-shoal-paths: {./rows: volume}"},
		fix:      func(t *trial) { t.project.compose.at("x-shoal-paths")["./rows"] = "volume" },
	},
	{
		name:    "ignored-files",
		isLocal: true,
		prepare: func(p *project) {
			p.files["site/index.html"] = "Welcome"
			p.app().add("volumes", "./site:/site:ro")
		},
		cause: func(t *trial) {
			t.project.files[".gitignore"] = "dist\n"
			t.project.files["site/dist/app.js"] = "built"
		},
		messages: []string{"without what git ignores (dist)", "x-shoal-paths: {./site: files}"},
		fix:      func(t *trial) { t.project.compose.at("x-shoal-paths")["./site"] = "files" },
	},
	{
		name:    "volume-of-former-stack",
		prepare: func(p *project) { p.hasSwarmRules = true },
		cause: func(t *trial) {
			t.Registry.Push("cache:1", outside.ImageSpec{Volumes: []string{"/cache"}, Ports: []int{80}})
			t.project.compose.at("services")["cache"] = object{"image": t.Registry.Host() + "/cache:1", "restart": "always"}
			t.deploy(t.deployed)
			t.project.hasSwarmRules = false
			t.project.compose["name"] = production.name
			t.project.compose.at("services", "cache", "environment")["SIZE"] = "2" // Only new tasks get the volume.
		},
		messages: []string{"the image's VOLUME /cache", "list that path in the service label shoal.no-home"},
		fix: func(t *trial) {
			t.project.compose.at("services", "cache", "deploy", "labels")["shoal.no-home"] = "/cache"
		},
	},
}

// isPlayedWith reports whether the operation of a question has a cell for one of the questionSettings.
func isPlayedWith(o operation, setting string) bool {
	q := questions[slices.IndexFunc(questions, func(q question) bool { return questionPrefix+q.name == o.name })]
	if setting == "git" {
		return !q.isLocal
	}
	return !q.needsGit
}

// questionOperations returns an operation for each question.
func questionOperations() (all []operation) {
	for _, q := range questions {
		all = append(all, operation{name: questionPrefix + q.name, do: q.play, prepare: q.prepare, needs: []string{"volume"}})
	}
	return all
}

// play requires that the deployment of the cause is refused and changes no service, and then applies the fix.
func (q question) play(t *trial) {
	q.cause(t)
	if t.err != nil {
		return
	}
	before := t.revisions()
	command := q.command
	if command == nil {
		command = func(t *trial) []string { return t.publish(t.newRelease(), "main") }
	}
	outcome := t.Shoal(t.asDeveloper(command(t)...)...)
	t.expectExit("the deployment with an open question", outcome, 1)
	isMissing := func(message string) bool { return !strings.Contains(outcome.Stdout+outcome.Stderr, message) }
	if i := slices.IndexFunc(q.messages, isMissing); i >= 0 {
		t.failf("the refusal does not say %q: %s", q.messages[i], outcome.Stdout+outcome.Stderr)
	}
	if after := t.revisions(); !maps.Equal(before, after) {
		t.failf("the refused deployment has changed the services from %v to %v", before, after)
	}
	t.expectServing(production, t.deployed)
	q.fix(t)
}

// revisions returns the revision of each service in production, by name.
func (t *trial) revisions() map[string]string {
	found := map[string]string{}
	for s := range t.State().Services.By(store.ByStack, production.name) {
		found[s.Spec.Name] = s.Revision
	}
	return found
}
