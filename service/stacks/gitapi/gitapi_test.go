package gitapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/git"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// world is a test cluster with a simulated git repository. Deploying a commit takes ten seconds, and a commit
// whose name begins with "bad" is rejected.
type world struct {
	*controltest.World
	depose func()

	mu       sync.Mutex
	head     string
	err      error
	fetches  int
	events   []string
	statuses []string
	guarded  []bool // for each outgoing connection, whether its destination was restricted
	hanging  int
	// unfetched is what each download lacks, and job is the last deployment that has begun.
	unfetched []api.GitUnfetched
	job       api.GitJob
	// branches has the commits of the other branches, and checks the state of the check "test" by commit.
	branches   map[string]string
	checks     map[string]api.GitCheckState
	checksErr  error
	checkReads int
	// statusErr makes the server refuse commit statuses. statusRef is the ref of the last status that it has accepted.
	statusErr       error
	refusedStatuses int
	statusRef       string

	registry registry
}

var shop = api.GitSpec{Stack: "shop", URL: "https://git.example.com/shop", Credentials: "shop_git", Set: []string{"password=s3cret"}}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{World: controltest.New(t), head: "a", branches: map[string]string{}, checks: map[string]api.GitCheckState{}}
		w.Upgraded("node1", true)
		w.Repositories = w
		for name, stack := range map[string]string{"shop_git": "shop", "blog_git": "blog"} {
			spec := swarm.SecretSpec{Annotations: swarm.Annotations{Name: name, Labels: map[string]string{api.StackLabel: stack}}, Data: []byte("t0ken\n")}
			if _, err := secrets.CreateSecret(t.Context(), w.Control, spec); err != nil {
				t.Fatal(err)
			}
		}
		w.lead()
		defer func() { w.depose() }()
		test(t, w)
	})
}

func (w *world) lead() {
	ctx, cancel := context.WithCancel(w.T.Context())
	var done sync.WaitGroup
	l := gitapi.Leader{Control: w.Control, Dir: w.T.TempDir(), Every: gitapi.Every, Deploy: w.deploy, ReadChecks: w.readChecks}
	l.Registries = func() serviceapi.Registries { return &w.registry }
	l.SetStatus = func(_ context.Context, _, token string, guarded bool, s git.Status) (err error) {
		w.set(func() {
			if err = w.statusErr; err != nil {
				w.refusedStatuses++
				return
			}
			w.statusRef = s.Ref
			w.guarded = append(w.guarded, guarded)
			w.statuses = append(w.statuses, fmt.Sprint(token, " ", s.Commit, " ", s.State, " ", s.Description))
		})
		return err
	}
	done.Go(func() { _ = l.Run(ctx) })
	w.depose = func() { cancel(); done.Wait() }
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) Fetch(ctx context.Context, f api.GitFetch) (found api.GitCommit, err error) {
	if f.Ref == "slow" && f.Dir != "" {
		notify.Sleep(ctx, 30*time.Second)
		return found, errors.New("no answer")
	}
	if f.Ref == "hangs" {
		w.set(func() { w.hanging++ })
		<-ctx.Done()
		w.set(func() { w.hanging-- })
		return found, errors.New("no answer")
	}
	w.set(func() { w.guarded = append(w.guarded, f.Guarded) })
	w.set(func() { w.fetches, found.Hash, err = w.fetches+1, w.head, w.err })
	w.set(func() { found.Unfetched = w.unfetched })
	w.set(func() { w.resolveOtherRefs(f, &found) })
	if found.Hash == "truncated" && f.Dir != "" {
		return api.GitCommit{}, io.ErrUnexpectedEOF
	}
	if found.Hash == "huge" && f.Dir != "" && f.Have != found.Hash {
		w.set(func() { w.events = append(w.events, "huge downloaded") })
		found.Refused = "too many files"
	}
	return found, err
}

func (w *world) deploy(ctx context.Context, _ string, job api.GitJob, as access.Caller, out io.Writer) api.GitResult {
	w.set(func() { w.job = job })
	if strings.HasPrefix(job.Commit, "bad") {
		w.set(func() { w.events = append(w.events, job.Commit) })
		return api.GitResult{ExitCode: 1, Error: "compose.yml:3: wrong\nthe log of a task"}
	}
	fmt.Fprint(out, strings.Repeat("a line of output \xff\n", 2000), "as ", as.Name, "\n")
	event := job.Commit
	if !notify.Sleep(ctx, 10*time.Second) {
		event += " interrupted"
		if job.Commit == "stubborn" {
			time.Sleep(3 * time.Second)
		}
	}
	w.set(func() { w.events = append(w.events, event) })
	if job.Commit == "unhealthy" {
		return api.GitResult{Began: true, ExitCode: 1, Error: "shop_web is unhealthy: invalid password s3cret"}
	}
	return api.GitResult{Began: true}
}

func (w *world) follow(c *control.Control) {
	w.T.Helper()
	if _, err := gitapi.Follow(w.T.Context(), c, shop); err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) status() api.GitStatus {
	w.T.Helper()
	s, err := gitapi.Inspect(w.Control, "shop")
	if err != nil {
		w.T.Fatal(err)
	}
	return s
}

