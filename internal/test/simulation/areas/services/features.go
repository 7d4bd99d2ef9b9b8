package services

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func (a *area) featureActions() []play.Action {
	return []play.Action{
		{Name: "service-canary", Weight: 3, Draw: onService(isReplicated, drawCanary), Do: canary},
		{Name: "service-follow", Weight: 1, Draw: onService(isOwnStateless, drawFollow), Do: follow},
		{Name: "service-before", Weight: 1, Draw: onService(isLongRunning, drawBefore), Do: a.updateService},
		{Name: "file-rotate", Weight: 2, Draw: onService(nil, drawRotation), Do: a.rotate},
		{Name: "job-run", Weight: 2, Draw: onService(isJob, nil), Do: runJob},
		{Name: "one-off", Weight: 1, Draw: onService(isStateless, drawOneOff), Do: runOneOff},
		{Name: "service-inspect", Weight: 1, Draw: onService(nil, nil), Do: inspect},
		{Name: "service-special", Weight: 1, Draw: drawSpecial, Do: a.createSpecial},
	}
}

func isOwnStateless(s play.Service) bool { return isStateless(s) && s.Stack == "" }

func drawCanary(d *play.Draft, s play.Service, args story.Args) story.Args {
	args = args.With("image", drawImage(d, s)).With("canary", play.OneOf(d, "10%", "50%", "50%", "100%", "header:X-New=yes"))
	return withOneOf(d, args.With("after", d.Between(0, 10*time.Second)),
		[]any{"then", "promote"},
		[]any{"then", "promote"},
		[]any{"then", "abort"},
		[]any{"canary-for", "15s"},
		[]any{"canary-for", "25s", "canary-errors", "5%", "canary-latency", "500ms"},
	)
}

// canary starts a canary. If the step has "then", it promotes or aborts the canary after a while.
func canary(r *play.Run, step story.Args) {
	name := step.Get("name")
	settings := slices.DeleteFunc(slices.Clone(step), func(arg story.Arg) bool { return arg.Key == "then" || arg.Key == "after" })
	shoal(r, slices.Concat([]string{"service", "update", "--quiet"}, flagsOf(r, settings, true), []string{name})...)
	time.Sleep(step.Duration("after"))
	if step.Has("then") {
		shoal(r, "service", "update", "--quiet", "--"+step.Get("then"), name)
	}
}

func drawFollow(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return args.With("follow", play.OneOf(d, "digest", "^1.0")).With("push", play.OneOf(d, "web", "web", "crash"))
}

// follow turns on automatic image updates for a service, and then pushes an image for it to find.
func follow(r *play.Run, step story.Args) {
	name := step.Get("name")
	push := func(tag, kind string) {
		r.Registry.Push("app-"+name+":"+tag, outside.ImageSpec{App: "kind=" + kind, Ports: []int{servicePort}})
	}
	push("1.0", "web")
	shoal(r, "service", "update", "--quiet", "--image", r.Registry.Host()+"/app-"+name+":1.0", "--update-failure-action", "rollback",
		"--label-add", "shoal.follow="+step.Get("follow"), "--label-add", "shoal.follow.every=10s", name)
	if step.Get("follow") == "digest" {
		push("1.0", step.Get("push"))
	} else {
		push("1.1", step.Get("push"))
	}
	time.Sleep(10 * time.Second)
}

// drawBefore draws an update with a command that runs before it. The command succeeds, fails or times out.
func drawBefore(d *play.Draft, _ play.Service, args story.Args) story.Args {
	command := "simulate kind=job " + play.OneOf(d, "run=2s", "run=2s", "exit=1", "run=1m")
	args = args.With("shoal.before", command).With("shoal.before.timeout", "6s")
	if d.Chance(0.3) {
		args = args.With("shoal.before.entrypoint", "/usr/bin/env")
	}
	return maybeDetach(d, args)
}

func drawRotation(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return args.With("kind", play.OneOf(d, "secret", "config"))
}

