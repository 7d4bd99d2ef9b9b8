package volumeapi_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestScalingAWriter(t *testing.T) {
	named, autoscaled := serviceLabel(api.ContainerNameLabel, "db"), serviceLabel(api.AutoscaleLabel, "1-3")
	byConnections := serviceLabel(api.AutoscaleConnectionsLabel, "10")
	for name, c := range map[string]struct {
		had       uint64
		next      []option
		questions int
	}{
		"second replica":           {had: 1, next: []option{replicas(2)}, questions: 1},
		"third replica":            {had: 2, next: []option{replicas(3)}},
		"autoscaling":              {had: 1, next: []option{autoscaled, byConnections}, questions: 1},
		"readers":                  {had: 1, next: []option{replicas(2), lastMountReadOnly}},
		"container_name":           {had: 1, next: []option{replicas(2), named}, questions: 1},
		"autoscaled with a name":   {had: 1, next: []option{autoscaled, byConnections, named}, questions: 1},
		"scaled before it had one": {had: 2, next: []option{replicas(2), named}},
	} {
		w := newWorld(t)
		data := mounts("data", api.HomeLabel+"=true")
		db := w.Create(controltest.Spec("db", data, replicas(c.had)))
		w.follow()
		request := api.PreviewRequest{ID: db.ID, Spec: controltest.Spec("db", append([]option{data}, c.next...)...)}
		got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{request})
		if err != nil || len(got[0].Questions) != c.questions || got[0].Refused != "" {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestSecondServiceWithTheSameProgram(t *testing.T) {
	w := newWorld(t)
	w.Create(controltest.Spec("db", mounts("data")))
	w.follow()
	for questions, args := range [][]string{{"backup"}, nil} {
		spec := controltest.Spec("second", mounts("data"))
		spec.TaskTemplate.ContainerSpec.Args = args
		got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{Spec: spec}})
		if err != nil || len(got[0].Questions) != questions {
			t.Errorf("with the arguments %q: %+v, %v", args, got, err)
		}
	}
}