// push moves the branch to a commit and triggers a check for new commits, as a webhook would.
func (w *world) push(commit string) {
	w.set(func() { w.head = commit })
	if err := w.Store.Update(w.T.Context(), func(tx *store.Tx) error {
		g, _ := tx.GitStacks.One(store.ByName, "shop")
		return gitapi.Ask(tx, g)
	}); err != nil {
		w.T.Fatal(err)
	}
	synctest.Wait()
}

// after advances the time by d, and checks which deployments finished during that time.
func (w *world) after(d time.Duration, want ...string) {
	w.T.Helper()
	time.Sleep(d)
	synctest.Wait()
	var got []string
	w.set(func() { got, w.events = w.events, nil })
	if !slices.Equal(got, want) {
		w.T.Fatalf("deployed %q, want %q", got, want)
	}
}

func TestEachCommitIsDeployedOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.LimitedTo("shop"))
		w.after(2 * time.Second)
		if d := w.status().Last; d.State != api.GitDeploying || d.Skipped == 0 || len(d.Output) > 16<<10 || !strings.HasPrefix(d.Output, "a line of output ?\n") {
			t.Errorf("meanwhile: %s, after %d bytes: %.40q", d.State, d.Skipped, d.Output)
		}
		w.after(time.Minute, "a")
		version := w.status().Version
		w.after(time.Hour)
		var fetches int
		w.set(func() { fetches = w.fetches })
		w.set(func() { w.head = "b" })
		if fetches > 65 || w.status().Version != version {
			t.Errorf("%d fetches in an hour, and version %d after %d", fetches, w.status().Version, version)
		}
		w.after(71*time.Second, "b")

		w.push("bad")
		w.after(time.Hour, "bad")
		if s := w.status(); s.Last.State != api.GitRefused || s.Live.Commit != "b" || !strings.Contains(s.Last.Output, "the log of a task") {
			t.Errorf("got %+v, live %+v", s.Last, s.Live)
		}
		if last := w.statuses[len(w.statuses)-1]; last != "t0ken bad failure refused; see 'shoal stack status shop'" {
			t.Errorf("status: %s", last)
		}
		w.follow(w.Control) // Repeating the command requests a new attempt to deploy the commit.
		w.after(time.Second, "bad")
		w.push("a") // The branch is reset to the earlier commit.
		w.after(11*time.Second, "a")
	})
}

func TestCommitPastTheLimitsIsDownloadedOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Minute, "a")
		w.push("huge")
		w.after(time.Hour, "huge downloaded")
		w.push("huge")
		w.depose()
		w.lead()
		w.after(time.Hour)
		const want = "refused: too many files. This commit will not be tried again: push another commit"
		if s := w.status(); s.Last.String() != "commit huge: "+want || s.Problem != "" || s.Live.Commit != "a" {
			t.Errorf("got %s, problem %q, live %s", s.Last, s.Problem, s.Live)
		}
		if last := w.statuses[len(w.statuses)-1]; last != "t0ken huge failure refused; see 'shoal stack status shop'" {
			t.Errorf("status: %s", last)
		}
		w.push("b")
		w.after(time.Minute, "b")
	})
}

func TestDeploymentEndsWhileALookWaitsForItsTurn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Second)
		for i := range 8 {
			if _, err := gitapi.Follow(t.Context(), w.Control, api.GitSpec{Stack: fmt.Sprint("other", i), URL: shop.URL, Ref: "slow"}); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		w.push("a")
		w.after(time.Hour, "a")
	})
}

func TestTheLastPushWins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Second)
		w.push("a")
		w.push("b")
		w.push("c")
		w.after(time.Hour, "a interrupted", "b interrupted", "c")
		if s := w.status(); s.Live.Commit != "c" || !s.CheckFinished(s.Asked) || !slices.Contains(w.statuses, "t0ken b error a later deployment has replaced this deployment") {
			t.Errorf("got %+v, with statuses %q", s, w.statuses)
		}
	})
}

func TestNextLeaderFinishes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Second)
		w.depose()
		w.lead()
		w.after(11*time.Second, "a interrupted", "a")
		w.depose()
		w.lead()
		w.after(time.Hour)
	})
}

func TestRepositoryAwayForADay(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Minute, "a")
		w.set(func() { w.head, w.err = "b", errors.New("connection refused") })
		version := w.status().Version
		w.after(24 * time.Hour)
		if s := w.status(); s.Problem != "connection refused" || s.Live.Commit != "a" || s.Version > version+1 {
			t.Errorf("got %+v after version %d", s, version)
		}
		other := shop
		other.URL += "2"
		if _, err := gitapi.Follow(t.Context(), w.Control, other); err == nil || w.status().URL != shop.URL {
			t.Errorf("a repository that cannot be read has replaced the first: %v", err)
		}
		w.set(func() { w.err = nil })
		w.after(71*time.Second, "b")
		if s := w.status(); s.Problem != "" {
			t.Error(s.Problem)
		}
	})
}

