package access

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	// owner is the author of what the administrator deploys. The other authors are the names of tokens.
	owner = "owner"
	// authorLabel is the image label, and authorVariable the environment variable, that say whose code a container runs.
	authorLabel    = "sim.author"
	authorVariable = "AUTHOR"
	composeFile    = "compose.yaml"
)

// imageOf returns the name of an author's image, and pushes the image if it is new.
func (a *area) imageOf(r *play.Run, author string) string {
	if !a.pushed[author] {
		a.push(r, author)
	}
	return r.Registry.Host() + "/by/" + author + ":live"
}

// push moves the tag of an author's image to a new image.
func (a *area) push(r *play.Run, author string) {
	a.pushed[author] = true
	r.Registry.Push("by/"+author+":live", outside.ImageSpec{App: "kind=web", Ports: []int{80}, Labels: map[string]string{authorLabel: author}})
}

// object is a mapping in a stack file. The file is written as JSON, which is valid YAML.
type object = map[string]any

// stackFiles returns the content of an author's folder by path. If mark is not empty, the service has it as a variable.
func (a *area) stackFiles(r *play.Run, step story.Args, author, mark string) map[string]string {
	image := a.imageOf(r, author)
	deploy := object{"replicas": 1, "update_config": object{"monitor": "1s"}}
	if step.Get("stack") == vaultStack {
		deploy["replicas"] = 0
	}
	web := object{
		"image":       image,
		"environment": object{authorVariable: author, "MARK": mark},
		"secrets":     []string{"key"},
		"configs":     []string{"conf"},
		"deploy":      deploy,
	}
	if step.Bool("build") {
		delete(web, "image")
		web["build"] = "."
	}
	secrets := object{"key": object{"file": "./data"}}
	addFeature(r, step, web, secrets)
	text, err := json.Marshal(object{"services": object{"web": web}, "secrets": secrets, "configs": object{"conf": object{"file": "./data"}}})
	world.Must(err)
	return map[string]string{composeFile: string(text), "data": "by " + author, "Dockerfile": "FROM " + image + "\nCOPY data /data\n"}
}

// addFeature gives a service of a stack file the feature of a step. secrets are those of the file.
func addFeature(r *play.Run, step story.Args, service, secrets object) {
	add := func(field, value string) {
		list, _ := service[field].([]string)
		service[field] = append(list, value)
	}
	switch step.Get("with") {
	case "bind":
		add("volumes", r.Dir("host-files")+":/host:ro")
	case "capability":
		add("cap_add", "NET_ADMIN")
	case "privileged":
		service["deploy"].(object)["labels"] = object{"shoal.privileged": "true"}
	case "secret":
		add("secrets", "vault_key")
		secrets["vault_key"] = object{"external": true}
	}
}

// deployCommand writes files to a new folder, and returns the command that deploys them to the stack of a step.
func (a *area) deployCommand(r *play.Run, step story.Args, files map[string]string) []string {
	a.serial++
	dir := r.Dir(fmt.Sprint("access-", a.serial))
	for name, content := range files {
		world.Must(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		world.Must(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	command := []string{"stack", "deploy", "--quiet", "--timeout", "15s", "--compose-file", filepath.Join(dir, composeFile)}
	if step.Bool("detach") {
		command = append(command, "--detach")
	}
	if step.Has("resolve") {
		command = append(command, "--resolve-image", step.Get("resolve"))
	}
	if step.Get("stack") == previewStack {
		return append(command, "--preview", "pr", redStack)
	}
	return append(command, step.Get("stack"))
}
