package httpapi

import (
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/docker/docker/api/types/mount"
	memoryregistry "github.com/google/go-containerregistry/pkg/registry"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const deployOfSwarm = "stack deploy --detach --resolve-image never"

// startArtifactRegistry returns the command that publishes compose.yaml, and the command that deploys the result.
func startArtifactRegistry(t *testing.T) (publish, deploy string) {
	server := httptest.NewServer(memoryregistry.New(memoryregistry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	host := server.Listener.Addr().String()
	insecure := " --insecure-registry " + host + " "
	return "stack publish -c compose.yaml" + insecure + host + "/app:1", deployOfSwarm + insecure + "-c oci://" + host + "/app:1 shop"
}

func TestAdviceAboutPublishingCanBePasted(t *testing.T) {
	const privateKey = "-----BEGIN PRIVATE KEY-----"
	const withEnv = `use (--[\w-]+) to publish`
	password := webWith("environment: {PASSWORD: 'hunter-two'}")
	config := webWith("configs: [a]") + "configs: {a: "
	// The advice is a flag, or replaces the text old.
	for name, c := range map[string]struct{ file, advice, old string }{
		"env file":      {file: webWith("env_file: app.env"), advice: withEnv},
		"password":      {file: password, advice: withEnv},
		"variable":      {file: password, advice: `replace it with (\S+),`, old: "hunter-two"},
		"key in a file": {file: config + "{file: key}}", advice: withEnv},
		"inline key":    {file: config + "{content: '" + privateKey + "'}}", advice: withEnv},
		"binary config": {file: config + "{file: binary}}", advice: `with (external: true)`, old: "file: binary"},
	} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml": c.file, "shop/app.env": "A=b", "shop/key": privateKey, "shop/binary": "\x00",
			})
			u.run("shop", "config create a binary", 0)
			publish, deploy := startArtifactRegistry(t)
			advice := u.findAdvice(u.output("shop", publish, 1), c.advice)[0][1]
			if c.old == "" {
				publish += " " + advice
			} else {
				u.write("shop/compose.yaml", strings.Replace(c.file, c.old, advice, 1))
			}
			u.run("shop", publish, 0)
			if name == "variable" {
				deploy += " --set PASSWORD=typed"
			}
			u.run("shop", deploy, 0, "Creating service shop_web")
		})
	}
}

// writeEncrypted writes a file that is encrypted with age, and returns the path of its key.
func (u projectUser) writeEncrypted(name, text string) (keyFile string) {
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		u.Fatal(err)
	}
	var encrypted strings.Builder
	w, err := age.Encrypt(&encrypted, key.Recipient())
	if err != nil {
		u.Fatal(err)
	}
	_, err = io.WriteString(w, text)
	if err := errors.Join(err, w.Close()); err != nil {
		u.Fatal(err)
	}
	u.write(name, encrypted.String())
	u.write("key.txt", key.String())
	return filepath.Join(u.root, "key.txt")
}

func TestAdviceAboutEncryptedFilesCanBePasted(t *testing.T) {
	for name, c := range map[string]struct {
		file, command string
		code          int
	}{
		"env file":  {webWith("env_file: values.age"), upOffline, 1},
		"variables": {webWith("environment: ['A=${KEY:?}']"), upOffline + " --env-file values.age", 1},
		"secret":    {webWith("secrets: [a]") + "secrets: {a: {file: values.age}}", upOffline, 1},
		"import":    {webWith("init: true"), "env import values.age", 1},
	} {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": c.file})
			t.Setenv("XDG_CONFIG_HOME", t.TempDir())
			keyFile := u.writeEncrypted("shop/values.age", "KEY=hunter-two")
			command := c.command + " " + u.findAdvice(u.output("shop", c.command, c.code), `(--\w+) to decrypt`)[0][1]
			t.Setenv(u.findAdvice(u.output("shop", command, 1), `set (\w+) to a file`)[0][1], keyFile)
			u.run("shop", command, 0, "!is encrypted", "!hunter-two")
		})
	}
}

func TestAdviceAboutHostPathsCanBePasted(t *testing.T) {
	for name, c := range map[string]struct {
		path, advice string
		code         int
		want         mount.Type
	}{
		"keep data":   {"./data", `"([^"]+)" to keep the directory`, 1, mount.TypeBind},
		"start empty": {"./data", `"([^"]+)" to start with an empty volume`, 1, mount.TypeVolume},
		"keep files":  {"./conf", `"([^"]+)" to keep mounting it`, 0, mount.TypeBind},
	} {
		t.Run(name, func(t *testing.T) {
			file := webWith("volumes: ['" + c.path + ":/srv']")
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": file, "shop/conf/a": "a"})
			u.run("shop", deployOfSwarm+" -c compose.yaml shop", 0)
			u.paste(u.findAdvice(u.output("shop", planOfCompose+" -p shop", c.code), c.advice)[0][1], file)
			u.run("shop", upOffline+" -p shop", 0)
			if got := u.spec("shop_web").TaskTemplate.ContainerSpec.Mounts[0]; got.Type != c.want {
				t.Errorf("the mount is %+v, want the type %s", got, c.want)
			}
		})
	}
	t.Run("absolute path", func(t *testing.T) {
		u := newProjectUser(t, map[string]string{"shop/conf/a": "a"})
		out := u.stage(webWith("volumes: ['"+filepath.Join(u.root, "shop/conf")+":/srv:ro']"), 0)
		u.stage(webWith("volumes: ['"+u.findAdvice(out, `write (\S+) to mount`)[0][1]+":/srv:ro']"), 0)
		if spec := u.spec("staging_web"); spec.Labels[api.ProjectFilesLabel] == "" || len(spec.TaskTemplate.ContainerSpec.Mounts) > 0 {
			t.Errorf("want only project files, got the labels %v and the mounts %v", spec.Labels, spec.TaskTemplate.ContainerSpec.Mounts)
		}
	})
	t.Run("preview", func(t *testing.T) {
		u := newProjectUser(t, map[string]string{"shop/compose.yaml": webWith("volumes: ['/srv/shop:/data']")})
		const preview = upOffline + " --preview a"
		match := u.findAdvice(u.output("shop", preview, 1), `host path (\S+) .* read-only, or mount a volume at (\S+)`)[0]
		for _, entry := range []string{match[1] + ":" + match[2] + ":ro", "data:" + match[2]} {
			u.write("shop/preview.yaml", "services: {web: {volumes: ['"+entry+"']}}\nvolumes: {data: {}}")
			u.run("shop", preview+" -f compose.yaml -f preview.yaml", 0)
		}
	})
}

func TestAdviceAboutCredentialsCanBePasted(t *testing.T) {
	u := new(usedEngine).newUser(t, taggedProject)
	u.write("docker/config.json", `{"auths": {"registry.invalid": {"auth": "dTpw"}}}`)
	login := u.findAdvice(u.output("shop", planOfCompose, 0), `"shoal (registry login [^"]+)"`)[0][1]
	u.run("shop", login+" --username robot --password typed", 0) // At a terminal, the command prompts for both.
	u.run("shop", upOffline, 0, "!is private")
	if web, _ := u.store.View().Services.One(store.ByName, "shop_web"); web.RegistryAuthFor("registry.invalid/app:1") != "" {
		t.Error("the service has the user's credentials")
	}
}
