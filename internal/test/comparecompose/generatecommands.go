package comparecompose

import (
	"slices"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
)

const enableProfile = "COMPOSE_PROFILES=tools"

// up deploys the whole project.
func (g *generator) up(flags ...string) {
	g.compose("up", nil, slices.Concat([]string{"-d"}, flags)...)
	g.deployed = true
}

func (g *generator) upWithOptions() {
	var build []string
	if g.project.find(web).built {
		build = g.optional(70, "--build")
	}
	switch n := g.random.IntN(100); {
	case n < 40:
		g.up(build...)
	case n < 48:
		g.up(append(build, "--wait")...)
	case n < 58:
		g.up(append(build, "--remove-orphans")...)
	case n < 65:
		g.up(append(build, "--force-recreate")...)
	case n < 73:
		g.up(append(build, "-V")...)
	case n < 80:
		g.next.Env = []string{pick(g, "MODE=shell", "APP_B=from the shell", enableProfile)}
		g.up(build...)
		g.deployed = false
	case n < 84:
		g.up("--no-recreate")
		g.deployed = false
	default:
		s := g.someServer()
		targets := []string{s.name}
		// shoal reports success only for a healthy service, and the peer of its health check may be stopped.
		if !g.deployed && g.project.find(s.healthPeer) != nil {
			targets = append(targets, s.healthPeer)
		}
		g.compose("up", targets, slices.Concat([]string{"-d"}, build, g.optional(40, "--no-deps"))...)
		g.deployed = false
	}
}

// edit changes the project's files.
func (g *generator) edit() {
	p, s := &g.project, g.someServer()
	switch n := g.random.IntN(100); {
	case n < 12:
		s.env[pick(g, "APP_A", "APP_B", "APP_D")] = g.value()
	case n < 16:
		delete(s.env, "APP_A")
	case n < 24:
		p.texts[".env"] = "MODE='" + g.unique() + "'\nAPP_B=" + g.unique() + "\n"
	case n < 38 && s.image != g.movingTag():
		s.image = otherVersion[s.image]
	case n < 62:
		g.editText()
	case n < 70 && s.volume != "":
		s.volume = map[string]string{"dbdata": "dbdata2", "dbdata2": "dbdata", "uploads": "files"}[s.volume]
	case n < 76 && len(s.ports) > 0 && !s.included:
		s.ports = []string{g.publishedPort()}
	case n < 82 && s.isScalable():
		s.replicas = 1 + s.replicas%2
		g.addNames(p.containerName(s.name, 2))
	case n < 92 && p.find(worker) == nil:
		g.addService(worker)
	case n < 92:
		p.services = slices.DeleteFunc(p.services, func(s service) bool { return s.name == worker })
	case p.find(migrate) != nil:
		p.find(migrate).env["APP_D"] = g.unique()
	default:
		s.env["APP_D"] = g.unique()
	}
}

var otherVersion = map[string]string{appV1: appV2, appV2: appV1, storeV1: storeV2, storeV2: storeV1}

