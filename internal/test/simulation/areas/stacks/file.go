package stacks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The optional parts of a stack file. The service "web" is always there.
const (
	withWorker     = "worker"      // a second service with the image of web
	withDB         = "db"          // a database with a volume
	withJob        = "job"         // a migration job that web and worker wait for
	withBefore     = "before"      // a migration in the label shoal.before of web
	withSecret     = "secret"      // a secret that has the number of the settings
	withConfig     = "config"      // the same as a config; in a Compose project, as project files
	withCanary     = "canary"      // the service "next", a canary of web that is promoted automatically
	withBuild      = "build"       // the image is built from the folder
	withLatest     = "latest"      // the image has a tag that moves
	withFollow     = "follow"      // web follows that tag
	withRoute      = "route"       // web has a published port and a route
	withRollback   = "rollback"    // a failed update is rolled back
	withStartFirst = "start-first" // new tasks start before the old ones stop
)

// The flaws of a stack file.
const (
	flawCrash     = "crash"     // the image crashes
	flawSettings  = "settings"  // a variable makes the application crash
	flawMissing   = "missing"   // the image is not pushed, unless a later step does that
	flawMigration = "migration" // the migration fails
	flawSyntax    = "syntax"    // the client cannot read the file
	flawSecret    = "secret"    // an external secret does not exist
	flawLabel     = "label"     // the leader refuses a label of web
	flawBuild     = "build"     // the build fails
)

const (
	composeFile = "compose.yaml"
	// codeLabel is the image label, and settingsVariable the variable, by which a container shows its version.
	codeLabel        = "sim.code"
	settingsVariable = "SETTINGS"
	// migrationVariable marks all containers of a version whose migration fails.
	migrationVariable = "FAILING_MIGRATION"
	canaryVariable    = "CANARY=yes"
	secretTarget      = "/run/secrets/key"
	configTarget      = "/etc/app.conf"
)

// version identifies what a container runs. A field is 0 if it is unknown.
type version struct {
	code     int // the number of the image
	settings int // the number in the variables, secrets and configs
}

func (v version) String() string { return fmt.Sprintf("v=%d set=%d", v.code, v.settings) }

// accepts reports whether another version agrees with the known fields of v.
func (v version) accepts(other version) bool {
	return (v.code == 0 || v.code == other.code) && (v.settings == 0 || v.settings == other.settings)
}

func versionOf(c engine.Container) version {
	code, _ := strconv.Atoi(c.Labels[codeLabel])
	return version{code: code, settings: settingsIn(c.Env)}
}

func settingsIn(env []string) int {
	settings, _ := strconv.Atoi(variable(env, settingsVariable))
	return settings
}

