package httpapi

import (
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func TestOverriddenVolumeLabelIsAWarning(t *testing.T) {
	const (
		admin  = "admin: {image: admin, volumes: ['data:/data:ro']}, "
		db     = "db: {image: db, volumes: ['data:/data']}, "
		report = "report: {image: report, volumes: ['data:/data:ro']}, "
		text   = "volume app_data: shoal.copies=2 has no effect, because service app_admin still sets 1"
		remedy = ": deploy all services of the volume with the same label, or remove those that you no longer need with 'shoal service rm'"
	)
	// composeProject closes the last brace.
	withCopies := func(services, copies string) string {
		return services + "}\nvolumes: {data: {labels: {shoal.copies: '" + copies + "'}}"
	}
	p := newComposeProject(t)
	p.up(withCopies(admin+db+report, "1"))
	for name, tt := range map[string]struct {
		file     string
		selected []string
		prune    bool
		want     []string
	}{
		"an orphan that sorts first": {
			file: withCopies(db+report, "2"),
			want: []string{text + remedy},
		},
		"two orphans that sort first": {
			file: withCopies(report, "2"),
			want: []string{text + " and service app_db still sets 1" + remedy},
		},
		"a service that is not selected": {
			file: withCopies(admin+db+report, "2"), selected: []string{"db"},
			want: []string{text + remedy},
		},
		"an orphan that sorts last":     {file: withCopies(admin+db, "2")},
		"an orphan with the same value": {file: withCopies(db+report, "1")},
		"an orphan that is removed":     {file: withCopies(db+report, "2"), prune: true},
		"all services":                  {file: withCopies(admin+db+report, "2")},
	} {
		t.Run(name, func(t *testing.T) {
			project, err := compose.Load(t.Context(), compose.Input{
				Name: "app", Semantics: compose.ComposeSemantics, Files: []string{"-"},
				Stdin: strings.NewReader("services: {" + tt.file + "}"), Dir: t.TempDir(),
				Selection: compose.Selection{Services: tt.selected},
			})
			if err != nil {
				t.Fatal(err)
			}
			stack, err := project.Stack("app")
			if err != nil {
				t.Fatal(err)
			}
			plan, err := deploy.Deployer{Cluster: client.NewUnix(p.socket)}.Plan(t.Context(), stack, deploy.Options{Prune: tt.prune})
			if err != nil {
				t.Fatal(err)
			}
			got := slices.DeleteFunc(plan.Notes, func(note string) bool { return !strings.HasPrefix(note, "volume ") })
			if !slices.Equal(got, tt.want) {
				t.Errorf("got the notes %q, want %q", got, tt.want)
			}
		})
	}
}