// editText changes a file that containers or builds read.
func (g *generator) editText() {
	var paths []string
	for _, path := range []string{confFile, siteFile, secretFile, configFile, builtFile, "app.env"} {
		if g.project.texts[path] != "" {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		g.someServer().env["APP_D"] = g.unique()
		return
	}
	g.project.texts[pick(g, paths...)] = "APP_FILE=" + g.unique() + " of " + g.project.name + "\n"
}

// newImage moves the tag that web runs, or that it is built from, to another image.
func (g *generator) newImage() {
	front := g.project.find(web)
	g.movingImage = otherVersion[g.movingImage]
	g.next.Push = map[string]string{g.movingTag(): g.movingImage}
	switch n := g.random.IntN(3); {
	case g.chance(55):
		g.upgradeWithDown()
	case front.built && n == 0:
		g.compose("build", nil, "--pull")
		g.up()
	case front.built:
		g.next.Pull = g.movingTag()
		g.up("--build")
	case n == 0:
		g.up("--pull", "always")
	default:
		if n == 1 {
			g.up() // Without a pull, the old image stays.
		}
		g.compose("pull", nil)
		g.up()
	}
}

// upgradeWithDown removes web after its tag has moved, and creates it again with the new image, or first with the old one.
func (g *generator) upgradeWithDown() {
	fetch := func() { g.compose("pull", nil) }
	if g.project.find(web).built {
		fetch = func() { g.compose("build", nil, "--pull") }
	}
	remove := func() { g.compose("down", nil) }
	if g.chance(25) {
		remove = func() { g.compose("rm", []string{web}, "-f", "-s") }
	}
	// Without a volume, "down" removes the releases, and the next "up" looks up the tag.
	hasVolume := slices.ContainsFunc(g.project.services, func(s service) bool { return s.volume != "" && s.profile == "" })
	if hasVolume && g.deployed && g.chance(70) {
		remove()
		g.up()
	}
	for _, add := range pick(g, []func(){remove, fetch}, []func(){fetch, remove}) {
		add()
	}
	g.up()
}

func (g *generator) stopAndStart() {
	targets := g.someTargets()
	verb := pick(g, "stop", "stop", "kill", "restart", "rm")
	if verb == "rm" {
		g.compose(verb, targets, "-f", "-s")
	} else {
		g.compose(verb, targets)
	}
	if verb == "restart" {
		return
	}
	g.deployed = false
	if g.chance(30) {
		pick(g, g.query, g.execOrCopy)()
	}
	switch n := g.random.IntN(100); {
	case n < 45 && verb != "rm":
		g.compose("start", targets)
	case n < 85:
		g.up()
	}
}

func (g *generator) downAndUp() {
	g.compose("down", nil, slices.Concat(g.optional(35, "-v"), g.optional(30, "--remove-orphans"))...)
	if g.chance(40) {
		g.edit()
	}
	g.up()
}

func (g *generator) scale() {
	s := g.someServer()
	if !s.isScalable() {
		g.query()
		return
	}
	g.addNames(g.project.containerName(s.name, 2))
	setting := s.name + pick(g, "=2", "=2", "=1", "=0")
	if g.chance(50) {
		g.up("--scale", setting)
	} else {
		g.next.verb, g.next.targets = "scale", []string{s.name}
		g.emit("compose", "scale", setting)
	}
	g.deployed = false
}

// processFlags returns flags that "run" and "exec" have in common, and chooses the command's input.
func (g *generator) processFlags() []string {
	g.next.Stdin, g.next.Output = pick(g, "", "a dump\nof two lines\n"), outputReport
	return slices.Concat([]string{"-T"}, g.optional(30, "-e", "APP_A=from a flag"), g.optional(15, "-w", "/data"), g.optional(15, "-u", "7:8"))
}

func (g *generator) runOneOff() {
	s := g.someServer()
	flags := append(g.processFlags(), "--rm")
	command := []string{"show", pick(g, "0", "0", "3")}
	switch {
	case s.address != "":
		s = g.project.find(web) // A second container cannot have the same address.
	case g.chance(25):
		flags = append(flags, "--no-deps")
	case s.name == web && len(s.dependsOn) > 0:
		command = append(command, db)
	}
	g.next.verb, g.next.targets = "run", []string{s.name}
	g.emit(slices.Concat([]string{"compose", "run"}, flags, []string{s.name}, command)...)
}

func (g *generator) execOrCopy() {
	name := g.someServer().name
	g.next.verb, g.next.targets = "cp", []string{name}
	switch n := g.random.IntN(100); {
	case n < 20:
		g.project.texts["upload.txt"] = g.unique() + "\n"
		g.emit("compose", "cp", "upload.txt", name+":"+probe.Scratch+"/upload")
	case n < 35:
		g.next.Output = outputFile
		g.emit("compose", "cp", name+":/version", copiedFile)
	default:
		g.next.verb = "exec"
		g.emit(slices.Concat([]string{"compose", "exec"}, g.processFlags(), []string{name, "/probe", "show", pick(g, "0", "0", "3")})...)
	}
}

// query adds a command that changes nothing.
func (g *generator) query() {
	g.next.Output = outputLines
	switch n := g.random.IntN(100); {
	case n < 15:
		g.compose("ps", nil, "--services", "--status", "running")
	case n < 45:
		g.next.Output = outputStates
		g.compose("ps", nil, slices.Concat([]string{"--format", "json"}, g.optional(50, "-a"))...)
	case n < 60:
		g.compose("config", nil, pick(g, "--services", "--volumes", "--profiles", "-q"))
	case n < 75:
		g.next.Output = outputPort
		g.next.verb, g.next.targets = "port", []string{web}
		g.emit("compose", "port", web, probe.Port)
	case n < 90:
		g.compose("logs", []string{g.someServer().name}, "--no-log-prefix")
	default:
		g.next.Output = outputIgnored
		g.compose(pick(g, "top", "images"), nil)
	}
}
