package decide

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

// revertOf returns the revert of an update of all images. A service is described as "NAME IMAGE FACT...". A fact is
// "/VOLUME", ">DEPENDENCY", "built", "public", "failed" (and rolled back), or "crashed" (after the deployment's success).
func revertOf(services ...string) Revert {
	r := Revert{
		Checkpoint: &Checkpoint{Target: RevertTarget{IsWholeStack: true}, Failure: &api.DeploymentError{}},
		After:      map[string][]api.Dependency{},
		Observed:   map[string]health.Observation{},
	}
	for _, text := range services {
		words := strings.Fields(text)
		name, facts := words[0], words[2:]
		version := func(tag string) swarm.ServiceSpec {
			spec := specWith(words[1] + ":" + tag)
			spec.Name = name
			box := spec.TaskTemplate.ContainerSpec
			for _, fact := range facts {
				if fact[0] == '/' {
					box.Mounts = append(box.Mounts, mount.Mount{Type: mount.TypeVolume, Source: fact[1:], Target: fact})
				}
			}
			if slices.Contains(facts, "built") {
				spec.Labels = map[string]string{api.BuildInputsLabel: "inputs"}
			}
			if slices.Contains(facts, "public") {
				spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
			}
			return spec
		}
		now := swarm.Service{Spec: version("2")}
		for _, fact := range facts {
			switch {
			case fact[0] == '>':
				r.After[name] = append(r.After[name], api.Dependency{Service: fact[1:]})
			case fact == "failed":
				now.Spec = version("1")
				r.Checkpoint.Failure.Services = []api.FailedService{{Name: name}}
			case fact == "crashed":
				r.HadSucceeded = true
				r.Checkpoint.Failure.Services = []api.FailedService{{Name: name}}
			}
		}
		r.Deployed = append(r.Deployed, compose.Service{Spec: version("2")})
		r.Whole.Services = append(r.Whole.Services, api.RollbackService{Spec: version("1"), Changes: !slices.Contains(facts, "failed")})
		r.Services = append(r.Services, api.ServiceWithReason{Service: now})
		r.Observed[name] = health.Observation{Service: now, Rollouts: api.Rollouts{{Result: api.RolloutSucceeded}}}
	}
	return r
}

func TestWhichServicesKeepTheirNewImage(t *testing.T) {
	for name, test := range map[string]struct {
		revert Revert
		want   string
	}{
		"shared uploads":                   {revertOf("web app /uploads", "worker app /uploads failed"), ""},
		"shared uploads and a late crash":  {revertOf("web app /uploads", "worker app /uploads crashed"), ""},
		"uploads of one service":           {revertOf("web app built /uploads", "worker app built failed"), ""},
		"a worker that returns":            {revertOf("web app built /uploads", "worker app built", "cache redis failed"), ""},
		"a late crash on its data":         {revertOf("web app built /uploads crashed"), ""},
		"data that the failed one mounts":  {revertOf("web app built /html", "proxy nginx /html failed"), ""},
		"an app that has succeeded":        {revertOf("cron app /html", "web app /html", "cache redis failed"), "cron web"},
		"a database":                       {revertOf("db pg /data", "web app /uploads failed"), "db"},
		"a database that crashes later":    {revertOf("db pg /data crashed", "web app"), "db"},
		"a backup with the same image":     {revertOf("db pg /data", "dump pg failed"), "db"},
		"a backup with the same data":      {revertOf("db pg /data", "copy restic /data failed"), "db"},
		"a built database with its backup": {revertOf("db pg built /data", "dump pg built /data failed", "web app >db"), "db"},
		"a helper on the same data":        {revertOf("db pg /data", "dump pg /data >db failed"), "db"},
		"a replicated database":            {revertOf("a pg /a >etcd", "b pg /b >etcd failed", "etcd etcd /etcd"), "a etcd"},
		"an app behind a proxy":            {revertOf("web app built /uploads", "worker app built /uploads failed", "proxy nginx public >web"), ""},
		"a database that needs a store":    {revertOf("db pg /data >s3", "s3 minio /s3", "copy restic /data failed", "web app >db"), "db s3"},
		"a pulled app":                     {revertOf("db pg /data", "web app /uploads >db", "worker app failed"), "db"},
	} {
		kept, _ := test.revert.keptServices()
		if got := strings.Join(slices.Compact(kept), " "); got != test.want {
			t.Errorf("%s: %q stay, want %q", name, got, test.want)
		}
	}
}
