package planner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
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
		stack := loadedStack(t, compose.SwarmSemantics, file)
		op := Operation{Service: &stack.Services[1]}
		if c.existed {
			op.ID = "b"
			op.Had.Spec = op.Service.Spec
		}
		if got := findTakeover(swarm.Service{Spec: stack.Services[0].Spec}, []Operation{op}, c.isPartial); (got != nil) != c.want {
			t.Errorf("%s: takes over: %t", name, got != nil)
		}
	}
}

// loadedStack converts a Compose file whose folder also has the file app.db.
func loadedStack(t *testing.T, semantics compose.Semantics, file string) *compose.Stack {
	t.Helper()
	input := compose.Input{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(file), Dir: t.TempDir(), Semantics: semantics}
	if err := os.WriteFile(filepath.Join(input.Dir, "app.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	project, err := compose.Load(t.Context(), input)
	if err != nil {
		t.Fatal(file, err)
	}
	stack, err := project.Stack("s")
	if err != nil {
		t.Fatal(file, err)
	}
	return stack
}

func TestOrphanIsStoppedOnlyForData(t *testing.T) {
	const noHome = ", labels: {shoal.no-home: /x}"
	for name, c := range map[string]struct {
		mounts    string
		unwritten []string
		stops     bool
	}{
		"written file":      {mounts: "['./app.db:/x']", stops: true},
		"unwritten file":    {mounts: "['./app.db:/x']", unwritten: []string{"./app.db"}},
		"disposable path":   {mounts: "['/srv/log:/x']" + noHome},
		"disposable volume": {mounts: "['data:/x']" + noHome},
		"also a volume":     {mounts: "['/srv/log:/x', 'data:/y']" + noHome, stops: true},
	} {
		service := "{image: a, volumes: " + c.mounts + "}"
		stack := loadedStack(t, compose.ComposeSemantics, "{services: {a: "+service+", b: "+service+"}, volumes: {data: {}}}")
		found := findTakeover(swarm.Service{Spec: stack.Services[0].Spec}, []Operation{{Service: &stack.Services[1]}}, false)
		if got := found.concernsData(c.unwritten); got != c.stops || len(found.twinQuestions()) != 1 {
			t.Errorf("%s: stops: %t, with the questions %v", name, got, found.twinQuestions())
		}
	}
}
