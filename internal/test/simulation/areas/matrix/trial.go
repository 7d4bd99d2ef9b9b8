package matrix

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

const (
	composeFile = "compose.yaml"
	repository  = "team/shop"
	// releaseLabel is the image label with the name of the release.
	releaseLabel = "sim.release"
	// waitLimit is how long a trial waits for something that the cluster does without a command.
	waitLimit = 90 * time.Second
)

// stack is a running instance of the project.
type stack struct {
	name string
	// isIsolated is true for a copy with the data of production. Such a copy has no routes.
	isIsolated bool
}

var production = stack{name: "shop"}

func (s stack) service(key string) string { return s.name + "_" + key }

// trial is a cell that is being played. After its first error, it runs no more commands and checks, so an operation is
// a plain list of steps.
type trial struct {
	*play.Run
	project *project
	ledger  *ledger
	err     error

	// home is the host that gets the app's data in the first deployment.
	home  *world.Host
	git   *outside.Git
	token string
	// releases counts the releases, and deployed is the last one that was deployed to production successfully.
	releases int
	deployed release
	// passwords has the password with which each stack has first run.
	passwords map[string]string
}

// commandError is a command that has failed although it should have succeeded.
type commandError struct{ world.Outcome }

func (e commandError) Error() string { return e.String() }

func (t *trial) failf(format string, args ...any) {
	if t.err == nil {
		t.err = fmt.Errorf(format, args...)
	}
}

// await waits until a check passes.
func (t *trial) await(limit time.Duration, check func() error) {
	if t.err != nil {
		return
	}
	world.Until(limit, func() bool {
		t.err = check()
		return t.err == nil
	})
}

// runOn runs a command that must succeed.
func (t *trial) runOn(h *world.Host, args ...string) world.Outcome {
	if t.err != nil {
		return world.Outcome{}
	}
	outcome := h.Shoal(args...)
	if outcome.Interrupted {
		t.failf("%q does not end: %s", commandName(args), outcome)
	} else if !outcome.OK() {
		t.failf("%q has failed: %w", commandName(args), commandError{outcome})
	}
	return outcome
}

// commandName returns the first two words of a command after its token.
func commandName(args []string) string {
	if args[0] == "--token" {
		args = args[2:]
	}
	return "shoal " + strings.Join(args[:min(2, len(args))], " ")
}

// administer runs a command of the administrator, who looks after nodes, volumes and backups.
func (t *trial) administer(args ...string) world.Outcome { return t.runOn(t.Manager(), args...) }

// develop runs a command of the app's developer, who may have only a limited token.
func (t *trial) develop(args ...string) world.Outcome {
	return t.runOn(t.Manager(), t.asDeveloper(args...)...)
}

func (t *trial) asDeveloper(args ...string) []string {
	if t.token == "" {
		return args
	}
	return append([]string{"--token", t.token}, args...)
}

// expectExit requires that a command has ended with one of some exit codes.
func (t *trial) expectExit(what string, outcome world.Outcome, codes ...int) {
	if outcome.Interrupted || !slices.Contains(codes, outcome.Code) {
		t.failf("%s must end with an exit code in %v: %s", what, codes, outcome)
	}
}

// setUp deploys the first release. Its data goes to the worker, or to the leader if there is no worker. If the
// scheduler had the choice, the verdict of a cell could depend on random node IDs.
func (t *trial) setUp() {
	t.prepareAccess()
	for _, command := range t.project.setupCommands {
		t.develop(command...)
	}
	t.home = t.Pick("worker")
	if t.home == nil {
		t.home = t.Leader()
	}
	for _, h := range t.Hosts() {
		t.prepareHost(h)
	}
	t.setAvailability("pause", t.HostsExcept(t.home)...)
	t.deploy(t.newRelease())
	t.setAvailability("active", t.HostsExcept(t.home)...)
}

func (t *trial) prepareAccess() {
	if t.project.method == fromGit {
		var err error
		t.git, err = outside.NewGit(outside.IP + ":3000")
		world.Must(err)
	}
	if t.project.usesToken {
		command := []string{"token", "create", "ci", "--role", "deploy", "--stack", production.name}
		for _, privilege := range t.project.privileges {
			command = append(command, "--allow", privilege)
		}
		t.token = strings.TrimSpace(t.administer(command...).Stdout)
	}
}

func (t *trial) prepareHost(h *world.Host) {
	for _, dir := range t.project.hostDirs {
		world.Must(os.MkdirAll(h.Engine.HostPath(dir), 0o755))
	}
}

func (t *trial) setAvailability(availability string, hosts ...*world.Host) {
	for _, h := range hosts {
		t.administer("node", "update", "--availability", availability, h.Name)
	}
}

// newRelease pushes the image of the next release.
func (t *trial) newRelease() release {
	t.releases++
	name := fmt.Sprint("v", t.releases)
	t.Registry.Push("shop:"+name, outside.ImageSpec{
		App:     "kind=db",
		Labels:  map[string]string{releaseLabel: name},
		Volumes: t.project.imageVolumes,
		Ports:   []int{80},
	})
	return release{name: name, image: t.Registry.Host() + "/shop:" + name}
}

// deploy deploys a release to production, and requires that it serves.
func (t *trial) deploy(version release) {
	t.develop(t.publish(version, "main")...)
	t.expectServing(production, version)
	if t.err == nil {
		t.deployed = version
	}
}

// publish writes a release into the developer's folder, and pushes it to a branch if the project is deployed from git.
// It returns the command that deploys the release.
func (t *trial) publish(version release, branch string) []string {
	files := t.project.render(t.Run, version)
	for name, content := range files {
		file := filepath.Join(t.Dir(t.project.folder), name)
		world.Must(os.MkdirAll(filepath.Dir(file), 0o755))
		world.Must(os.WriteFile(file, []byte(content), 0o644))
	}
	if t.project.method == fromGit {
		t.git.Commit(repository, branch, files)
	}
	return append(t.deployCommand(branch), t.project.flags...)
}

func (t *trial) deployCommand(branch string) []string {
	switch p := t.project; {
	case p.method == fromGit && p.hasSwarmRules:
		return []string{"stack", "deploy", production.name, "--git", t.git.URL(repository), "--ref", branch}
	case p.method == fromGit:
		return []string{"stack", "deploy", production.name, "--compose", "--git", t.git.URL(repository), "--ref", branch}
	case p.method == fromStackFile || p.hasSwarmRules:
		return []string{"stack", "deploy", production.name, "--compose-file", t.composePath()}
	case p.findsFiles:
		return []string{"up", "--project-directory", t.Dir(p.folder)}
	}
	return []string{"up", "--file", t.composePath()}
}

func (t *trial) composePath() string { return filepath.Join(t.Dir(t.project.folder), composeFile) }

// volumes returns the data that has a home node, sorted by name.
func (t *trial) volumes() []*api.Volume {
	all := slices.SortedFunc(t.State().Volumes.All(), func(a, b *api.Volume) int { return strings.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(all, func(v *api.Volume) bool { return v.Home == "" })
}
