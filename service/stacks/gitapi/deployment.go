package gitapi

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

const (
	// maxOutput is how many bytes of a git deployment's output are kept. outputEvery is how often the output
	// is saved while the deployment runs.
	maxOutput   = 16 << 10
	outputEvery = time.Second
	maxReason   = 500
	maxProblem  = 2000
	// buildTime is the time that a git deployment is allowed for builds, in addition to the time for its
	// services to converge.
	buildTime = 2 * time.Hour
)

// These errors are the reasons why a git deployment is canceled.
var (
	errReplaced = errors.New(string(whyReplaced))
	errStopped  = errors.New("this manager no longer deploys from the repository")
)

// deployment is the deployment of one git commit. The methods that stop it can be called on a nil pointer.
type deployment struct {
	*follower
	dir    string
	job    api.GitJob
	as     access.Caller
	target statusTarget
	record api.GitDeployment
	// refused is the reason why the commit can never be deployed, for example that it is too large; see
	// api.GitCommit.
	refused string

	out    tail
	cancel context.CancelCauseFunc
	ended  chan struct{}
}

func (d *deployment) discard() {
	if d == nil {
		return
	}
	if err := os.RemoveAll(d.dir); err != nil {
		d.log.Warn("cannot remove the files of a commit", zap.Error(err))
	}
}

func (d *deployment) running() bool {
	if d == nil {
		return false
	}
	select {
	case <-d.ended:
		return false
	default:
		return true
	}
}

func (d *deployment) end(why error) {
	if d != nil {
		d.cancel(why)
		<-d.ended
	}
}

func (d *deployment) begin(ctx context.Context) {
	work, cancel := context.WithCancelCause(ctx)
	d.cancel, d.ended = cancel, make(chan struct{})
	go func() {
		defer close(d.ended)
		defer d.discard()
		d.log.Info("deploying a commit", zap.String("commit", d.job.Commit))
		result := d.deploy(work)
		switch {
		case errors.Is(context.Cause(work), errReplaced):
			d.reportCanceled(ctx, d.job.Commit, whyReplaced)
		// If the deployment was interrupted, no result is stored, and the next leader deploys the commit again.
		case work.Err() == nil:
			d.finish(ctx, result)
		// No leader will finish this commit, and GitLab would keep its pipeline running forever.
		case d.isUnfollowed():
			d.cancelSubmitted(context.WithoutCancel(ctx))
			d.reportCanceled(ctx, d.job.Commit, whyUnfollowed)
		}
	}()
}

// cancelSubmitted cancels the deployment that the commit's process has submitted, which would continue without that process.
func (d *deployment) cancelSubmitted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	err := d.Control.Store.Update(ctx, func(tx *store.Tx) error {
		running := deployments.InProgress(&tx.View, d.job.Stack)
		if running == nil || running.Status.Source != d.job.Source(d.job.Commit) {
			return nil
		}
		_, err := deployments.Cancel(tx, running, running.Submitter)
		return err
	})
	if err != nil {
		d.log.Warn("cannot cancel the deployment of a commit", zap.Error(err))
	}
}

func (f *follower) isUnfollowed() bool {
	_, follows := f.Control.View().GitStacks.Get(f.id)
	return !follows
}

// cancelAbandonedStatus ends the pending status of another commit, whose deployment an earlier leader has not finished.
func (d *deployment) cancelAbandonedStatus(ctx context.Context, last *api.GitDeployment, running bool) {
	if !running && isPending(last) && last.Commit != d.job.Commit {
		d.reportCanceled(ctx, last.Commit, whyReplaced)
	}
}

func (d *deployment) reportCanceled(ctx context.Context, commit string, why cancelReason) {
	_ = d.report(ctx, canceledStatus(&d.job.GitSpec, commit, why)) // After a failure, the status is retried.
}

