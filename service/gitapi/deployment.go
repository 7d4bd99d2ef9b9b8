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

	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/git"
	"shoal/internal/notify"
	"shoal/internal/secret"
)

const (
	// maxOutput is how much of a deployment's output is kept, and outputEvery how often it is stored meanwhile.
	maxOutput   = 16 << 10
	outputEvery = time.Second
	maxReason   = 500
	// buildTime is what a deployment gets in addition to the time for its services to converge.
	buildTime = 2 * time.Hour
)

// Why a deployment is ended early.
var (
	errReplaced = errors.New("a later deployment has taken its place")
	errStopped  = errors.New("this manager does not follow the repository any more")
)

// deployment is that of one commit. Methods that end it accept nil.
type deployment struct {
	*follower
	dir     string
	job     api.GitJob
	as      access.Caller
	token   secret.Value // for the commit's status
	record  api.GitDeployment
	guarded bool   // see api.GitFetch
	refused string // see api.GitCommit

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
			d.report(ctx, git.Canceled, errReplaced.Error())
		case work.Err() == nil: // otherwise, the next leader deploys it again
			d.finish(ctx, result)
		}
	}()
}

// deploy carries out the job, and stores its output meanwhile.
func (d *deployment) deploy(ctx context.Context) api.GitResult {
	if d.refused != "" {
		return api.GitResult{ExitCode: 1, Error: d.refused + ". This commit is not tried again: push another"}
	}
	var meanwhile sync.WaitGroup
	defer meanwhile.Wait()
	meanwhile.Go(func() { d.report(ctx, git.Pending, string(api.GitDeploying)) })
	ctx, cancel := context.WithTimeout(ctx, d.job.ConvergeWithin()+buildTime)
	defer cancel()
	meanwhile.Go(func() {
		for range notify.Every(ctx, outputEvery) {
			output, skipped := d.out.read()
			d.edit(ctx, func(now *api.GitDeployment) { now.Output, now.Skipped = output, skipped })
		}
	})
	return d.Deploy(ctx, d.dir, d.job, d.as, &d.out)
}

// finish stores the result, and tells the repository's server.
func (d *deployment) finish(ctx context.Context, result api.GitResult) {
	ended := outcome(d.record, result, d.Control.Now().UTC())
	if result.Error != "" {
		_, _ = d.out.Write([]byte(result.Error + "\n"))
	}
	ended.Output, ended.Skipped = d.out.read()
	d.change(ctx, func(g *api.GitStack) bool {
		if g.Last = &ended; ended.State == api.GitDeployed {
			g.Live = withoutOutput(&ended)
		}
		return true
	})
	d.log.Info("a commit's deployment has ended", zap.Stringer("result", &ended))
	state, text := git.Success, string(ended.State)
	if ended.State != api.GitDeployed {
		state, text = git.Failure, text+": "+ended.Reason
	}
	if err := d.report(ctx, state, text); err != nil {
		d.edit(ctx, func(now *api.GitDeployment) { now.Unreported = err.Error() })
	}
}

// outcome returns a deployment with its result.
func outcome(d api.GitDeployment, result api.GitResult, now time.Time) api.GitDeployment {
	reason, _, _ := strings.Cut(result.Error, "\n") // further lines may be the log of a task
	d.EndedAt, d.ExitCode, d.Reason = now, result.ExitCode, strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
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

// reportTimeout bounds how long a server that hangs delays the next deployment.
const reportTimeout = 5 * time.Second

func (d *deployment) report(ctx context.Context, state git.State, text string) error {
	if d.token.IsZero() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return d.SetStatus(ctx, d.job.URL, d.token.Reveal(), d.guarded, git.Status{Commit: d.job.Commit, Context: "shoal/" + d.job.Stack, State: state, Description: text})
}

// tail keeps the last lines of what is written.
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

// read returns whole lines, in as many bytes as were written: clients continue at a position.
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
