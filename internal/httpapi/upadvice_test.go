package httpapi

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// adviceCase is a deployment whose output suggests a command, a flag or some YAML.
type adviceCase struct {
	// before is deployed first, if it is set. file has the problem, and ends with exit code code.
	before, file string
	code         int
	// problem is the part of the output that must be gone afterwards. The first group of advice is what the user pastes.
	problem, advice string
}

func webWith(fields string) string {
	return "services: {web: {image: 'app:1', " + fields + ", " + idle + "}}\n"
}

var adviceCases = map[string]adviceCase{
	"shared path": {
		file: sharingProject("./uploads"), problem: "at the same time", advice: `run "(shoal volume update [^"]+)"`,
	},
	"shared volume": {
		file: sharingProject("uploads") + "volumes: {uploads: {labels: []}}", problem: "at the same time", advice: `the label (shoal\.\w+=true)`,
	},
	"shared external volume": {
		file:    sharingProject("uploads") + "volumes: {uploads: {external: true}}",
		problem: "replicas write", advice: `run "(shoal volume update [^"]+)"`,
	},
	"external network": {
		file: webWith("networks: [proxy]") + "networks: {proxy: {external: true}}", code: 1,
		problem: "could not be found", advice: `create it with "([^"]+)"`,
	},
	"external secret": {
		file: webWith("secrets: [key]") + "secrets: {key: {external: true}}", code: 1,
		problem: "could not be found", advice: `create it with "([^"]+)"`,
	},
	"external config": {
		file: webWith("configs: [site]") + "configs: {site: {external: true}}", code: 1,
		problem: "could not be found", advice: `create it with "([^"]+)"`,
	},
	"ignored content": {
		file: webWith("volumes: ['./ignored:/srv']"), code: 1, problem: "has local content", advice: `"(x-shoal-paths: [^"]+files})"`,
	},
	"copy into an existing volume": {
		before:  webWith("volumes: ['./ignored:/srv']") + "x-shoal-paths: {./ignored: volume}",
		file:    webWith("volumes: ['./ignored:/srv']") + "x-shoal-paths: {./ignored: copy}",
		problem: "cannot be copied", code: 1, advice: `write "(x-shoal-paths: [^"]+)"`,
	},
	"replacing an existing volume": {
		before:  webWith("volumes: ['./ignored:/srv']") + "x-shoal-paths: {./ignored: volume}",
		file:    webWith("volumes: ['./ignored:/srv']") + "x-shoal-paths: {./ignored: copy}",
		problem: "cannot be copied", code: 1, advice: `"(shoal (?:down|volume rm)[^"]*)"`,
	},
	"orphan": {
		before: "services: {old: {image: 'app:1', " + quickly + "}}", file: webWith("init: true"),
		problem: "keep running", advice: `add (--remove-orphans)`,
	},
	"secret from a command": {
		file: webWith("secrets: [key]") + "secrets: {key: {driver: exec, driver_opts: {command: 'echo key'}}}", code: 1,
		problem: "this would run", advice: `add (--allow-secret-commands)`,
	},
}

// TestAdviceCanBePasted follows the advice that the stack "staging" gets in the folder of the stack "shop". The problem must
// disappear, and the two stacks must stay apart.
func TestAdviceCanBePasted(t *testing.T) {
	for name, c := range adviceCases {
		t.Run(name, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml": webWith("init: true"), "shop/FILE": "content", "shop/.gitignore": "ignored", "shop/ignored/a": "a",
			})
			u.run("shop", upOffline, 0)
			production := u.spec("shop_web")
			up := upOffline + " -p staging"
			if c.before != "" {
				u.write("shop/compose.yaml", c.before)
				u.run("shop", up, 0)
			}
			u.write("shop/compose.yaml", c.file)
			out := u.output("shop", up, c.code)
			found := u.findAdvice(out, c.advice)
			if !strings.Contains(out, c.problem) {
				t.Fatalf("want %q with the advice %q:\n%s", c.problem, c.advice, out)
			}
			u.recordVolumes("staging_web")
			for _, match := range found {
				up += u.paste(match[1], c.file)
			}
			u.run("shop", up+" --dry-run", 0, "!"+c.problem)
			if diff := cmp.Diff(production, u.spec("shop_web")); diff != "" {
				t.Errorf("the advice has changed the other stack (-before +after):\n%s", diff)
			}
		})
	}
}

// findAdvice returns the matches of a pattern in an output, which must have at least one.
func (u projectUser) findAdvice(out, pattern string) [][]string {
	u.Helper()
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(out, -1)
	if len(found) == 0 {
		u.Fatalf("want the advice %q:\n%s", pattern, out)
	}
	return found
}

// pasteCommands runs the commands with the given first words that an output suggests.
func (u projectUser) pasteCommands(out, words string) {
	u.Helper()
	for _, match := range u.findAdvice(out, `["']shoal (`+words+` [^"']+)["']`) {
		u.run("shop", match[1], 0)
	}
}

// paste runs a command, or puts YAML or a label into the Compose file. It returns a flag for the next deployment, if any.
func (u projectUser) paste(advice, file string) (flag string) {
	u.Helper()
	switch command, isCommand := strings.CutPrefix(advice, "shoal "); {
	case strings.HasPrefix(command, "volume rm "):
		u.deleteVolume(strings.TrimPrefix(command, "volume rm ")) // The command would wait for the volume controller.
	case isCommand:
		u.run("shop", command, 0)
	case strings.HasPrefix(advice, "--"):
		return " " + advice
	case strings.Contains(advice, "staging"):
		u.Fatalf("all stacks of the folder would get the name of one stack: %s", advice)
	case strings.HasPrefix(advice, api.SettingPrefix):
		u.write("shop/compose.yaml", strings.Replace(file, "labels: []", "labels: ["+advice+"]", 1))
	default:
		key, _, _ := strings.Cut(advice, ":")
		rest, _, _ := strings.Cut(file, key)
		u.write("shop/compose.yaml", rest+advice)
	}
	return ""
}

func (u projectUser) deleteVolume(name string) {
	u.Helper()
	volume, exists := u.store.View().Volumes.One(store.ByName, name)
	if !exists {
		u.Fatalf("there is no volume %q", name)
	}
	if err := u.store.Update(u.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindVolume, volume.ID) }); err != nil {
		u.Fatal(err)
	}
}

// recordVolumes makes the volumes of a service ready, as the volume controller would. That controller does not run in these tests.
func (u projectUser) recordVolumes(service string) {
	u.Helper()
	s, exists := u.store.View().Services.One(store.ByName, service)
	if !exists {
		return
	}
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		u.putVolume(&api.Volume{Name: m.Name, Labels: m.Labels, Declared: m.Labels})
	}
}