func TestUnfollow(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.follow(w.Control)
		w.after(time.Second)
		controltest.WantError(t, gitapi.Unfollow(t.Context(), w.LimitedTo("blog"), "shop"), errdefs.IsNotFound, "does not deploy from a git repository")
		if err := gitapi.Unfollow(t.Context(), w.Control, "shop"); err != nil {
			t.Fatal(err)
		}
		w.set(func() { w.head = "b" })
		w.after(time.Hour, "a interrupted")
		if last := w.statuses[len(w.statuses)-1]; !strings.HasPrefix(last, "t0ken a error ") {
			t.Errorf("the commit's status stays %q", last)
		}
	})
}

// TestUnfollowWaits checks that Unfollow waits for a running git deployment to stop. Otherwise, objects that
// the deployment creates at the last moment would survive "stack rm".
func TestUnfollowWaits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set(func() { w.head = "stubborn" })
		w.follow(w.Control)
		w.after(time.Second)
		if err := gitapi.Unfollow(t.Context(), w.Control, "shop"); err != nil {
			t.Fatal(err)
		}
		w.after(0, "stubborn interrupted")
	})
}

func TestRights(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ci := w.LimitedTo("shop")
		for want, change := range map[string]func(*api.GitSpec){
			"secret blog_git not found": func(s *api.GitSpec) { s.Credentials = "blog_git" },
			"--age-secret: secret":      func(s *api.GitSpec) { s.AgeKeys = "blog_git" },
			"may not update":            func(s *api.GitSpec) { s.Stack = "blog" },
			"--path a/../..":            func(s *api.GitSpec) { s.Path = "a/../.." },
			"--git: the URL must":       func(s *api.GitSpec) { s.URL = "/var/lib/shoal" },
			"--git-host-key abc":        func(s *api.GitSpec) { s.HostKey = "abc" },
		} {
			spec := shop
			change(&spec)
			if _, err := gitapi.Follow(t.Context(), ci, spec); err == nil || !strings.Contains(err.Error(), want) || w.fetches > 0 {
				t.Errorf("got %v after %d fetches, want %q", err, w.fetches, want)
			}
		}
		w.follow(ci)
		w.after(time.Minute, "a")
		if s := w.status(); !strings.HasSuffix(s.Last.Output, "as "+ci.Caller().Name+"\n") || len(gitapi.List(w.LimitedTo("blog"))) > 0 {
			t.Errorf("deployed for another, or shown to another: %+v", s.Requester)
		}
		if audited, _ := controltest.Audited(t, w.Control, 0); strings.Contains(fmt.Sprint(audited, w.status()), "s3cret") {
			t.Errorf("the value of a variable is shown: %q, %v", audited, w.status().Set)
		}
		if err := clusterapi.RemoveToken(t.Context(), w.Control, ci.Caller().Name); err != nil {
			t.Fatal(err)
		}
		w.push("b")
		w.after(time.Hour)
		if s := w.status(); !strings.Contains(s.Problem, "was removed") {
			t.Errorf("without its token: %q", s.Problem)
		}
	})
}

func TestOnlyAdministratorsReachTheLeaderItself(t *testing.T) {
	for role, want := range map[string]bool{access.Deploy: true, access.Admin: false} {
		inWorld(t, func(t *testing.T, w *world) {
			w.follow(w.WithToken(api.TokenRequest{Role: role}))
			w.after(11*time.Second, "a")
			w.set(func() {
				// Expect four connections: the check for new commits, the download, and two commit status updates.
				if len(w.guarded) < 4 || slices.Contains(w.guarded, !want) {
					t.Errorf("role %s: guarded: %v", role, w.guarded)
				}
			})
		})
	}
}

func TestRepeatedRequestsAreBounded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set(func() { w.err = errors.New("connection refused") })
		try := func(c *control.Control, times int, want string) {
			t.Helper()
			for range times {
				_, err := gitapi.Follow(t.Context(), c, shop)
				controltest.WantError(t, err, errdefs.IsFailedPrecondition, want)
			}
		}
		ci := w.LimitedTo("shop")
		try(ci, 20, "connection refused")
		try(ci, 5, "too often")
		try(w.LimitedTo("shop"), 1, "connection refused")
		try(w.Control, 30, "connection refused")
		time.Sleep(7 * time.Second)
		try(ci, 1, "connection refused")
		try(ci, 1, "too often")
	})
}

func TestConcurrentRequestsAreBounded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var requests sync.WaitGroup
		hang := func(c *control.Control, want int) {
			t.Helper()
			for range 10 {
				requests.Go(func() { _, _ = gitapi.Follow(t.Context(), c, api.GitSpec{Stack: "shop", URL: shop.URL, Ref: "hangs"}) })
			}
			synctest.Wait()
			w.set(func() {
				if w.hanging != want {
					t.Errorf("%d connections, want %d", w.hanging, want)
				}
			})
		}
		ci := w.LimitedTo("shop")
		hang(ci, 2)
		hang(w.Control, 8)
		requests.Wait()
		w.follow(ci) // The slots for concurrent requests are free again.
	})
}
