package httpapi

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

const wikiProject = `
services:
  web: {image: wiki, ` + idle + `, secrets: [key], volumes: ["data:/data"]}
  cache: {image: cache, ` + idle + `}
secrets: {key: {file: key.txt}}
volumes: {data: {}}
`

// wikiUser has deployed image 1 of a project that has a volume.
type wikiUser struct {
	projectUser
	registry *movingTag
	facts    *controltest.Facts
}

func newWikiUser(t *testing.T) wikiUser {
	m := newMovingTag(t)
	u := wikiUser{registry: m, facts: &controltest.Facts{VolumePaths: map[string][]string{"wiki:latest@" + numberedDigest(1): {"/state"}}}}
	m.node.Control().Facts = u.facts
	u.projectUser = projectUser{T: t, harness: m.harness, recorder: m.recorder, store: m.node.store, root: t.TempDir()}
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "DOCKER_CONFIG"} {
		t.Setenv(name, t.TempDir())
	}
	t.Setenv("DOCKER_HOST", noEngine)
	u.write("wiki/compose.yaml", wikiProject)
	u.write("wiki/key.txt", "first")
	u.run("wiki", "up", 0)
	u.putVolume(&api.Volume{Name: "wiki_data", Labels: map[string]string{api.StackLabel: "wiki"}})
	m.pushed.Store(2)
	return u
}

func (u wikiUser) update(change func(*store.Tx) error) {
	u.Helper()
	if err := u.store.Update(u.Context(), change); err != nil {
		u.Fatal(err)
	}
}

func (u wikiUser) runsImage(n int32) {
	u.Helper()
	if image := u.spec("wiki_web").TaskTemplate.ContainerSpec.Image; !strings.HasSuffix(image, numberedDigest(n)) {
		u.Fatalf("the service has image %s, want number %d", image, n)
	}
}

func (u wikiUser) hasReleases(want int) {
	u.Helper()
	if got := get[[]api.Release](u.harness, "/shoal/stacks/wiki/releases"); len(got) != want {
		u.Fatalf("the stack has the releases %+v, want %d", got, want)
	}
}

func TestImagesAfterDown(t *testing.T) {
	for commands, image := range map[string]int32{
		"down; down; up":                       1,
		"down; up --pull never":                1,
		"compose down; up cache; up":           1,
		"compose rm -fs web; up":               1,
		"compose down web; up cache; down; up": 1,
		"down; stack rollback wiki":            1,
		"down; up --pull always":               2,
		"down; compose pull; up":               2,
		"compose pull; down; up":               2,
		"down; compose pull; up; down; up":     2,
		"down; up; service rm wiki_web; up":    2,
		"down; stack rm wiki; up":              2,
		"stack rm wiki; up":                    2,

		"down; stack deploy --compose --resolve-image changed wiki": 2,
		"compose rm -fs web; up --pull always; stack rollback wiki": 1,
	} {
		t.Run(strings.ReplaceAll(commands, " ", ""), func(t *testing.T) {
			u := newWikiUser(t)
			for command := range strings.SplitSeq(commands, ";") {
				u.run("wiki", command, 0)
			}
			u.runsImage(image)
		})
	}
}

func TestProjectOutlivesDown(t *testing.T) {
	u := newWikiUser(t)
	token := u.token("--role deploy --stack wiki ci")
	u.run("wiki", token+"down", 0)
	if left := get[[]swarm.Secret](u.harness, "/secrets"); len(left) > 0 {
		t.Errorf("secrets are still listed: %+v", left)
	}
	u.run("wiki", "up --dry-run", 0, "the tag wiki has moved")
	u.run("wiki", token+"up -q", 0, "the tag wiki has moved")
	u.hasReleases(1)

	u.run("wiki", "down", 0)
	u.registry.pushed.Store(registryDown)
	u.facts.Away = errors.New("no answer")
	u.run("wiki", "up", 0, "!has moved", "!could not")
	u.runsImage(1)
	if kept := compose.KeptImageVolumes(u.spec("wiki_web")); len(kept) != 1 {
		t.Errorf("without the registry, the VOLUME paths are %q", kept)
	}

	u.registry.pushed.Store(3)
	u.facts.Away = nil
	u.write("wiki/key.txt", "second")
	u.run("wiki", "down", 0)
	u.run("wiki", "compose pull", 0)
	u.run("wiki", "up", 0, "!has moved")
	u.hasSecret("wiki_web", "second")
	u.run("wiki", "stack rollback wiki", 0)
	u.runsImage(1)
	u.hasSecret("wiki_web", "first")

	u.run("wiki", "down", 0)
	forgetVolume := func() {
		volume, _ := u.store.View().Volumes.One(store.ByName, "wiki_data")
		u.update(func(tx *store.Tx) error { return tx.Delete(api.KindVolume, volume.ID) })
	}
	forgetVolume()
	u.run("wiki", "up", 0)
	u.runsImage(3)
	u.hasReleases(1)
	forgetVolume()
	u.run("wiki", "down", 0)
	u.hasReleases(0)
}

