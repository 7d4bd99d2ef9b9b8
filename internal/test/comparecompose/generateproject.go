package comparecompose

import (
	"fmt"
	"strconv"

	"github.com/shoal-cluster/shoal/internal/test/comparecompose/probe"
)

// values are values of "environment" that a loader or an orchestrator could misread. The value nil takes the variable
// from the project.
var values = []any{
	"plain", "two words", "", nil, 42, true, "007", "a=b", "pa$$word", "{{.Node.ID}}", "größe", "first\nsecond", " padded ", `"quoted"`,
	"${MODE}", "${UNSET:-fallback}", "${MODE:+set}", "${UNSET}", "${COMPOSE_PROJECT_NAME}", "${UNSET:-${MODE}}", "http://db:8080/a?b#c",
}

// envFileLines are the lines of app.env.
var envFileLines = []string{
	"APP_FILE=plain", `APP_FILE="two words" # comment`, "export APP_FILE='$literal'", "APP_FILE=${MODE}-x", "APP_FILE=", `APP_FILE="a\nb"`,
	"APP_A=from the file", "APP_B",
}

const dockerfile = "ARG BASE\nFROM ${BASE}\nCOPY built /built\n"

// newProject chooses the first version of the project. Containers are what a sequence costs, so most projects have two.
func (g *generator) newProject() {
	g.project = project{name: g.sequence.Project, texts: map[string]string{".env": "MODE=production\nAPP_B=from .env\n"}}
	g.addService(web)
	if g.chance(75) {
		g.addDatabase()
	}
	if g.project.find(db) == nil || g.chance(15) {
		g.addService(worker)
	}
	if g.chance(12) {
		g.addService(admin).profile = "tools"
	}
	if g.chance(15) {
		g.project.override = map[string]any{"APP_A": "from the override file", "APP_C": g.value()}
	}
	g.chooseImageOfWeb()
	g.chooseNetworks()
}

// addService adds a service with random settings. The result is valid until the next call.
func (g *generator) addService(name string) *service {
	s := service{
		name:      name,
		image:     appV1,
		env:       map[string]any{"APP_A": g.value(), "APP_B": g.value()},
		dependsOn: map[string]dependency{},
		fields:    map[string]any{},
	}
	g.addNames(name, g.project.containerName(name, 1))
	if name == worker {
		s.command = []string{"work"}
	}
	if name == web && g.chance(70) {
		s.ports = []string{g.publishedPort()}
	}
	if name != db {
		g.chooseFiles(&s)
	}
	g.chooseStorage(&s)
	g.chooseProcess(&s)
	if s.isScalable() && g.chance(20) {
		s.replicas = 2
		g.addNames(g.project.containerName(name, 2))
	}
	g.project.services = append(g.project.services, s)
	return g.project.find(name)
}

func (g *generator) value() any { return pick(g, values...) }

// publishedPort returns a port mapping that no other sequence uses at the same time.
func (g *generator) publishedPort() string {
	port := 10000 + g.sequence.Seed%2000*10 + len(g.sequence.Ports)
	g.sequence.Ports = append(g.sequence.Ports, port)
	return pick(g, "", "", "", "", "127.0.0.1:") + strconv.Itoa(port) + ":" + probe.Port
}

func (g *generator) chooseFiles(s *service) {
	use := func(path string) {
		if g.project.texts[path] == "" {
			g.project.texts[path] = "first " + path + "\n"
		}
	}
	if g.chance(20) {
		s.mounts = append(s.mounts, "./"+confFile+":/etc/app.conf"+pick(g, ":ro", ""))
		use(confFile)
	}
	if g.chance(15) {
		s.mounts = append(s.mounts, "./site:/site"+pick(g, ":ro", ""))
		use(siteFile)
	}
	if g.chance(15) {
		s.secret = true
		use(secretFile)
	}
	if g.chance(10) {
		s.config = true
		use(configFile)
	}
	if g.chance(25) {
		s.envFile = "app.env"
		g.project.texts[s.envFile] = pick(g, envFileLines...) + "\n" + pick(g, envFileLines...) + "\n"
	}
}

