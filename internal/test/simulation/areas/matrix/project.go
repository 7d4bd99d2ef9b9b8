package matrix

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The target of a mount tells the checker what to expect of its data. All containers of a stack share any other target.
const (
	// privateDir has the mounts of which each replica has its own.
	privateDir = "/private/"
	// externalDir has the mounts whose data is outside the cluster, so that shoal neither saves nor restores the data.
	externalDir = "/external/"
)

// Settings use these placeholders for values that only a running simulation knows.
const (
	exportPlaceholder  = "NFS-EXPORT"
	sidecarPlaceholder = "SIDECAR-IMAGE"
)

// method is how the project is deployed.
type method int

const (
	fromFolder method = iota
	fromGit
	fromStackFile
)

// project is the app with the settings of one cell. Its service "app" has a route, and writes records into each mount.
type project struct {
	compose object
	// files has the contents of the project's other files. Each of the releaseFiles contains the name of the release.
	files        map[string]string
	releaseFiles []string
	// writers are the services that run the app's image.
	writers []string
	// data has the targets of the app's writable mounts.
	data         []string
	imageVolumes []string
	replicas     int
	sleeps       bool
	isBuilt      bool

	method    method
	usesToken bool
	// findsFiles leaves it to "shoal up" to find the Compose files in the folder.
	findsFiles bool
	// folder is the name of the developer's folder, and flags are added to each command that deploys.
	folder string
	flags  []string
	// hasSwarmRules is true if the file is deployed as a stack file, also from git.
	hasSwarmRules bool
	// privileges are what a token needs to deploy the project.
	privileges []string
	// hostDirs must exist on each host, and setupCommands must run, before the first deployment.
	hostDirs      []string
	setupCommands [][]string
	// checks require that the settings have their effect on each container of the app.
	checks []func(*trial, stack, play.Container) error
}

// release is one version of the app, with an image of its own.
type release struct {
	name, image string
	// behavior overrides fields of engine.App for the service "app".
	behavior string
}

func newProject(names []string) (*project, error) {
	p := &project{compose: object{}, files: map[string]string{}, writers: []string{"app"}, replicas: 1, folder: production.name}
	for _, name := range names {
		i := slices.IndexFunc(settings, func(s setting) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no setting %q", name)
		}
		settings[i].apply(p)
	}
	if len(p.data) == 0 {
		p.mountVolume()
	}
	p.labels()["shoal.http"] = "shop.test"
	p.scale(p.replicas)
	return p, nil
}

func (p *project) app() object { return p.compose.at("services", "app") }

func (p *project) labels() object { return p.app().at("deploy", "labels") }

// mount gives the app a writable mount. An empty source stands for an anonymous volume.
func (p *project) mount(source, target string) {
	p.app().add("volumes", strings.TrimPrefix(source+":"+target, ":"))
	p.data = append(p.data, target)
}

// mountVolume mounts the named volume "data", unless the app has it already.
func (p *project) mountVolume() {
	if !slices.Contains(p.data, "/data") {
		p.compose.at("volumes")["data"] = object{}
		p.mount("data", "/data")
	}
}

func (p *project) labelVolume(label, value string) {
	p.mountVolume()
	p.compose.at("volumes", "data", "labels")[label] = value
}

// addReleaseFile adds a file that changes with each release, and requires that containers find it at a target.
func (p *project) addReleaseFile(name, target string) {
	p.releaseFiles = append(p.releaseFiles, name)
	p.checks = append(p.checks, func(_ *trial, _ stack, c play.Container) error { return checkReleaseFile(c, target) })
}

// render changes the project to a release, and returns the contents of all its files.
func (p *project) render(r *play.Run, version release) map[string]string {
	files := maps.Clone(p.files)
	for _, name := range p.releaseFiles {
		files[name] = version.name
	}
	for _, key := range p.writers {
		service := p.compose.at("services", key)
		service["restart"] = "always"
		if p.isBuilt {
			service["build"] = "./src"
			files["src/Dockerfile"] = "FROM " + version.image + "\nCOPY Dockerfile /\n"
		} else {
			service["image"] = version.image
		}
	}
	p.app().at("environment")[engine.AppVariable] = version.behavior
	text, err := json.Marshal(p.compose) // JSON is valid YAML.
	world.Must(err)
	values := strings.NewReplacer(exportPlaceholder, r.Dir("nfs"), sidecarPlaceholder, r.Image("web:1"))
	files[composeFile] = values.Replace(string(text))
	return files
}

// object is a mapping in a Compose file.
type object map[string]any

// at returns the mapping at a path of keys, and creates it if necessary.
func (o object) at(keys ...string) object {
	for _, key := range keys {
		child, exists := o[key].(object)
		if !exists {
			child = object{}
			o[key] = child
		}
		o = child
	}
	return o
}

// add appends a value to the list with a key.
func (o object) add(key string, value any) {
	list, _ := o[key].([]any)
	o[key] = append(list, value)
}
