package e2e

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// ciJob is a job of a GitHub Actions workflow.
type ciJob struct {
	Env   map[string]string
	Steps []struct{ Uses, Run string }
}

// ciRecipe returns the administrator's commands, and the job, from docs/guides/git-and-ci.md.
func ciRecipe(t *testing.T) (setUp string, job ciJob) {
	t.Helper()
	page, err := os.ReadFile("../../../docs/guides/git-and-ci.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)## Deploy from CI.*?```sh\n(.*?)```.*?```yaml\n(.*?)```").FindSubmatch(page)
	if blocks == nil {
		t.Fatal("the page has no recipe for CI")
	}
	var workflow struct{ Jobs struct{ Deploy ciJob } }
	if err := yaml.Unmarshal(blocks[2], &workflow); err != nil {
		t.Fatal(err)
	}
	return string(blocks[1]), workflow.Jobs.Deploy
}

// deployFromCI commits a change to the tutorial's project, and deploys it with the recipe of the guide. The runner
// starts without shoal, a login or the project's password.
func deployFromCI(t *testing.T, bed *testbed.Bed, folder *testbed.Project) {
	manager := bed.Host(0)
	setUp, job := ciRecipe(t)
	printed := testbed.Must(t, folder.Shell(strings.ReplaceAll(setUp, ".example.com", ".test")))
	settings := strings.NewReplacer(
		"${{ secrets.SHOAL_TOKEN }}", regexp.MustCompile(`shoal_\w+`).FindString(printed),
		"${{ vars.SHOAL_KEY }}", regexp.MustCompile(`sha256//\S+`).FindString(printed),
		"ops.example.com", bed.Host(1).Name, // The runner has no DNS.
	)
	commit := testbed.Must(t, folder.Shell(`sed -i s/Welcome/Howdy/ app/web && git init -q && git add app compose.yaml &&
		git -c user.name=Ann -c user.email=ann@example.com commit -qm Greet && git rev-parse HEAD`))

	runner := []string{
		"env", "--ignore-environment", "--chdir", testbed.NewProject(t, manager, "workspace").Dir,
		"PATH=/usr/bin:/bin", "HOME=" + t.TempDir(), "RUNNER_TEMP=" + t.TempDir(), "DOCKER_HOST=unix:///no-engine.sock",
	}
	for name, value := range job.Env {
		runner = append(runner, name+"="+settings.Replace(value))
	}
	for _, step := range job.Steps {
		if strings.HasPrefix(step.Uses, "actions/checkout@") {
			step.Run = "git clone -q --depth 1 file://" + folder.Dir + " ."
		} else if step.Uses != "" {
			t.Fatalf("the test cannot run the action %s", step.Uses)
		}
		result := bed.Client().Run(t.Context(), append(runner, "bash", "-ec", settings.Replace(step.Run))...)
		t.Logf("$ %s\n%s%s", step.Run, testbed.Must(t, result), result.Stderr)
	}
	shown(t, func() testbed.Result { return folder.Shell("curl --cacert ca.pem --connect-to ::h1 https://shop.test") }, "Howdy! Orders shipped: 1")
	contains(t, testbed.Must(t, folder.Shoal("stack", "deployments", "shop")), "token ci", commit[:7]+" (clean)")
}
