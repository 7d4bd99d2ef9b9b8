package deploy

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/service/compose"
)

func TestFindTakeover(t *testing.T) {
	const db = "image: 'db:1', volumes: ['data:/data']"
	for name, c := range map[string]struct {
		old, next          string
		isPartial, existed bool
		want               bool
	}{
		"renamed":               {old: db, next: db, want: true},
		"another image":         {old: db, next: "image: other, volumes: ['data:/x']", want: true},
		"renamed in a part":     {old: db, next: "image: 'db:2', volumes: ['data:/x']", isPartial: true, want: true},
		"tool in a part":        {old: db, next: db + ", command: backup", isPartial: true},
		"shared before":         {old: db, next: db, existed: true},
		"reader":                {old: db, next: "image: db, volumes: ['data:/data:ro']"},
		"no replicas":           {old: db, next: db + ", deploy: {replicas: 0}"},
		"job":                   {old: db, next: db + ", deploy: {mode: replicated-job}"},
		"overlap":               {old: "image: a, volumes: ['uploads:/x']", next: "image: a, volumes: ['uploads:/x']"},
		"socket":                {old: "image: a, volumes: ['/run/a.sock:/x']", next: "image: a, volumes: ['/run/a.sock:/x']"},
		"path becomes a volume": {old: "image: a, volumes: ['/srv/db/:/x']", next: "image: b, volumes: ['bound:/y']", want: true},
		"nested path":           {old: "image: a, volumes: ['/srv/db:/x']", next: "image: a, volumes: ['/srv:/y']", want: true},
		"parent in a tool":      {old: "image: a, volumes: ['/srv/db:/x']", next: "image: b, volumes: ['/srv:/y']"},
	} {
		file := "services: {a: {" + c.old + "}, b: {" + c.next + "}}\n" +
			"volumes: {data: {}, uploads: {labels: {shoal.overlap: 'true'}}, bound: {driver_opts: {o: bind, device: /srv/db}}}"
		input := compose.Input{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir()}
		project, err := compose.Load(t.Context(), input)
		if err != nil {
			t.Fatal(name, err)
		}
		stack, err := project.Stack("s")
		if err != nil {
			t.Fatal(name, err)
		}
		op := Operation{service: &stack.Services[1]}
		if c.existed {
			op.ID = "b"
			op.had.Spec = op.service.Spec
		}
		if got := findTakeover(swarm.Service{Spec: stack.Services[0].Spec}, []Operation{op}, c.isPartial); (got != nil) != c.want {
			t.Errorf("%s: takes over: %t", name, got != nil)
		}
	}
}
