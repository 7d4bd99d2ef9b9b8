package planner

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestGenerationsOfAnonymousVolumes(t *testing.T) {
	const file = "services: {web: {image: x, volumes: [/modules]}}"
	choose := func(p *planner) (volume compose.AnonymousVolume, warnings []string) {
		op := Operation{StackObject: api.StackObject{Name: "shop_web"}, Service: &p.stack.Services[0]}
		warnings = p.chooseAnonymousVolumes(op)
		volume, _ = compose.AnonymousVolumeOf(op.Service.Spec.TaskTemplate.ContainerSpec.Mounts[0])
		return volume, warnings
	}
	first, warnings := choose(plannerFor(t, withVolumes(), file))
	if first.Generation != "" || len(warnings) > 0 {
		t.Errorf("a new service gets %+v, with %q", first, warnings)
	}
	renewing := plannerFor(t, fakeCluster{}, file)
	renewing.RenewAnonymousVolumes = []string{"web"}
	renewed, _ := choose(renewing)
	if renewed.Generation == "" {
		t.Fatal("the volume was not renewed")
	}
	next := plannerFor(t, fakeCluster{}, file)
	next.generations = currentGenerations(map[string]swarm.Service{"shop_web": {Spec: renewing.stack.Services[0].Spec}})
	if kept, warnings := choose(next); kept != renewed || len(warnings) > 0 {
		t.Errorf("the next deployment gets %+v, with %q", kept, warnings)
	}

	// After "shoal down", the service returns to the volume that it had last, although a reverted deployment made a newer one.
	volume := func(generation, target string) api.VolumeStatus {
		return api.VolumeStatus{Name: first.Prefix + generation + "1", Stack: "shop", LastMounts: []api.LastMount{{Service: "shop_web", Target: target}}}
	}
	leader := withVolumes(volume("", ""), volume("rffffff-", ""), volume(renewed.Generation, "/modules"))
	if back, warnings := choose(plannerFor(t, leader, file)); back != renewed || len(warnings) != 1 {
		t.Errorf("after a removal, the service gets %+v, with %q", back, warnings)
	}

	// A volume that the file names is mounted as it is written.
	for _, name := range []string{first.Prefix + "1", first.Prefix + "rffffff-1"} {
		p := plannerFor(t, leader, "services: {web: {image: x, volumes: ['old:/modules']}}\nvolumes: {old: {external: true, name: "+name+"}}")
		if got, _ := choose(p); got.Source() != name {
			t.Errorf("the external volume %s becomes %s", name, got.Source())
		}
	}
}

func TestStepRunsAgainForNewDependency(t *testing.T) {
	const file = `
services:
  db: {image: x, volumes: ["data:/data"]}
  other: {image: x}
  pool: {image: x, depends_on: [db]}
  step: {image: x, depends_on: [pool]}
volumes: {data: }`
	ran := time.Now()
	for name, c := range map[string]struct {
		renewed string
		created time.Duration
		data    api.DataType
		state   swarm.TaskState
		again   bool
	}{
		"nothing is new":            {renewed: "shop_other", created: -time.Hour, state: swarm.TaskStateComplete},
		"an indirect dependency":    {renewed: "shop_db", created: -time.Hour, state: swarm.TaskStateComplete, again: true},
		"a volume that is newer":    {created: time.Hour, state: swarm.TaskStateComplete, again: true},
		"a recorded host path":      {created: time.Hour, data: api.DataHostPath, state: swarm.TaskStateComplete},
		"a service that is no step": {renewed: "shop_db", created: time.Hour, state: swarm.TaskStateRunning},
	} {
		volume := api.VolumeStatus{Name: "shop_data", Stack: "shop", Services: []string{"shop_db"}, Type: c.data, CreatedAt: ran.Add(c.created)}
		p := plannerFor(t, withVolumes(volume), file)
		p.renewed = map[string]bool{c.renewed: true}
		p.had = map[string]swarm.Service{"shop_db": {Spec: p.stack.Services[0].Spec}}
		seen := health.Observation{Tasks: []swarm.Task{{ID: "task", Status: swarm.TaskStatus{State: c.state, Timestamp: ran}}}}
		if why := p.stepReason(Operation{Service: &p.stack.Services[3]}, seen); (why != "") != c.again {
			t.Errorf("%s: %q", name, why)
		}
	}
}

func TestFixedAddressesThatAreNotAvailable(t *testing.T) {
	const networks = "\nnetworks: {default: {ipam: {config: [{subnet: 172.28.0.0/24}]}}}"
	at := func(addr string) string { return "image: x, networks: {default: {ipv4_address: " + addr + "}}" }
	for _, c := range []struct {
		services         string
		exists           bool
		warning, refusal string
	}{
		{services: "a: {" + at("172.28.0.2") + "}"},
		{services: "a: {" + at("172.28.0.1") + "}", warning: "reserved"},
		{services: "a: {" + at("172.29.0.2") + "}", warning: "not in a subnet"},
		{services: "a: {" + at("172.29.0.2") + "}, b: {image: x, dns: 172.29.0.2}", refusal: "service b uses"},
		{services: "a: {" + at("172.28.0.2") + "}, b: {" + at("172.28.0.2") + "}", warning: "shop_a asks for it"},
		{services: "a: {" + at("172.28.0.2") + ", deploy: {endpoint_mode: dnsrr}}", warning: "dnsrr"},
		{services: "a: {" + at("172.28.0.2") + "}", exists: true, warning: "service shop_b has it"},
		{services: "a: {" + at("172.28.0.2") + "}, b: {" + at("172.28.0.3") + "}", exists: true},
	} {
		p := plannerFor(t, fakeCluster{}, "services: {"+c.services+"}"+networks)
		if c.exists {
			p.state.Networks = []network.Summary{{ID: "id", Name: "shop_default", Scope: "swarm", Driver: "overlay", IPAM: *p.stack.Networks[0].Options.IPAM}}
			p.state.Networks[0].Services = map[string]network.ServiceInfo{"shop_b": {VIP: "172.28.0.2"}}
		}
		refusal := ""
		p.checkFixedAddresses()
		if err := p.result.Refused(); err != nil {
			refusal = err.Error()
		}
		matches := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if warning := strings.Join(p.result.FileWarnings, "\n"); !matches(warning, c.warning) || !matches(refusal, c.refusal) {
			t.Errorf("%s: warning %q, refusal %q", c.services, warning, refusal)
		}
	}
}
