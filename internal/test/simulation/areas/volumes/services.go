package volumes

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// commandTimeout is how long the operator watches a command.
const commandTimeout = 30 * time.Second

// run runs a command on a manager.
func run(r *play.Run, args ...string) world.Outcome {
	return r.Manager().Run(world.Command{Args: args, Timeout: commandTimeout})
}

// flags returns the command line flags for those of the named arguments that a step has.
func flags(args story.Args, names ...string) (words []string) {
	for _, name := range names {
		switch {
		case args.Get(name) == "true":
			words = append(words, "--"+name)
		case args.Has(name):
			words = append(words, "--"+name+"="+args.Get(name))
		}
	}
	return words
}

// sometimes adds an argument with a probability.
func sometimes(d *play.Draft, args story.Args, probability float64, key string, values ...any) story.Args {
	if !d.Chance(probability) {
		return args
	}
	return args.With(key, play.OneOf(d, values...))
}

func (a *area) serviceActions() []play.Action {
	return []play.Action{
		{Name: "db-create", Weight: 1, Draw: a.drawDatabase, Do: a.createDatabase},
		{Name: "db-restart", Weight: 3, Draw: drawRestart, Do: restartDatabase},
		{Name: "db-replace", Weight: 3, Draw: a.drawReplacement, Do: a.replaceDatabase},
		{Name: "db-reader", Weight: 3, Draw: drawReader, Do: runReader},
		{Name: "db-share", Weight: 4, Draw: a.drawSharing, Do: share},
		{Name: "db-stay", Do: stay},
	}
}

func (a *area) begin(d *play.Draft) { a.addDatabase(d, d.Between(2*time.Second, 15*time.Second)) }

// addDatabase adds the steps that create a database, and let it run for a while.
func (a *area) addDatabase(d *play.Draft, wait time.Duration) {
	args, _ := a.drawDatabase(d)
	d.Add("db-create", args)
	d.AddStep(story.Step{Wait: wait, Action: "wait"})
	// A move must take the other mounts of a service along, or say that it cannot.
	if args.Has("mounts") && hasSeveralHosts(d) && d.Chance(0.7) {
		volume := d.Services[len(d.Services)-1].Volume
		addSoon(d, "volume-move", sometimes(d, story.NewArgs("volume", volume), 0.7, "all", true))
	}
}

func (a *area) drawDatabase(d *play.Draft) (story.Args, bool) {
	a.planned.services++
	s := play.Service{Name: fmt.Sprint("db", a.planned.services), Volume: fmt.Sprint("data", a.planned.services)}
	args := story.NewArgs("name", s.Name, "volume", s.Volume)
	if hasSeveralHosts(d) && d.Chance(0.65) {
		args = args.With("copies", play.OneOf(d, 2, 2, 2, 3))
		args = sometimes(d, args, 0.8, "copies.every", "10s", "20s")
		args = sometimes(d, args, 0.7, "copies.failover", "5s", "10s", "10s", "manual")
		args = sometimes(d, args, 0.1, "copies.limit", "100kB/s")
	}
	args = sometimes(d, args, 0.85, "large", true)
	args = sometimes(d, args, 0.45, "with", "start-first", "start-first", "sleep", "sleep", "stay", "exclusive")
	args = sometimes(d, args, 0.45, "mounts", "second", "second", "bind", "image", "image", "slots")
	args = sometimes(d, args, 0.3, "stop", "3s")
	args = sometimes(d, args, 0.15, "label", "home=true", "pause=false", "backup.before=echo", "backup.after=echo", "overlap=true", "trash=0")
	if args.Has("copies") && args.Get("with") != "stay" {
		args = sometimes(d, args, 0.35, "ha", true)
	}
	if args.Get("mounts") == "slots" {
		s.Volume += "-1"
	}
	if args.Has("copies") {
		a.planned.replicated = append(a.planned.replicated, s.Volume)
	}
	if args.Has("copies.every") {
		a.planned.replicatedOften = append(a.planned.replicatedOften, s.Volume)
	}
	if args.Has("large") {
		a.planned.large = append(a.planned.large, s.Volume)
	}
	if (args.Has("copies.failover") || args.Has("ha")) && args.Get("copies.failover") != "manual" {
		a.planned.failsOverSoon = append(a.planned.failsOverSoon, s.Volume)
	}
	d.Services = append(d.Services, s)
	return args, true
}

// createDatabase creates a service that writes to a volume.
func (a *area) createDatabase(r *play.Run, args story.Args) {
	name, volume := args.Get("name"), args.Get("volume")
	command := []string{"service", "create", "--detach", "--name", name}
	switch with := args.Get("with"); with {
	case "start-first":
		command = append(command, "--update-order", with)
	case "sleep":
		// Only a service that clients can reach may scale to zero.
		command = append(command, "--label", api.AutoscaleLabel+"=0-1", "--publish", "80")
	case "stay", "exclusive":
		command = append(command, "--label", api.SettingPrefix+with+"=true")
	}
	if args.Has("stop") {
		command = append(command, "--env", "SIM_APP=stop="+args.Get("stop"))
	}
	source, image := volume, r.Image("db:1")
	switch args.Get("mounts") {
	case "second":
		command = append(command, "--mount", "src="+volume+"-log,dst=/log")
	case "bind":
		command = append(command, "--mount", "type=bind,src="+r.Dir("bound-"+name)+",dst=/bound")
	case "image":
		r.Registry.Push("db:nested", outside.ImageSpec{App: "kind=db", Ports: []int{80}, Volumes: []string{"/data/tables"}})
		image = r.Registry.Host() + "/db:nested"
	case "slots":
		source, volume = volume+"-{{.Task.Slot}}", volume+"-1"
		command = append(command, "--replicas", "2")
	}
	a.edit(volume, func(l *ledger) { l.needsBallast = args.Bool("large") })
	givesHomes := assignsHomes(r.State())
	outcome := run(r, append(command, "--mount", "src="+source+",dst=/data"+volumeLabels(args), image)...)
	if outcome.OK() && givesHomes && assignsHomes(r.State()) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.promised[mountOf{strings.TrimSpace(outcome.Stdout), volume}] = true
	}
}

