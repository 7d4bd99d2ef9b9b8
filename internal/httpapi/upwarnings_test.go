package httpapi

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

const (
	upOffline = "up --pull never --wait-timeout 60"
	quickly   = "deploy: {update_config: {monitor: 1ms}}"
)

// sharingProject has two services that write to the same data.
func sharingProject(source string) string {
	return `services:
  web:
    image: "app:${TAG:-1}"
    volumes: ["` + source + `:/uploads"]
    deploy: {replicas: 2, update_config: {monitor: 1ms}}
  worker: {image: "app:${TAG:-1}", command: work, volumes: ["` + source + `:/uploads"], ` + quickly + `}
`
}

func (u projectUser) standingWarnings() (texts []string) {
	u.Helper()
	all, err := client.NewUnix(u.recorder.socket).StandingWarnings(u.Context(), endpoint.WarningParams{})
	if err != nil {
		u.Fatal(err)
	}
	for _, w := range all {
		texts = append(texts, w.Text)
	}
	return texts
}

func TestSharingIsReportedWhenItBegins(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": sharingProject("uploads") + "volumes: {uploads: {}}"})
	const replicas, services = "replicas write to the volume shop_uploads", "volume shop_uploads is written by several services"
	first := u.output("shop", upOffline, 0)
	if strings.Count(first, replicas) != 1 || strings.Count(first, services) != 1 {
		t.Fatalf("want each warning once:\n%s", first)
	}
	for _, command := range []string{upOffline, upOffline + " --force-recreate", upOffline + " --scale web=3", "env set TAG=2", "stack rollback shop"} {
		u.run("shop", command, 0, "!shop_uploads")
	}
	u.run("shop", upOffline+" --dry-run", 0, replicas, services)
	u.run("shop", upOffline+" --scale web=1", 0, "!shop_uploads")
	u.run("shop", upOffline, 1, replicas, "shoal.overlap=true", "Nothing was changed")
	u.run("shop", upOffline+" --yes", 0, replicas, "!"+services)
	u.run("shop", upOffline+" --dry-run", 0, replicas, services)
}

func TestWarningsAboutFilesAppearOnce(t *testing.T) {
	project := func(environment string) string {
		return "name: shop\nservices:\n  web: {image: 'app:1', environment: {" + environment + "}, " + idle + "}"
	}
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": project("A: $ONE"), "ci/compose.yaml": "\n\n" + project("A: $ONE, B: $TWO")})
	u.run("shop", upOffline, 0, "ONE is not set")
	u.run("shop", upOffline, 0, "!ONE")
	u.run("ci", upOffline+" -p shop", 0, "!ONE", "TWO is not set")
	u.run("ci", upOffline+" --dry-run", 0, "ONE is not set", "TWO is not set")
	u.run("ci", "stack deploy --compose --resolve-image never shop", 0, "ONE is not set")

	u.run("ci", "env set ONE=1", 0)
	if got := u.standingWarnings(); len(got) != 1 || !strings.Contains(got[0], "TWO is not set") {
		t.Errorf("the standing warnings are %q, want only the one about TWO", got)
	}
	u.run("shop", upOffline+" -p shop", 0)
	if diff := cmp.Diff([]string(nil), u.standingWarnings()); diff != "" {
		t.Errorf("standing warnings after the fix (-want +got):\n%s", diff)
	}
	u.run("ci", upOffline+" -p shop", 0, "TWO is not set")
}

// warnsOnce requires a warning from the next deployment, and afterwards only from a dry run and for doctor.
func (u projectUser) warnsOnce(warning string) {
	u.Helper()
	u.run("shop", upOffline, 0, warning)
	for _, command := range []string{upOffline, "env set TAG=2", upOffline + " --force-recreate"} {
		u.run("shop", command, 0, "!"+warning)
	}
	for _, out := range []string{u.output("shop", planOfCompose, 0), strings.Join(u.standingWarnings(), "\n")} {
		if strings.Count(out, warning) != 1 {
			u.Fatalf("want %q once:\n%s", warning, out)
		}
	}
}

const taggedProject = "services:\n  web: {image: 'registry.invalid/app:${TAG:-1}', " + idle + "}\n"

func TestOrphansAreReportedOnce(t *testing.T) {
	const warning = "not in the Compose files, and keep"
	u := newProjectUser(t, nil)
	for range 2 { // The service is an orphan again after the files have defined it.
		u.write("shop/compose.yaml", taggedProject+"  old: {image: 'app:1', "+idle+"}")
		u.run("shop", upOffline, 0, "!"+warning)
		u.write("shop/compose.yaml", taggedProject)
		u.warnsOnce(warning)
	}
	u.run("shop", "service rm shop_old", 0)
	if got := u.standingWarnings(); len(got) > 0 {
		t.Errorf("the standing warnings after the removal are %q", got)
	}
}

func TestPoliciesAreReportedOnce(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": taggedProject})
	u.run("shop", "policy set first --mode warn --require false", 0)
	u.warnsOnce("would refuse")
	u.run("shop", "policy set second --mode warn --require false", 0)
	u.run("shop", "env set TAG=3", 0, "second", "!first")
}

func TestStoredCredentialsAreReportedOnce(t *testing.T) {
	u := new(usedEngine).newUser(t, taggedProject)
	u.write("docker/config.json", `{"auths": {"registry.invalid": {"auth": "dTpw"}}}`)
	u.warnsOnce("is private")
}

func TestIsolationIsReportedOnce(t *testing.T) {
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": taggedProject})
	u.run("shop", upOffline, 0)
	u.run("shop", "service update --detach --label-add "+api.IsolationLabel+"={} shop_web", 0)
	u.warnsOnce("stays isolated")
	u.pasteCommands(u.output("shop", planOfCompose, 0), "stack allow")
	u.run("shop", planOfCompose, 0, "stays isolated (ports,")
}

func TestDryRunHidesTheValuesOfAnotherCheckout(t *testing.T) {
	const project = `name: shop
services:
  web:
    image: "app:${TAG}"
    command: serve --password ${PASSWORD}
    environment: {URL: "db://app:${PASSWORD}@db", MODE: slow}
    ` + idle
	u := newProjectUser(t, map[string]string{
		"own/compose.yaml": project, "own/.env": "PASSWORD=hunter-two\nTAG=v1.2.3",
		"other/compose.yaml": strings.Replace(project, "slow", "fast", 1), "other/.env": "PASSWORD=for-tests\nTAG=v1.2.4",
	})
	u.run("own", upOffline, 0)
	u.run("other", upOffline+" --dry-run", 0, "!hunter-two", "db://app:[redacted]@db", "slow > fast", "app:v1.2.3 > app:v1.2.4")
	u.run("other", upOffline+" --dry-run --format json", 0, "!hunter-two", "[redacted]")
	u.run("other", "stack plan --compose --resolve-image never shop", 0, "!hunter-two", "[redacted]")
	u.run("other", "env set --stack shop --dry-run PASSWORD=rotated", 0, "!hunter-two", "[redacted]")
}