// deploy runs the deployment job and periodically saves its output.
func (d *deployment) deploy(ctx context.Context) api.GitResult {
	if d.refused != "" {
		return api.GitResult{ExitCode: 1, Error: d.refused + ". This commit will not be tried again: push another commit"}
	}
	d.warnOfUnfetched()
	var meanwhile sync.WaitGroup
	defer meanwhile.Wait()
	meanwhile.Go(func() {
		_ = d.report(ctx, pendingStatus(&d.job.GitSpec, d.job.Commit)) // The final status shows a failure.
	})
	work, cancel := context.WithTimeout(ctx, d.job.ConvergeWithin()+buildTime)
	defer cancel()
	meanwhile.Go(func() {
		for range notify.Every(work, outputEvery) {
			output, skipped := d.out.read()
			d.edit(work, func(now *api.GitDeployment) { now.Output, now.Skipped = output, skipped })
		}
	})
	meanwhile.Go(d.listenForContexts(work))
	return d.Deploy(work, d.dir, d.job, d.as, &d.out)
}

// finish stores the deployment's result and reports it to the git server as the commit status.
func (d *deployment) finish(ctx context.Context, result api.GitResult) {
	ended := outcome(d.record, result, d.Control.Now().UTC())
	if result.Error != "" {
		_, _ = d.out.Write([]byte(result.Error + "\n"))
	}
	ended.Output, ended.Skipped = d.out.read()
	if last := releases.Last(d.Control.View(), d.job.Stack); last != nil {
		ended.Release = last.Release.ID
	}
	stored := d.change(ctx, func(g *api.GitStack) bool {
		ended.AskedAtEnd = g.Asked
		g.Last = api.Clone(&ended)
		if !d.target.token.IsZero() {
			g.Last.Unreported = notReportedYet // If this leader fails now, the next leader sets the status.
		}
		if ended.State == api.GitDeployed {
			g.Live = withoutOutput(&ended)
			g.LostImages = nil // The leader queries the nodes again and records any images that are still lost.
		}
		return true
	})
	if !stored && !d.isUnfollowed() {
		return // The next leader deploys the commit again.
	}
	d.log.Info("finished deploying a commit", zap.Stringer("result", &ended))
	d.storeUnreported(ctx, ended.Commit, d.report(ctx, resultStatus(d.Control, &d.job.GitSpec, &ended)))
}

// outcome returns a copy of a deployment record with the result filled in.
func outcome(d api.GitDeployment, result api.GitResult, now time.Time) api.GitDeployment {
	reason, _, _ := strings.Cut(result.Error, "\n") // Keep only the first line, because further lines may contain a task's log.
	d.EndedAt, d.ExitCode, d.Reason = now, result.ExitCode, strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
	d.Outages++
	if !result.IsOutage {
		d.Outages = 0
	}
	switch {
	case result.ExitCode == 0:
		d.State = api.GitDeployed
	case result.Began:
		d.State = api.GitFailed
	default:
		d.State = api.GitRefused
	}
	return d
}

func (d *deployment) edit(ctx context.Context, edit func(*api.GitDeployment)) {
	d.change(ctx, func(g *api.GitStack) bool {
		was := *g.Last
		g.Last = api.Clone(g.Last)
		edit(g.Last)
		return *g.Last != was
	})
}

// tail is a writer that keeps only the last lines of its input.
type tail struct {
	mu      sync.Mutex
	text    string
	skipped int
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text += string(p)
	if over := len(t.text) - maxOutput; over > 0 {
		if i := strings.IndexByte(t.text[over:len(t.text)-1], '\n'); i >= 0 {
			over += i + 1
		}
		for over < len(t.text) && !utf8.RuneStart(t.text[over]) {
			over++
		}
		t.text, t.skipped = t.text[over:], t.skipped+over
	}
	return len(p), nil
}

// read returns the complete lines that are buffered, and the number of bytes that were dropped before them.
// It replaces invalid UTF-8 without changing the length, because clients resume reading at a byte offset.
func (t *tail) read() (text string, skipped int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := []byte(t.text[:strings.LastIndexByte(t.text, '\n')+1])
	for i := 0; i < len(lines); {
		r, size := utf8.DecodeRune(lines[i:])
		if r == utf8.RuneError && size == 1 {
			lines[i] = '?'
		}
		i += size
	}
	return string(lines), t.skipped
}
