package matrix

import (
	"errors"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
)

// sourceQuestions are about a version that may not be the one that the user means.
var sourceQuestions = []question{
	{
		name: "failed-lookup",
		prepare: func(p *project) {
			if p.method != fromGit { // A commit asks for the newest image by default.
				p.app()["pull_policy"] = "always"
			}
		},
		cause:    func(t *trial) { t.Registry.SetDown(true) },
		command:  func(t *trial) []string { return t.publish(t.deployed, "main") },
		messages: []string{"cannot look up image", "try again"},
		fix:      endRegistryOutage,
	},
	{
		name:     "other-folder",
		isLocal:  true,
		prepare:  func(p *project) { p.compose["name"] = production.name },
		cause:    func(t *trial) { t.project.folder = "copy" },
		messages: []string{"was deployed from another folder", `add "--project-name shop"`},
		fix:      func(t *trial) { t.develop(append(t.publish(t.deployed, "main"), "--project-name", production.name)...) },
	},
	{
		name:    "untried-canary",
		isLocal: true,
		// The app has one writer, and so can have no canary.
		prepare: func(p *project) {
			p.compose.at("services")["web"] = object{"image": sidecarPlaceholder, "restart": "always"}
			p.compose.at("services", "web", "deploy", "labels")["shoal.http"] = "web.test"
		},
		cause: func(t *trial) {
			t.develop("service", "update", "--detach", "--canary", "10%", "--env-add", engine.AppVariable+"=ready=20s", production.service("web"))
		},
		command:  func(*trial) []string { return promoteCanary },
		messages: []string{"is running its present version", "Wait until the canary runs"},
		fix: func(t *trial) {
			time.Sleep(30 * time.Second)
			t.develop(promoteCanary...)
		},
	},
}

var promoteCanary = []string{"service", "update", "--promote", production.service("web")}

// endRegistryOutage requires that a commit is deployed without a command, although the outage has outlasted its first retry.
func endRegistryOutage(t *trial) {
	time.Sleep(3 * time.Minute)
	t.Registry.SetDown(false)
	if t.project.method != fromGit {
		return
	}
	t.await(3*pollLimit, func() error {
		if g, ok := t.State().GitStacks.One(store.ByName, production.name); !ok || g.Last.State != api.GitDeployed {
			return errors.New("the commit is not deployed after the outage of the registry")
		}
		return nil
	})
}
