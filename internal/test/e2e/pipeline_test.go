package e2e

import (
	"archive/tar"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/gitserver"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// pipeline is a cluster of one node, a git server with examples/shop, and a checkout.
type pipeline struct {
	testing.TB
	bed     *testbed.Bed
	repo    *gitserver.Repository
	address string
	folder  *testbed.Project
	home    string
	webhook string
}

func newPipeline(t testing.TB) *pipeline {
	p := &pipeline{TB: t, repo: gitserver.New(t), home: t.TempDir()}
	p.bed = testbed.Start(t, 1, testbed.WithoutImages(), testbed.WithFlags("--api-addr", "tcp://0.0.0.0"))
	p.check(testbed.ImportPublicImages(t.Context(), p.bed.Host(0)))
	listener, err := p.bed.Client().Listen("tcp", ":8000")
	p.check(err)
	p.address = "http://" + p.bed.Client().IP.String() + ":8000" + p.repo.ServeHTTP(listener)
	p.check(os.CopyFS(p.repo.Dir, os.DirFS(filepath.Join(examplesDir, "shop"))))
	p.repo.SetCheck(p.repo.Commit("first"), "success")
	p.folder = testbed.NewProject(t, p.bed.Host(0), "shop")
	p.must("shoal swarm init; git clone " + p.repo.Dir + " .; echo " + gitserver.Token + " >~/token.txt")
	return p
}

func (p *pipeline) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *pipeline) shell(script string) testbed.Result {
	return p.folder.Shell("set -e; export HOME=" + p.home + "; " + script)
}

func (p *pipeline) must(script string) string {
	p.Helper()
	return strings.TrimSpace(testbed.Must(p, p.shell(script)))
}

// follow runs the commands of a section of the guide, and returns their output.
func (p *pipeline) follow(heading string) string {
	p.Helper()
	return p.must(p.commandsOf(heading))
}

func (p *pipeline) commandsOf(heading string) string {
	p.Helper()
	guide, err := os.ReadFile(filepath.Join(examplesDir, "../docs/guides/branch-to-production.md"))
	p.check(err)
	block := regexp.MustCompile("(?s)## " + heading + ".*?```sh\n(.*?)```").FindSubmatch(guide)
	if block == nil {
		p.Fatalf("the guide has no section %q", heading)
	}
	local := p.address + " --yes" // The test's git server has no HTTPS, so its token needs a confirmation.
	return strings.NewReplacer("https://github.com/acme/shop", local, ".example.com", ".test").Replace(string(block[1]))
}

// addTeam returns the developer's token, and a function that runs a CI job. The job runs on another host, which has only curl,
// git and its token.
func (p *pipeline) addTeam() (developerToken string, job func(script string) testbed.Result) {
	p.Helper()
	printed := p.follow("Let your team and CI in")
	tokens := regexp.MustCompile(`(?m)^shoal_\S+`).FindAllString(printed, -1)
	download := regexp.MustCompile(`(?s)curl -fsS.*chmod \+x shoal`).FindString(printed)
	if len(tokens) != 2 || download == "" {
		p.Fatalf("the commands have not printed two tokens and a download:\n%s", printed)
	}
	node, home := p.bed.Host(0).Name, p.TempDir() // The host has no DNS, so the node's name stands for the console's domain.
	job = func(script string) testbed.Result {
		return p.bed.Client().Run(p.Context(), "env", "--ignore-environment", "--chdir", p.folder.Dir, "PATH="+home+":/usr/bin:/bin", "HOME="+home,
			"DOCKER_HOST=unix:///no-engine.sock", "SHOAL_HOST=tcp://"+node+":443", "SHOAL_TOKEN="+tokens[1], "bash", "-ec", script)
	}
	testbed.Eventually(p, time.Minute, func() error { return job("cd; " + strings.ReplaceAll(download, "ops.test:", node+":")).Err() })
	return tokens[0], job
}

func (p *pipeline) deployStaging() {
	p.follow("Set the variables")
	p.follow("Deploy staging")
	p.webhook = p.must("shoal hook create --stack staging --format '{{.Address}}?token={{.Secret}}'")
}

func (p *pipeline) callWebhook() {
	p.must("curl -sSfk -X POST -H 'X-Gitea-Event: push' '" + strings.Replace(p.webhook, "MANAGER", p.bed.Host(0).IP.String(), 1) + "'")
}

