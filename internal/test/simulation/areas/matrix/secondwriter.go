package matrix

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// addSecondWriter gives the app one more replica. If the app has one replica, the deployment and "service scale" must be
// refused until the user has done what the error says.
func addSecondWriter(t *trial) {
	next, had := t.newRelease(), t.project.replicas
	if had > 1 {
		t.project.scale(had + 1)
		t.deploy(next)
		return
	}
	t.project.scale(2)
	refused := t.Shoal(t.asDeveloper(t.publish(next, "main")...)...)
	t.project.scale(1)
	t.expectSecondWriterRefused("the deployment of a second replica", refused)
	scale := t.asDeveloper("service", "scale", production.service("app")+"=2")
	if t.project.sleeps {
		scale = t.asDeveloper("service", "update", "--autoscale", "0-2", production.service("app"))
	}
	t.expectSecondWriterRefused("the change of the service", t.Shoal(scale...))
	t.expectServing(production, t.deployed)

	for _, advice := range regexp.MustCompile(`run "shoal (volume update [^"]+)"`).FindAllStringSubmatch(refused.Stdout+refused.Stderr, -1) {
		t.administer(strings.Fields(advice[1])...)
	}
	for key := range t.project.compose.at("volumes") {
		t.project.compose.at("volumes", key, "labels")[api.VolumeOverlapLabel] = "true"
	}
	t.project.scale(2)
	t.deploy(next)
}

func (t *trial) expectSecondWriterRefused(what string, outcome world.Outcome) {
	t.expectExit(what, outcome, 1)
	if !strings.Contains(outcome.Stderr, api.VolumeOverlapLabel+"=true") {
		t.failf("%s must name the label %s: %s", what, api.VolumeOverlapLabel, outcome)
	}
}

// scale sets the highest number of the app's replicas.
func (p *project) scale(replicas int) {
	p.replicas = replicas
	p.app().at("deploy")["replicas"] = replicas
	if p.sleeps {
		p.labels()["shoal.autoscale"] = fmt.Sprint("0-", replicas)
	}
}
