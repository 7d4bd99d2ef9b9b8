package coverage

import (
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

func lifecycleActions() []action {
	return []action{
		{"try-secret-variable", 2, nil, trySecretVariable},
		{"try-hooks", 2, nil, tryHooks},
		{"try-failing-hook", 1, oneOf("stage", "pre-start", "post-start"), tryFailingHook},
		{"try-endless-hook", 1, oneOf("stage", "pre-start", "post-start"), tryEndlessHook},
	}
}

// trySecretVariable requires that a variable follows the versions of its secret, and that the spec has only the reference.
func trySecretVariable(t *trial, _ story.Args) {
	expectValue := func(value string) {
		t.expectSoon(time.Minute, "a task with the value "+value, func() bool {
			running := t.Running(t.name)
			return len(running) == 1 && slices.Contains(running[0].Env, "PASSWORD="+value)
		})
	}
	t.atEnd("secret rm NAME")
	t.feed("secret create NAME -", "first-value\n")
	t.startService("--secret NAME --env PASSWORD=secret://NAME", t.Image("web:1"))
	expectValue("first-value")
	t.expect(!strings.Contains(t.run("service inspect NAME"), "first-value"), "the spec of %s has the value of its secret", t.name)
	t.expectText("the error for binary data", t.attempt("secret update NAME -", "a\x00b").Stderr, "NUL byte")
	t.feed("secret update NAME -", "second-value")
	expectValue("second-value")
	t.run("service rollback --quiet NAME")
	expectValue("first-value")
}

// hookFlag returns the flag for a hook whose command has the given words.
func hookFlag(stage string, words ...string) string {
	return ` --label shoal.` + stage + `=[{"command":["` + strings.Join(words, `","`) + `"]}] `
}

// containers returns the containers of the trial's service and of its hooks, on all hosts.
func (t *trial) containers() (all []engine.Container) {
	for _, h := range t.Hosts() {
		for _, c := range h.Engine.Containers() {
			if strings.HasPrefix(strings.TrimPrefix(c.Name, "/"), t.name+".") {
				all = append(all, c)
			}
		}
	}
	return all
}

func (t *trial) removeService() {
	t.run("service rm NAME")
	t.expectSoon(time.Minute, "the removal of all containers", func() bool { return len(t.containers()) == 0 })
}

// tryHooks requires that each hook delays the next step of its task.
func tryHooks(t *trial, _ story.Args) {
	const takes = 5 * time.Second
	flags := hookFlag("pre-start", engine.AppCommand, "kind=job", "run=6s") +
		hookFlag("post-start", "sleep", "6") + hookFlag("pre-stop", "sleep", "6")
	c := t.startService(flags, t.Image("web:1"))
	t.expect(c.Started.Sub(c.Created) > takes, "%s has started before its pre_start hook has exited", c.Name)
	t.expect(time.Since(c.Started) > takes, "%s is running before its post_start hook has exited", c.Name)
	t.expectText("the explanation", t.run("explain NAME"), `pre_stop hook 1 runs "sleep"`)
	removed := time.Now()
	t.removeService()
	t.expect(time.Since(removed) > takes, "%s has stopped before its pre_stop hook has exited", c.Name)
}

// createWithHook creates a service without waiting for it. commands has the hook's command for each stage.
func (t *trial) createWithHook(stage string, commands map[string][]string) {
	t.requireActiveNode()
	t.atEnd("service rm NAME")
	t.run("service create --detach --name NAME --restart-condition none" + hookFlag(stage, commands[stage]...) + t.Image("web:1"))
}

func tryFailingHook(t *trial, step story.Args) {
	t.createWithHook(step.Get("stage"), map[string][]string{
		"pre-start":  {engine.AppCommand, "kind=job", "exit=3"},
		"post-start": {"exit", "3"},
	})
	t.expectSoon(time.Minute, "the failure of the task", func() bool {
		tasks := t.attempt("service ps --no-trunc NAME", "").Stdout
		return strings.Contains(tasks, "Failed") && strings.Contains(tasks, "hook 1: exit code 3")
	})
	t.expect(len(t.Running(t.name)) == 0, "a task of %s runs although its hook has failed", t.name)
	t.removeService()
}

// tryEndlessHook requires that a hook that never exits is shown, and does not prevent the removal of its task.
func tryEndlessHook(t *trial, step story.Args) {
	t.createWithHook(step.Get("stage"), map[string][]string{
		"pre-start":  {engine.AppCommand, "kind=deaf"},
		"post-start": {"sleep", "100000"},
	})
	t.expectSoon(time.Minute, "the explanation of the wait", func() bool {
		return strings.Contains(t.attempt("explain NAME", "").Stdout, "starting: running the")
	})
	t.removeService()
}