// volumeLabels returns the options of --mount for the labels that a step asks for.
func volumeLabels(args story.Args) (options string) {
	for _, arg := range args {
		switch {
		case strings.HasPrefix(arg.Key, "copies"), arg.Key == "ha":
			options += ",volume-label=" + api.SettingPrefix + arg.Key + "=" + arg.Value
		case arg.Key == "label":
			options += ",volume-label=" + api.SettingPrefix + arg.Value
		}
	}
	return options
}

// assignsHomes reports whether a new volume with one writer gets a home node by default.
func assignsHomes(view *store.View) bool {
	return view.Cluster() != nil && view.Cluster().AssignsVolumeHomes()
}

func drawRestart(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(func(s play.Service) bool { return hasVolume(s) && !s.Job && !s.Global })
	return restartArgs(d, s), ok
}

func restartArgs(d *play.Draft, s play.Service) story.Args {
	return story.NewArgs("name", s.Name, "how", play.OneOf(d, "update", "start-first", "stop"))
}

// restartDatabase replaces the task of a service, so that a new task shows which data the volume has.
func restartDatabase(r *play.Run, args story.Args) {
	switch name := args.Get("name"); args.Get("how") {
	case "stop":
		stopService(r, name)()
	case "start-first":
		run(r, "service", "update", "--detach", "--force", "--update-order", "start-first", name)
	default:
		run(r, "service", "update", "--detach", "--force", name)
	}
}

// stay asks that the task of a service keeps serving while its node is cut off.
func stay(r *play.Run, args story.Args) {
	run(r, "service", "update", "--detach", "--label-add", api.StayLabel+"=true", args.Get("name"))
}

// stopService stops a service until the returned function is called.
func stopService(r *play.Run, name string) (start func()) {
	end := r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: name})
	stopped := run(r, "service", "stop", name)
	return func() {
		// If a command has failed, its change may still arrive, or the service is still stopped.
		if run(r, "service", "start", "--detach", name).OK() && stopped.OK() {
			end()
		}
	}
}

func (a *area) drawReplacement(d *play.Draft) (story.Args, bool) {
	old, ok := d.Service(func(s play.Service) bool { return hasVolume(s) && s.Stack == "" })
	if !ok {
		return nil, false
	}
	a.planned.services++
	s := play.Service{Name: fmt.Sprint("db", a.planned.services), Volume: old.Volume}
	d.Forget(func(s play.Service) bool { return s == old })
	d.Services = append(d.Services, s)
	args := story.NewArgs("old", old.Name, "name", s.Name, "volume", s.Volume)
	if a.planned.isReplicated(s) {
		args = args.With("copies", 2).With("copies.every", "10s")
	}
	args = sometimes(d, args, 0.4, "rm", "data", "data", "keep-data", "force")
	if args.Has("rm") {
		a.planned.destroyed(s)
	}
	return args, true
}

// replaceDatabase removes a service, and creates another one with the same volume. With "rm", the volume is removed
// in between.
func (a *area) replaceDatabase(r *play.Run, args story.Args) {
	r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: args.Get("old")}) // The name is not used again.
	if !run(r, "service", "rm", args.Get("old")).OK() {
		return
	}
	if args.Has("rm") {
		removeVolume(r, args.Get("volume"), args.Get("rm"))
	}
	a.createDatabase(r, args)
}

// removeVolume removes a volume, and checks what happens to its data. The parameter how is "data", "keep-data" or "force".
func removeVolume(r *play.Run, volume, how string) {
	home, command := homeOf(r, volume), []string{"volume", "rm", volume}
	if home == nil {
		return
	}
	if how != "data" {
		command = append(command, "--"+how)
	}
	before := recordsOn(home, volume)
	outcome := run(r, command...)
	if !outcome.OK() || r.Facts.HeldSince(outcome.Began, play.Fact{Kind: play.StateReplaced}) {
		return
	}
	if gone := missing(before, recordsOn(home, volume)); how == "data" && len(gone) < len(before) && home.Node() != nil {
		r.Violationf(dataChecker, "volume rm reports success, but %s still has the data of volume %s", home.Name, volume)
	}
}

func drawReader(d *play.Draft) (story.Args, bool) {
	s, ok := d.Service(hasVolume)
	if !ok || !hasSeveralHosts(d) {
		return nil, false
	}
	d.AddStep(story.Step{Action: "db-reader", Args: story.NewArgs("volume", s.Volume, "for", d.Between(18*time.Second, 28*time.Second)), Background: true})
	d.AddStep(story.Step{Wait: d.Between(3*time.Second, 7*time.Second), Action: "volume-move", Args: story.NewArgs("volume", s.Volume, "all", true)})
	return nil, false
}

// runReader runs a global service that reads a volume for a while, as a backup agent would.
func runReader(r *play.Run, args story.Args) {
	name := "reader-" + args.Get("volume")
	mount := "src=" + args.Get("volume") + ",dst=/data,readonly"
	if homeOf(r, args.Get("volume")) == nil {
		return
	}
	if !run(r, "service", "create", "--detach", "--name", name, "--mode", "global", "--mount", mount, r.Image("web:1")).OK() {
		return
	}
	time.Sleep(cmp.Or(args.Duration("for"), commandTimeout))
	r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: name})
	run(r, "service", "rm", name)
}