// commitGreeting commits another text for the shop's front page.
func (p *pipeline) commitGreeting(greeting string) (commit string) {
	page, err := os.ReadFile(filepath.Join(examplesDir, "shop/app/web"))
	p.check(err)
	return p.repo.Commit(greeting, "app/web", strings.Replace(string(page), "Hello!", greeting, 1))
}

// awaitSuccess waits for the final commit status of a stack, and returns the URL in it.
func (p *pipeline) awaitSuccess(commit, stackPattern string) (address string) {
	p.Helper()
	final := regexp.MustCompile(commit + " shoal/" + stackPattern + ` (success|failure) \w+:? ?(.*)`)
	testbed.Eventually(p, 5*time.Minute, func() error {
		if statuses := p.repo.Statuses(); !final.MatchString(statuses) {
			return fmt.Errorf("commit %s has no result:\n%s", commit, statuses)
		}
		return nil
	})
	status := final.FindStringSubmatch(p.repo.Statuses())
	if status[1] != "success" {
		p.Fatal(status[0])
	}
	return status[2]
}

func (p *pipeline) awaitOutput(script, want string) {
	p.Helper()
	testbed.Eventually(p, 2*time.Minute, func() error {
		if result := p.shell(script); !strings.Contains(result.Stdout, want) {
			return fmt.Errorf("%s does not print %q: %s%s", script, want, result.Stdout, result.Stderr)
		}
		return nil
	})
}

func (p *pipeline) serves(address, greeting string) {
	p.Helper()
	p.awaitOutput("curl -sSk --max-time 5 --connect-to ::"+p.bed.Host(0).IP.String()+": "+address, greeting+" Orders shipped")
}

func (p *pipeline) refuses(script, reason string) {
	p.Helper()
	if result := p.shell(script); result.Code != 1 || !strings.Contains(result.Stderr, reason) {
		p.Fatalf("%s must fail with %q, but exits with %d: %s", script, reason, result.Code, result.Stderr)
	}
}

// scanBuilds sets a policy for the built images of production. The result has the IDs of the complete images that the scanner got.
func (p *pipeline) scanBuilds() *sync.Map {
	listener, err := p.bed.Client().Listen("tcp", ":8001")
	p.check(err)
	scanned := &sync.Map{}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		archive := tar.NewReader(r.Body)
		for header, err := archive.Next(); err == nil; header, err = archive.Next() {
			if header.Name == "manifest.json" {
				scanned.Store(r.Header.Get("Shoal-Image-Id"), true)
			}
		}
		_, _ = io.WriteString(w, `{"findings": []}`)
	})}
	go func() { _ = server.Serve(listener) }()
	p.Cleanup(func() { _ = server.Close() })
	p.must("shoal policy set scan --image shoal.internal/shop --max-severity high --scan-builds --scanner " + url(p.bed.Client(), "8001"))
	return scanned
}

func (p *pipeline) runningImage(service string) string {
	host := p.bed.Host(0)
	containers := strings.Fields(testbed.Must(p, host.Docker("ps", "--quiet", "--filter", "label=com.docker.swarm.service.name="+service)))
	if len(containers) == 0 {
		p.Fatalf("%s does not run", service)
	}
	return strings.TrimSpace(testbed.Must(p, host.Docker("inspect", "--format", "{{.Image}}", containers[0])))
}

