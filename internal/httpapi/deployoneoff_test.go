package httpapi

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/historytest"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/stacks/releaseapi"
)

// oneOff returns the options with which a one-off command starts its dependencies.
func (s shop) oneOff() deploy.Options {
	s.t.Helper()
	turn, err := s.deployer.AwaitTurn(s.t.Context(), &compose.Stack{Name: "shop"}, deploy.Options{OneOff: true})
	s.must(err)
	return deploy.Options{OneOff: true, Number: turn.Number}
}

func (s shop) undo() error { return s.deployer.Rollback(s.t.Context(), "shop", 0, deploy.Options{}) }

func TestRollbackIgnoresOneOffCommands(t *testing.T) {
	const tool = `services: {tool: {image: "tool:1", deploy: {labels: {shoal.stopped: "true", com.shoal.only-for-run: "true"}}}}`
	web := func(version string) string { return `services: {web: {image: "app:` + version + `"}}` }
	for name, tt := range map[string]struct {
		steps func(shop)
		want  string
	}{
		"a service for the command": {func(s shop) { s.must(s.deploy(tool, s.oneOff(), nil)) }, "tool=tool:1 web=app:1"},
		"a changed dependency":      {func(s shop) { s.must(s.deploy(web("3"), s.oneOff(), nil)) }, "web=app:1"},
		"a deployment of the same change": {func(s shop) {
			s.must(s.deploy(web("3"), s.oneOff(), nil))
			s.must(s.deploy(web("3"), deploy.Options{}, nil))
		}, "web=app:2"},
		"after a refused deployment": {func(s shop) {
			s.must(s.deployer.RecordRefusal(s.t.Context(), "shop", api.Origin{}, nil))
			s.must(s.deploy(web("2"), s.oneOff(), nil))
		}, "web=app:2"},
		"a deployment that fails without a change": {func(s shop) {
			s.must(s.deploy(web("3"), s.oneOff(), nil))
			d := &api.StoredDeployment{Status: api.DeploymentStatus{ID: "failing", Stack: "shop"}, Number: 2}
			s.must(releaseapi.Begin(s.t.Context(), s.node.control, d))
			_, err := historytest.End(s.t.Context(), s.node.control, d, api.ReleaseEnding{Result: api.ReleaseFailed})
			s.must(err)
		}, "web=app:2"},
		"a success without a change": {func(s shop) {
			s.must(s.deploy(`services: {db: {image: "db:1"}}`, s.oneOff(), nil))
			s.must(s.deployer.RecordRefusal(s.t.Context(), "shop", api.Origin{}, nil))
			s.must(s.deploy(web("2"), deploy.Options{}, nil))
		}, "web=app:1"},
		"a refused command": {func(s shop) {
			if s.deploy(web("not a tag"), s.oneOff(), nil) == nil {
				s.t.Error("the image was accepted")
			}
		}, "web=app:1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.must(s.deploy(web("1"), deploy.Options{}, nil))
			s.must(s.deploy(web("2"), deploy.Options{}, nil))
			tt.steps(s)
			s.must(s.undo())
			s.wantImages(tt.want)
		})
	}
}

func TestWhichCommandsAreAttempts(t *testing.T) {
	file := func(version string) string {
		return "services: {web: {image: 'app:1', environment: [V=" + version + "], " + idle + "}}"
	}
	for command, tt := range map[string]struct {
		exit int
		want string
	}{
		"up --pull never":                                {0, "V=1"},
		"up --pull never --dry-run":                      {0, "V=1"},
		"compose up -d --no-recreate":                    {0, "V=1"},
		"compose -f new.yaml up -d --no-recreate":        {1, "V=2"},
		"stack deploy --if-index 1 -c compose.yaml shop": {1, "V=2"},
	} {
		t.Run(command, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{
				"shop/compose.yaml": file("1"),
				"shop/new.yaml":     "services: {new: {image: 'app:not a tag'}}",
			})
			u.run("shop", "up --pull never", 0)
			u.write("shop/compose.yaml", file("2"))
			u.run("shop", "up --pull never", 0)
			u.run("shop", command, tt.exit, "!unknown flag")
			u.run("shop", "stack rollback shop", 0)
			u.run("shop", "service inspect shop_web", 0, tt.want)
		})
	}
}

