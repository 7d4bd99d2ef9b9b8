package stack

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/registry"
	"github.com/docker/go-units"

	"shoal/cli/buildcontext"
	"shoal/cli/format"
	"shoal/internal/api"
)

const (
	// buildTries bounds how many nodes may begin one build: it may be what makes them fail.
	buildTries = 4
	// buildOutage is how long managers or nodes may be unavailable.
	buildOutage = time.Minute
	// buildSilence without a frame means that the node or a manager is lost.
	buildSilence = 10 * api.BuildPulse
	// uploadLineEvery is how often a long upload gets a line.
	uploadLineEvery = 5 * time.Second
	// keptOutput is how much of the end of a quiet build is shown if it fails.
	keptOutput = 64 << 10
)

// transient is an error that another attempt may not have.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// persist repeats an attempt after transient errors. began reports whether a node had begun to build.
func (d *deployment) persist(ctx context.Context, attempt func() (began bool, err error)) error {
	var since time.Time
	for tries := 0; ; {
		began, err := attempt()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if began {
			tries++
		}
		if !errors.As(err, &transient{}) || tries == buildTries {
			return err
		}
		if began || since.IsZero() {
			since = time.Now()
			d.Warn([]string{d.Explain(err) + "; trying again"})
		} else if time.Since(since) > buildOutage {
			return err
		}
		select {
		case <-time.After(500 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// postBuild is Send, with errors that tell whether to try again.
func (d *deployment) postBuild(ctx context.Context, path, media string, body io.Reader) (io.ReadCloser, error) {
	to, err := d.Transport(ctx)
	if err != nil {
		return nil, transient{err}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://shoal"+path, body)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", media)
	response, err := to.RoundTrip(request)
	if err != nil {
		return nil, transient{err}
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	var refusal struct{ Message string }
	if err := json.NewDecoder(response.Body).Decode(&refusal); err != nil || refusal.Message == "" {
		refusal.Message = response.Status
	}
	switch response.StatusCode {
	case http.StatusNotFound:
		return nil, errors.New("a manager runs an older version of shoal, which cannot build: upgrade it, or deploy an image instead, without --build")
	case http.StatusBadGateway, http.StatusServiceUnavailable:
		return nil, transient{errors.New(refusal.Message)}
	}
	return nil, errors.New(refusal.Message)
}

func (d *deployment) askBuildPlan(ctx context.Context, q api.BuildQuestion) (plan api.BuildPlan, err error) {
	raw, err := json.Marshal(q)
	if err != nil {
		return plan, err
	}
	err = d.persist(ctx, func() (bool, error) {
		answer, err := d.postBuild(ctx, "/shoal/builds/plan", "application/json", bytes.NewReader(raw))
		if err != nil {
			return false, err
		}
		defer answer.Close()
		return false, json.NewDecoder(answer).Decode(&plan)
	})
	return plan, err
}

// runBuild has a node build one image. After an interruption, a node needs neither the
// files nor the steps again that it has.
func (d *deployment) runBuild(ctx context.Context, r api.BuildRequest, files *buildcontext.Context, quiet bool) (result api.BuildResult, err error) {
	var first bytes.Buffer
	if err := api.WriteFrameJSON(&first, api.FrameOptions, r); err != nil {
		return result, fmt.Errorf("its Dockerfile, arguments and secrets: %w", err)
	}
	progress, kept := d.Err, &tail{}
	if quiet {
		progress = kept
	}
	err = d.persist(ctx, func() (bool, error) {
		a := &buildAttempt{deployment: d, request: r, files: files, progress: progress}
		result, err = a.run(ctx, first.Bytes())
		if err != nil && a.node != "" {
			err = fmt.Errorf("on node %s: %w", a.node, err)
		}
		return a.node != "", err
	})
	if err != nil {
		_, _ = d.Err.Write(kept.data)
	}
	return result, err
}

// buildAttempt is one request to build.
type buildAttempt struct {
	*deployment
	request  api.BuildRequest
	files    *buildcontext.Context
	progress io.Writer
	node     string // "" until the leader has named it
}

// run sends the request, which is the first frame, and follows the build to its end.
func (a *buildAttempt) run(ctx context.Context, first []byte) (result api.BuildResult, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	body, to := io.Pipe()
	defer to.Close()
	defer context.AfterFunc(ctx, func() { _ = to.Close() })() // a request does not end while its body is read
	silence := time.AfterFunc(2*buildSilence, func() { cancel(transient{errors.New("the cluster does not answer")}) })
	defer silence.Stop()
	answer, err := a.postBuild(ctx, "/shoal/builds", "application/vnd.shoal.build", io.MultiReader(bytes.NewReader(first), body))
	if err != nil {
		return result, causeOr(ctx, err)
	}
	defer answer.Close()
	wanted, sent, done := make(chan []int, 1), make(chan int64, 1), make(chan struct{})
	go func() {
		defer close(done)
		defer to.Close() // a manager that still reads the request does not pass on that the leader is lost
		// If the connection is closed, the answer says why.
		if err := a.upload(ctx, to, wanted, sent); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			cancel(err)
		}
	}()
	defer func() { cancel(nil); <-done }()
	next := func() (api.FrameKind, []byte, error) {
		silence.Reset(buildSilence)
		defer silence.Stop() // printing may take long
		kind, payload, err := api.ReadFrame(answer)
		if err != nil {
			err = causeOr(ctx, transient{errors.New("the connection to the cluster broke")})
		}
		return kind, payload, err
	}
	return a.follow(next, wanted, sent)
}

func causeOr(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// upload sends the list of files, and then those that the node wants. sent has the latest number of bytes.
func (a *buildAttempt) upload(ctx context.Context, to io.Writer, wanted <-chan []int, sent chan int64) error {
	u := a.files.NewUpload(to)
	if err := u.List(); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case list := <-wanted:
		return u.Contents(list, func(bytes int64) {
			select {
			case <-sent:
			default:
			}
			sent <- bytes
		})
	}
}

// follow prints the frames of a build until its result.
func (a *buildAttempt) follow(next func() (api.FrameKind, []byte, error), wanted chan<- []int, sent <-chan int64) (result api.BuildResult, err error) {
	var list []int
	var total int64
	var told time.Time // zero until the upload begins
	for {
		kind, payload, err := next()
		if err != nil {
			return result, err
		}
		switch kind {
		case api.FrameNode:
			a.node = string(payload)
			fmt.Fprintf(a.Out, "Building service %s on node %s (%s)\n", a.request.Service, a.node, a.request.Platform)
		case api.FrameWanted:
			var some []int
			err = json.Unmarshal(payload, &some)
			list = append(list, some...)
		case api.FrameEOF:
			if total, err = a.files.Size(list); err == nil && told.IsZero() {
				wanted <- list
				told = time.Now()
				fmt.Fprintf(a.progress, "Sending %d changed %s: %s of %s\n", len(list), format.Plural(len(list), "file"), units.BytesSize(float64(total)), units.BytesSize(float64(a.files.Bytes)))
			}
		case api.FrameStderr:
			_, _ = a.progress.Write(payload)
		case api.FrameResult:
			return resultOf(payload)
		}
		if err != nil {
			return result, err
		}
		select {
		case bytes := <-sent:
			if bytes < total && time.Since(told) >= uploadLineEvery {
				told = time.Now()
				fmt.Fprintf(a.progress, "Sent %s of %s\n", units.BytesSize(float64(bytes)), units.BytesSize(float64(total)))
			}
		default:
		}
	}
}

func resultOf(payload []byte) (result api.BuildResult, err error) {
	switch err := json.Unmarshal(payload, &result); {
	case err != nil:
		return result, err
	case result.Retry:
		return result, transient{errors.New(result.Error)}
	case result.Error != "":
		return result, errors.New(result.Error)
	}
	return result, nil
}

// tail keeps the end of what is written to it.
type tail struct{ data []byte }

func (t *tail) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	t.data = t.data[max(0, len(t.data)-keptOutput):]
	return len(p), nil
}

// withSecret returns credentials in the format of X-Registry-Auth; "" if they are those of a user who has not
// logged in, and would hide the cluster's.
func withSecret(auth string) string {
	if login, err := registry.DecodeAuthConfig(auth); err != nil || login.Password == "" && login.IdentityToken == "" {
		return ""
	}
	return auth
}