// TestBranchToProduction follows docs/guides/branch-to-production.md with an administrator, a developer and a CI job.
func TestBranchToProduction(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.deployStaging()

	p.repo.Git("switch", "--create", "feature/cart")
	commit := p.commitGreeting("Cart!")
	p.callWebhook()
	preview := p.awaitSuccess(commit, `staging--feature-cart-\w+`)
	password := p.must(`shoal stack status --format '{{.Preview.Password.Reveal}}' $(shoal stack ls --format '{{.Name}}' | grep -e --)`)
	p.serves("--user preview:"+password+" "+preview, "Cart!")
	p.awaitOutput("curl -sk --connect-to ::"+p.bed.Host(0).IP.String()+": "+preview, "401")
	if strings.Contains(p.repo.Statuses(), password) {
		t.Errorf("a commit status has the password:\n%s", p.repo.Statuses())
	}
	if status := p.follow("Push a branch"); !strings.Contains(status, "feature/cart: stack staging--feature-cart-") {
		t.Errorf("the status does not list the preview:\n%s", status)
	}
	developerToken, job := p.addTeam()
	p.serves("--header 'Shoal-Token: "+developerToken+"' "+preview, "Cart!")
	p.awaitOutput("curl -sk --user preview:"+password+" --connect-to ::"+p.bed.Host(0).IP.String()+": "+preview, "requires a login")

	p.repo.Git("branch", "--move", "--force", "main")
	p.repo.SetCheck(commit, "failure")
	p.callWebhook()
	p.awaitOutput("shoal stack status staging", "waits for check test (failed)")
	p.serves("https://staging.test", "Hello!")
	p.repo.SetCheck(commit, "success")
	p.callWebhook()
	p.awaitSuccess(commit, "staging")
	p.awaitOutput("echo \"[$(shoal stack ls --format '{{.Name}}')]\"", "[staging]")

	p.refuses("shoal up -p shop --images-from staging", "they are from commit "+commit[:7])
	scanned, tested := p.scanBuilds(), p.runningImage("staging_web")
	testbed.Must(t, job(p.commandsOf("Promote staging")))
	p.serves("https://shop.test", "Cart!")
	p.awaitOutput("shoal stack history shop", "staging release ")
	if _, wasScanned := scanned.Load(tested); !wasScanned || p.runningImage("shop_web") != tested {
		t.Errorf("production runs %s, and staging %s; scanned: %t", p.runningImage("shop_web"), tested, wasScanned)
	}
	p.refuses(`echo 'services: {web: {build: {args: [MODE=fast]}}}' >~/args.yaml
		shoal up -p shop -f compose.yaml -f ~/args.yaml --images-from staging`, "web has other build arguments")

	p.follow("Protect production")
	testbed.Must(t, job(p.commandsOf("Promote staging")))
	refused(t, job("shoal down -p shop"), "requires the admin role")
	p.awaitOutput("shoal stack history shop", "token ci")
	developer := "export SHOAL_TOKEN=" + developerToken + "; "
	p.refuses(developer+"shoal up", "must name the stack")
	p.refuses(developer+"shoal down", "requires the admin role")
	p.must(developer + "shoal exec shop_web.1 sleep 0; shoal backup ls")
	p.refuses(developer+"echo '#' >>app/web; shoal up -p shop", "uncommitted changes")
}

// BenchmarkBranchPreview compares a push with "shoal up" of the same change, each until its deployment has succeeded. It also
// counts the requests to the git server in two idle minutes, without previews and with ten.
func BenchmarkBranchPreview(b *testing.B) {
	p := newPipeline(b)
	p.deployStaging()
	idleRequests := func() float64 {
		p.callWebhook() // This restarts the interval of the polling.
		time.Sleep(10 * time.Second)
		before := p.repo.Requests.Load()
		time.Sleep(2 * time.Minute)
		return float64(p.repo.Requests.Load() - before)
	}
	withoutPreviews := idleRequests()
	p.repo.Git("switch", "--create", "feature/cart")
	var pushes, ups time.Duration
	round := func() {
		began := time.Now()
		commit := p.commitGreeting(fmt.Sprint(began.UnixNano()))
		p.callWebhook()
		p.awaitSuccess(commit, `\S+`)
		pushes += time.Since(began)
		p.must("echo '#' >>app/web")
		began = time.Now()
		p.must("shoal up -p staging --preview manual")
		ups += time.Since(began)
	}
	round()
	pushes, ups = 0, 0
	for b.Loop() {
		round()
	}
	p.must("shoal stack rm --detach=false staging--manual")
	p.awaitOutput("shoal stack ls | grep -c manual", "0")
	for i := range 9 {
		p.repo.Git("switch", "--create", fmt.Sprint("feature/", i))
		commit := p.repo.Commit("idle", "compose.yaml", "services: {web: {image: 'postgres:17', scale: 0}}")
		p.callWebhook()
		p.awaitSuccess(commit, `\S+`)
	}
	b.ReportMetric(pushes.Seconds()/float64(b.N), "s/push")
	b.ReportMetric(ups.Seconds()/float64(b.N), "s/up")
	b.ReportMetric(withoutPreviews, "requests-without-previews")
	b.ReportMetric(idleRequests(), "requests-with-previews")
}