func (g *generator) chooseStorage(s *service) {
	switch {
	case s.name == db:
		s.volume = "dbdata"
	case g.chance(25):
		s.volume = "uploads" // Services that choose it share it.
	}
	switch n := g.random.IntN(100); {
	case n < 15:
		s.mounts = append(s.mounts, "/cache")
	case n < 27:
		s.image = storeV1
	case n < 40:
		s.mounts = append(s.mounts, "./"+s.name+"-data:/store")
	}
}

func (g *generator) chooseProcess(s *service) {
	setIf(s.fields, "restart", pick(g, "always", "unless-stopped", "on-failure", "no"), g.chance(40))
	setIf(s.fields, "user", pick(g, "1000", "1000:2000"), g.chance(10))
	setIf(s.fields, "working_dir", "/scratch", g.chance(10))
	setIf(s.fields, "hostname", "host-"+s.name, g.chance(8))
	if g.chance(12) {
		name := g.project.chosenName(s.name)
		s.fields["container_name"] = name
		g.addNames(name)
	}
}

// addDatabase adds db, and chooses how web depends on it.
func (g *generator) addDatabase() {
	database := g.addService(db)
	front := g.project.find(web)
	if g.chance(15) {
		database.included = true
		database.env["APP_C"] = "${INCLUDED}-${MODE}"
		database.ports = []string{"${MAPPING}"}
		g.project.texts["included/.env"] = "INCLUDED=own\nMODE=included\nMAPPING=" + g.publishedPort() + "\n"
	}
	switch n := g.random.IntN(100); {
	case n < 30:
		front.dependsOn[db] = dependency{Condition: "service_started", Restart: g.chance(30)}
	case n < 37:
		database.healthPeer = "127.0.0.1"
		front.dependsOn[db] = dependency{Condition: "service_healthy"}
	case n < 42:
		database.healthPeer, front.healthPeer = web, db
	case n < 70:
		front.dependsOn[migrate] = dependency{Condition: "service_completed_successfully"}
		g.project.services = append(g.project.services, service{
			name:      migrate,
			image:     appV1,
			command:   []string{"migrate", db},
			env:       map[string]any{"APP_A": g.value()},
			dependsOn: map[string]dependency{db: {Condition: "service_started"}},
			fields:    map[string]any{},
		})
	}
}

// chooseImageOfWeb lets web be built, or use a tag that moves.
func (g *generator) chooseImageOfWeb() {
	front := g.project.find(web)
	n := g.random.IntN(100)
	if n >= 40 {
		return
	}
	g.next.Push = map[string]string{g.movingTag(): front.image}
	g.movingImage, front.image = front.image, g.movingTag()
	if n < 10 {
		front.built = true
		g.project.texts["app/Dockerfile"] = dockerfile
		g.project.texts[builtFile] = "first build of " + g.project.name + "\n"
	}
}

func (g *generator) movingTag() string { return g.project.name + ":latest" }

func (g *generator) chooseNetworks() {
	p := &g.project
	front, database := p.find(web), p.find(db)
	switch n := g.random.IntN(100); {
	case n < 8:
		p.external = p.name + "-shared"
		front.networks = []string{"shared"}
		g.addNames(neighbor)
	case database == nil || database.included:
	case n < 20:
		network := fmt.Sprintf("10.%d.%d.", 128+g.sequence.Seed/250%60, g.sequence.Seed%250)
		p.subnet, database.address = network+"0/24", network+"53"
		front.env["APP_C"] = database.address
		g.addNames(database.address)
	case n < 32:
		database.alias = "database"
		g.addNames(database.alias)
	case n < 44:
		database.networks, database.isolated = []string{"back"}, true
		front.networks = []string{"back"}
		if setup := p.find(migrate); setup != nil {
			setup.networks, setup.isolated = []string{"back"}, true
		}
	}
}