// rotate gives a service a secret or a config, unless it has it already, and then changes its data.
func (a *area) rotate(r *play.Run, step story.Args) {
	kind := step.Get("kind")
	if file := "app-" + kind; a.writeFile(r, kind, "create", file) {
		shoal(r, "service", "update", "--quiet", "--"+kind+"-add", file, step.Get("name"))
	}
	a.writeFile(r, kind, "update", "app-"+kind)
	shoal(r, kind, "ls")
	shoal(r, kind, "inspect", "app-"+kind)
}

// writeFile creates or updates a secret or a config, and reports whether that has succeeded.
func (a *area) writeFile(r *play.Run, kind, verb, name string) bool {
	command := world.Command{Args: []string{kind, verb, name, "-"}, Stdin: fmt.Sprint("version ", a.serial.Add(1)), Timeout: commandTimeout}
	return r.Manager().Run(command).OK()
}

func runJob(r *play.Run, step story.Args) {
	shoal(r, "service", "run", "--quiet", step.Get("name"))
	shoal(r, "service", "runs", step.Get("name"))
}

func drawOneOff(d *play.Draft, _ play.Service, args story.Args) story.Args {
	return args.With("run", play.OneOf(d, "1s", "8s"))
}

// runOneOff does what "shoal run --like" does. That command listens for signals, which would stop the virtual clock.
func runOneOff(r *play.Run, step story.Args) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cluster := client.NewUnix(r.Manager().Socket)
	if err := cluster.CheckRunCommand(ctx, step.Get("name")); err != nil {
		r.Tracef("the one-off command was refused: %v", err)
		return
	}
	var options bytes.Buffer
	app := "SIM_APP=kind=" + cmp.Or(step.Get("kind"), "job") + ",run=" + step.Get("run")
	world.Must(api.WriteFrameJSON(&options, api.FrameOptions, api.RunOptions{Env: []string{app}}))
	// The request's body stays open, because its end would tell the leader that the client has left.
	rest, keepOpen := io.Pipe()
	context.AfterFunc(ctx, func() { _ = keepOpen.Close() })
	response, err := cluster.RunCommand(ctx, step.Get("name"), io.MultiReader(&options, rest))
	if err != nil {
		r.Tracef("the one-off command has failed: %v", err)
		return
	}
	defer response.Body.Close()
	for {
		if kind, payload, err := api.ReadFrame(response.Body); err != nil || kind == api.FrameResult {
			r.Tracef("the one-off command has ended: %s, error: %v", payload, err)
			return
		}
	}
}

// inspect runs the commands that only look at a service.
func inspect(r *play.Run, step story.Args) {
	name := step.Get("name")
	for _, line := range []string{
		"service ls", "service ps NAME", "service inspect --pretty NAME", "service history NAME", "service explain NAME",
		"service explain --from NAME --to NAME", "service logs --tail 2 NAME", "service logs --access NAME", "http ls", "top --no-stream NAME",
		"logs --access --tail 2 NAME",
	} {
		r.Manager().Run(world.Command{Args: strings.Fields(strings.ReplaceAll(line, "NAME", name)), Timeout: 5 * time.Second})
	}
	if running := r.Running(name); len(running) > 0 {
		task := running[0].Labels[play.TaskLabel]
		shoal(r, "service", "logs", task)
		shoal(r, "exec", task, "echo", "hello")
	}
}

func drawSpecial(d *play.Draft) (story.Args, bool) {
	return withOneOf(d, story.NewArgs("name", "special", "image", "web:1"),
		[]any{"shoal.network-mode", "none"},
		[]any{"shoal.runtime", "runc"},
		[]any{"shoal.privileged", true, "shoal.host-namespaces", "pid"},
		[]any{"shoal.devices", "/dev/null"},
		[]any{"shoal.gpus", "all"},
		[]any{"endpoint-mode", "dnsrr", "network", "app-network"},
	), true
}

// createSpecial creates a service with unusual container settings, and removes it again. The cluster refuses some of
// them unless it allows privileged services.
func (a *area) createSpecial(r *play.Run, step story.Args) {
	a.create(r, step)
	remove(r, step)
}