func variable(env []string, name string) string {
	for _, entry := range env {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// file describes a stack file and the other files in its folder.
type file struct {
	stack string
	version
	parts    string // separated by commas
	flaw     string
	replicas int // of web
	readme   int // changes the build context, but not the image
}

func fileOf(args story.Args) file {
	return file{
		stack:    cmp.Or(args.Get("stack"), gitStack),
		version:  version{code: max(1, args.Int("v")), settings: max(1, args.Int("set"))},
		parts:    args.Get("with"),
		flaw:     args.Get("flaw"),
		replicas: max(1, args.Int("replicas")),
		readme:   args.Int("readme"),
	}
}

// args is the inverse of fileOf. It leaves out default values.
func (f file) args() story.Args {
	args := story.NewArgs("stack", f.stack, "v", f.code)
	args = withIf(args, f.settings > 1, "set", f.settings)
	args = withIf(args, f.parts != "", "with", f.parts)
	args = withIf(args, f.replicas > 1, "replicas", f.replicas)
	args = withIf(args, f.readme > 0, "readme", f.readme)
	return withIf(args, f.flaw != "", "flaw", f.flaw)
}

func withIf(args story.Args, condition bool, key string, value any) story.Args {
	if condition {
		return args.With(key, value)
	}
	return args
}

func (f file) has(part string) bool { return slices.Contains(strings.Split(f.parts, ","), part) }

func (f file) migrates() bool { return f.has(withJob) || f.has(withBefore) }

// buildsSlowly reports whether the image with a number takes long to build. Builds of different lengths let a later
// deployment finish before an earlier one.
func buildsSlowly(code int) bool { return code%2 == 0 }

// isRefused reports whether the file must be refused before anything is changed.
func (f file) isRefused() bool {
	return f.flaw == flawSyntax || f.flaw == flawSecret || f.flaw == flawLabel || f.flaw == flawBuild && f.has(withBuild)
}

// serviceKeys returns the names of the file's services, without the name of the stack.
func (f file) serviceKeys() []string {
	keys := []string{"web"}
	for _, optional := range [][2]string{{withWorker, "worker"}, {withDB, "db"}, {withJob, "migrate"}, {withCanary, "next"}} {
		if f.has(optional[0]) {
			keys = append(keys, optional[1])
		}
	}
	return keys
}

// object is a mapping in a stack file. The file is written as JSON, which is valid YAML.
type object = map[string]any

// render returns the content of the folder by path, for a deployment under a name. It pushes the images that the files need.
func (a *area) render(r *play.Run, f file, name string) map[string]string {
	image := a.images.of(r, f)
	top := object{"services": f.services(r, name, image)}
	files := map[string]string{"README": fmt.Sprintln("revision", f.readme), "Dockerfile": f.dockerfile(image), "code": strconv.Itoa(f.code)}
	if f.has(withDB) {
		top["volumes"] = object{"data": object{}}
	}
	secrets := object{}
	if f.has(withSecret) {
		secrets["key"], files["key.txt"] = object{"file": "./key.txt"}, strconv.Itoa(f.settings)
	}
	if f.flaw == flawSecret {
		secrets["absent"] = object{"external": true}
	}
	if len(secrets) > 0 {
		top["secrets"] = secrets
	}
	if f.has(withConfig) {
		files["app.conf"] = strconv.Itoa(f.settings)
	}
	if f.has(withConfig) && f.stack != projectStack {
		top["configs"] = object{"conf": object{"file": "./app.conf"}}
	}
	text, err := json.MarshalIndent(top, "", " ")
	world.Must(err)
	if f.flaw == flawSyntax {
		text = text[:len(text)-1]
	}
	files[composeFile] = string(text)
	return files
}

func (f file) dockerfile(base string) string {
	lines := []string{"FROM " + base, "COPY code /code"}
	switch {
	case f.flaw == flawBuild:
		lines = append(lines, "RUN false")
	case buildsSlowly(f.code):
		lines = append(lines, "RUN sleep 8")
	}
	return strings.Join(lines, "\n") + "\n"
}

func (f file) services(r *play.Run, name, image string) object {
	labels := object{}
	web := f.application(image, f.replicas, labels)
	services := object{"web": web}
	migration := engine.AppCommand + " kind=job run=2s"
	if f.flaw == flawMigration {
		migration += " exit=1"
	}
	if f.has(withBefore) {
		labels[api.BeforeLabel], labels[api.BeforeTimeoutLabel] = migration, "40s"
	}
	if f.has(withBefore) && f.has(withSecret) {
		labels[api.BeforeEntrypointLabel] = "/migrate"
	}
	if f.has(withFollow) {
		labels[api.FollowLabel], labels[api.FollowEveryLabel] = "digest", followEvery.String()
	}
	if f.has(withRoute) {
		labels[api.HTTPLabel], web["ports"] = name+".example.com", []string{"80"}
	}
	if f.flaw == flawLabel {
		labels[api.BeforeTimeoutLabel] = "soon"
	}
	if f.flaw == flawSecret {
		web["secrets"] = []string{"absent"}
	}
	if f.has(withWorker) {
		services["worker"] = f.application(image, 1, object{})
	}
	if f.has(withCanary) {
		next := f.application(image, 1, object{api.CanaryOfLabel: name + "_web", api.CanaryLabel: "50%", api.CanaryForLabel: "15s"})
		next["environment"] = append(f.environment(), canaryVariable)
		services["next"] = next
	}
	if f.has(withDB) {
		services["db"] = object{"image": r.Image("db:1"), "volumes": []string{"data:/data"}, "deploy": object{"replicas": 1}}
	}
	if f.has(withJob) {
		job := f.application(image, 1, nil)
		delete(job["depends_on"].(object), "migrate")
		job["command"] = migration
		job["deploy"] = object{"mode": "replicated-job", "replicas": 1, "restart_policy": object{"condition": "none"}}
		services["migrate"] = job
	}
	return services
}

// application returns a service that runs the stack's own code.
func (f file) application(image string, replicas int, labels object) object {
	update, dependencies := object{}, object{}
	s := object{
		"environment": f.environment(),
		"depends_on":  dependencies,
		"deploy":      object{"replicas": replicas, "labels": labels, "update_config": update},
	}
	if f.has(withBuild) {
		s["build"] = "."
	} else {
		s["image"] = image
	}
	if f.has(withRollback) {
		update["failure_action"] = "rollback"
	}
	if f.has(withStartFirst) {
		update["order"] = "start-first"
	}
	if f.has(withDB) {
		dependencies["db"] = object{"condition": "service_started"}
	}
	if f.has(withJob) {
		dependencies["migrate"] = object{"condition": "service_completed_successfully"}
	}
	if f.has(withSecret) {
		s["secrets"] = []string{"key"}
	}
	switch {
	case f.has(withConfig) && f.stack == projectStack:
		s["volumes"] = []string{"./app.conf:" + configTarget + ":ro"}
	case f.has(withConfig):
		s["configs"] = []object{{"source": "conf", "target": configTarget}}
	}
	return s
}

func (f file) environment() []string {
	env := []string{fmt.Sprint(settingsVariable, "=", f.settings)}
	if f.flaw == flawMigration && f.migrates() {
		env = append(env, fmt.Sprint(migrationVariable, "=", f.code, ".", f.settings))
	}
	if f.flaw == flawSettings {
		env = append(env, engine.AppVariable+"=kind="+string(engine.Crash))
	}
	return env
}

// writeFolder writes files into a new folder, so that overlapping deployments do not share one.
func writeFolder(r *play.Run, files map[string]string) (dir string) {
	dir, err := os.MkdirTemp(r.Dir("stacks"), "")
	world.Must(err)
	for name, content := range files {
		world.Must(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	return dir
}