func TestOutdatedRollbackIsNoAttempt(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.must(s.deploy(`services: {web: {image: "app:1"}}`, deploy.Options{}, nil))
	s.must(s.deploy(`services: {web: {image: "app:2"}}`, deploy.Options{}, nil))
	if s.deployer.Rollback(t.Context(), "shop", 0, deploy.Options{IfIndex: new(uint64(1))}) == nil {
		t.Fatal("the index was accepted")
	}
	s.must(s.undo())
	s.wantImages("web=app:1")
}

func TestPartOfAProjectSupersedesNothing(t *testing.T) {
	t.Parallel()
	const part = `services: {api: {image: "app:1"}}`
	s := newShop(t)
	s.succeed(1, wholeStack)
	early := s.oneOff()
	result := s.begin(2, wholeStack)
	_, err := s.deployer.AwaitTurn(t.Context(), &compose.Stack{Name: "shop"}, deploy.Options{Timeout: time.Millisecond})
	wantRollout(t, err, api.ReleaseTimedOut, "nothing was changed")
	if err := s.deploy(part, deploy.Options{OneOff: true, Number: s.last().Number}, nil); api.ReasonOf(err).Code != api.ReasonStackBusy {
		t.Errorf("during the deployment: %v", err)
	}
	s.addJobTask(swarm.TaskStateComplete)
	s.must(result())
	if err := s.deploy(part, early, nil); api.ReasonOf(err).Code != api.ReasonSuperseded {
		t.Errorf("with the state from before the deployment: %v", err)
	}
	s.wantImages("api=app:2 migrate=app:2 web=app:2")
}

func TestCancelBeforeTheSubmission(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.succeed(1, wholeStack)
	err := s.deploy(migratingApp(2), wholeStack, func(e events.Event) {
		if _, ok := e.(deploy.Applying); ok {
			time.Sleep(4 * time.Second) // Without heartbeats, the leader forgets a client after three seconds.
			s.must(s.deployer.Cancel(t.Context(), "shop", deploy.Options{}))
		}
	})
	if api.ReasonOf(err).Code != api.ReasonCanceled {
		t.Errorf("the deployment has ended with %v", err)
	}
	s.wantImages("api=app:1 migrate=app:1 web=app:1")
	s.succeed(3, wholeStack)
}

func TestRollbackUndoesTheDeploymentThatHasWon(t *testing.T) {
	t.Parallel()
	for _, hasEnded := range []bool{false, true} {
		s := newShop(t)
		s.succeed(1, wholeStack)
		loser := s.begin(2, wholeStack)
		winner := s.begin(3, wholeStack)
		if err := loser(); api.ReasonOf(err).Code != api.ReasonSuperseded {
			t.Fatal(err)
		}
		if hasEnded {
			s.addJobTask(swarm.TaskStateComplete)
			s.must(winner())
		}
		s.must(s.undo())
		s.wantImages("api=app:1 migrate=app:1 web=app:1")
	}
}

func TestCommandsSayWhatTheyLeaveUndone(t *testing.T) {
	u := newProjectUser(t, map[string]string{
		"shop/app.conf": "one",
		"shop/compose.yaml": `services: {web: {image: "app:1", volumes: ["./app.conf:/app.conf:ro"],
  deploy: {replicas: 0, update_config: {monitor: 1ms}, labels: {shoal.http: shop.test}}}}`,
	})
	u.run("shop", "up --pull never", 0)
	u.run("shop", "compose restart", 0, "!app.conf")
	u.write("shop/app.conf", "two")
	u.run("shop", "compose restart", 1, `to deploy ./app.conf, use "up -d" instead of "restart"`)
	u.wroteOnly("/content/match") // That request only compares the files.
	u.run("shop", "compose run web true", 1, "would not get the edits of ./app.conf", `"up -d web"`)
	u.run("shop", "compose run -v .:/src web", 1, `--volume ".:/src"`, "does not have this folder")
}

func TestAnotherCheckoutIsNotAnEdit(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/conf/a": "one", "shop/compose.yaml": mountingProject("./conf:/conf:ro")})
	u.run("shop", "up --pull never", 0)
	file := filepath.Join(u.root, "shop/conf/a")
	// The same files, as a user with another umask has them.
	if err := errors.Join(os.Chmod(file, 0o664), os.Mkdir(filepath.Join(u.root, "shop/conf/empty"), 0o775)); err != nil {
		t.Fatal(err)
	}
	u.run("shop", "compose restart", 0)
	u.run("shop", "up --pull never --dry-run", 0, "content changed")
	if err := os.Chmod(file, 0o775); err != nil {
		t.Fatal(err)
	}
	u.run("shop", "compose restart", 1, "to deploy ./conf")
}