func TestCancelAfterDown(t *testing.T) {
	u := newWikiUser(t)
	u.run("wiki", "down", 0)
	// No task of the job ever ends, so web waits until the deployment is canceled.
	u.write("wiki/compose.override.yaml", `
services:
  migrate: {image: wiki, deploy: {mode: replicated-job}}
  web: {depends_on: {migrate: {condition: service_completed_successfully}}}`)
	u.run("wiki", "up --timeout 1s", 4)
	u.run("wiki", "stack cancel wiki", 0)
	u.run("wiki", "service ls", 0, "!wiki_web")
	u.run("wiki", "stack rollback wiki", 0)
	u.runsImage(1)
}

func TestNewIndexWithSameImage(t *testing.T) {
	m := newMovingTag(t)
	m.node.Control().Facts = &controltest.Facts{Indexes: map[string]map[string]string{
		numberedDigest(1): {"linux/amd64/v1": "a", "linux/arm64/v8": "b", "linux/s390x/": "c"},
		numberedDigest(2): {"linux/amd64/v1": "a", "linux/arm64/v8": "b", "linux/s390x/": "new"},
		numberedDigest(3): {"linux/amd64/v1": "a", "linux/arm64/v8": "new"},
		numberedDigest(4): {"linux/amd64/v1": "a", "linux/arm64/v8": "new"},
	}}
	for _, arch := range []string{"x86_64", "aarch64"} {
		node := &api.Node{Meta: api.Meta{ID: api.NewID()}}
		node.Description.Platform = swarm.Platform{OS: "linux", Architecture: arch}
		if err := m.node.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(node) }); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		image        string
		pushed, runs int32
	}{{"app", 2, 1}, {"app", 3, 3}, {"app", 4, 3}, {"app@" + numberedDigest(4), 4, 4}} {
		m.pushed.Store(step.pushed)
		if _, err := m.deploy("image: '"+step.image+"'", deploy.Options{}); err != nil {
			t.Fatal(err)
		}
		m.checkRuns(step.runs)
	}
}

func TestMigrationAfterDownAsksForPoints(t *testing.T) {
	u := newWikiUser(t)
	u.run("wiki", "down", 0)
	u.run("wiki", "compose pull", 0)
	wantPoint := func() {
		t.Helper()
		if !slices.ContainsFunc(u.recorder.take(), func(w write) bool { return strings.HasSuffix(w.path, "/restore-points") }) {
			t.Error("the command has not asked for a restore point")
		}
	}
	u.prepareRun("wiki", "web migrate")
	wantPoint()
	u.run("wiki", "up --timeout 1s", 4) // The fake orchestrator never completes the start of a stopped service.
	wantPoint()
	u.runsImage(2)
}

// prepareRun runs "compose run" up to the start of its container, which the cluster refuses.
func (u projectUser) prepareRun(dir, args string) {
	u.Helper()
	u.run(dir, "compose run -w relative "+args, 1, "must be an absolute path")
}

func TestReturningServiceStopsOnlyItsReplacement(t *testing.T) {
	const writer = `{image: %s, volumes: ["data:/data"], deploy: {replicas: 1, update_config: {monitor: 1ms}}}`
	web, other := "web: "+fmt.Sprintf(writer, "wiki"), "other: "+fmt.Sprintf(writer, "other")
	for name, c := range map[string]struct{ beforeDown, afterDown, want string }{
		"a neighbor":    {beforeDown: web + ", " + other, want: "!takes over"},
		"a replacement": {beforeDown: web, afterDown: other, want: "takes over"},
	} {
		t.Run(name, func(t *testing.T) {
			u := newWikiUser(t)
			u.run("wiki", "service rm wiki_web wiki_cache", 0)
			write := func(services string) { u.write("wiki/compose.yaml", "{services: {"+services+"}, volumes: {data: {}}}") }
			const deploy = "stack deploy --detach -c compose.yaml wiki"
			write(c.beforeDown)
			u.run("wiki", deploy, 0)
			write(web)
			u.run("wiki", "compose down", 0)
			if c.afterDown != "" {
				write(c.afterDown)
				u.run("wiki", deploy, 0)
			}
			write(web)
			u.run("wiki", "up --dry-run", 0, c.want)
		})
	}
}

func TestRemovalChecksAllRightsFirst(t *testing.T) {
	u := newWikiUser(t)
	u.run("wiki", u.token("--role deploy --stack wiki dev")+"down --volumes", 1, "nothing was removed", "volume wiki_data", "admin role")
	u.write("role.yaml", "rules:\n  - {verbs: [read], kinds: ['*']}\n  - {verbs: [remove], kinds: [service]}\n")
	u.run(".", "role set remover role.yaml", 0)
	remover := u.token("--role remover remover")
	for _, command := range []string{"down", "stack rm wiki"} {
		u.run("wiki", remover+command, 1, "nothing was removed from stack wiki")
	}
	u.runsImage(1)

	// The releases that a stack keeps after "down" are not "nothing".
	u.write("other.yaml", "rules:\n  - {verbs: [read], kinds: ['*']}\n  - {verbs: [remove], kinds: [service], stacks: [other]}\n")
	u.run(".", "role set other other.yaml", 0)
	u.run("wiki", "down", 0)
	u.run("wiki", u.token("--role other other")+"stack rm wiki", 1, "nothing was removed from stack wiki")
}
