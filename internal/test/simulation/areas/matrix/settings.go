package matrix

import "github.com/shoal-cluster/shoal/internal/test/simulation/engine"

// setting is one way to configure or to deploy the app.
type setting struct {
	name  string
	apply func(*project)
}

// settings are applied in this order. The mounts come first, because later settings refer to them.
var settings = []setting{
	{"volume", (*project).mountVolume},
	{"anonymous-volume", func(p *project) { p.mount("", privateDir+"anonymous") }},
	{"image-volume", func(p *project) {
		p.imageVolumes = []string{privateDir + "image"}
		p.data = append(p.data, privateDir+"image")
	}},
	{"directory", func(p *project) { p.mount("./uploads", "/uploads") }},
	{"written-files", func(p *project) {
		p.files["site/index.html"] = "Welcome"
		p.mount("./site", "/site")
	}},
	{"host-path", func(p *project) {
		const path = engine.LocalPaths + "/media"
		p.mount(path, "/media")
		p.privileges = append(p.privileges, "bind:"+path)
	}},
	{"bound-volume", func(p *project) {
		const path = engine.LocalPaths + "/bound"
		p.compose.at("volumes", "bound")["driver_opts"] = object{"type": "none", "o": "bind", "device": path}
		p.mount("bound", "/bound")
		p.hostDirs = append(p.hostDirs, path)
		p.privileges = append(p.privileges, "volume-options", "bind:"+path)
	}},
	{"nfs", func(p *project) {
		p.compose.at("volumes", "nfs")["driver_opts"] = object{"type": "nfs", "o": "addr=files.test", "device": ":" + exportPlaceholder}
		p.compose.at("volumes", "nfs").at("labels")["shoal.restore-points"] = "never" // No restore point can have a share.
		p.mount("nfs", externalDir+"nfs")
		p.privileges = append(p.privileges, "volume-options")
		p.mountVolume()
	}},
	{"read-only-files", func(p *project) {
		p.addReleaseFile("app.conf", "/etc/app.conf")
		p.app().add("volumes", "./app.conf:/etc/app.conf:ro")
		p.addReleaseFile("key.txt", "/run/secrets/key")
		p.compose.at("secrets", "key")["file"] = "./key.txt"
		p.app().add("secrets", "key")
		p.addReleaseFile("motd.txt", "/motd")
		p.compose.at("configs", "motd")["file"] = "./motd.txt"
		p.app().add("configs", "motd")
	}},
	{"tmpfs", func(p *project) { p.app().add("volumes", object{"type": "tmpfs", "target": "/cache"}) }},

	{"replicas", func(p *project) { p.replicas = 2 }},
	{"worker", func(p *project) {
		p.mountVolume()
		p.writers = append(p.writers, "worker")
		p.compose.at("services")["worker"] = object{"command": "work", "volumes": []any{"data:/data"}}
	}},
	{"copies", func(p *project) { p.labelVolume("shoal.copies", "2") }},
	{"ha", func(p *project) { p.labelVolume("shoal.ha", "true") }},
	{"before", func(p *project) {
		p.labels()["shoal.before"] = engine.AppCommand + " kind=job"
		p.checks = append(p.checks, checkMigrated)
	}},
	{"sidecar", func(p *project) {
		p.compose.at("services")["sidecar"] = object{
			"image":        sidecarPlaceholder,
			"restart":      "always",
			"network_mode": "service:app",
			"environment":  object{engine.AppVariable: "port=9000"},
		}
		p.checks = append(p.checks, checkSidecar)
	}},
	{"sleep", func(p *project) { p.sleeps = true }},
	{"variables", func(p *project) {
		p.setupCommands = append(p.setupCommands, []string{"env", "set", "--stack", production.name, "--generate", "PASSWORD"})
		p.app().at("environment")["PASSWORD"] = "${PASSWORD:?}"
		p.checks = append(p.checks, checkPassword)
	}},
	{"build", func(p *project) { p.isBuilt = true }},
	{"git", func(p *project) { p.method = fromGit }},
	{"stack-file", func(p *project) {
		p.method = fromStackFile
		p.labels()["shoal.restore-points"] = "auto" // Only Compose projects get restore points by default.
	}},
	{"token", func(p *project) { p.usesToken = true }},
}

// combination has all settings but some.
type combination struct {
	name    string
	without []string
}

// combinations never have a Swarm stack file, which cannot have the relative mounts of a Compose project.
var combinations = []combination{
	{"all", []string{"stack-file"}},
	// A sleeping app wakes with one replica, and git replaces "shoal up", so this combination has neither.
	{"all-many-writers", []string{"stack-file", "ha", "sleep", "git"}},
	{"all-one-writer", []string{"stack-file", "replicas", "worker", "before"}},
}
