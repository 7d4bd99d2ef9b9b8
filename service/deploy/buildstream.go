package deploy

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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/buildcontext"
)

const (
	// buildTries limits how many nodes may start the same build, because the build itself may be what makes
	// the nodes fail.
	buildTries = 4
	// buildOutage is how long a build is retried while managers or nodes are unavailable.
	buildOutage = time.Minute
	// buildSilence is how long the client waits for the next frame of a build before it assumes that the
	// build node or a manager has failed.
	buildSilence = 10 * api.BuildHeartbeatInterval
	// uploadLineEvery is how often a progress line is printed during a long upload.
	uploadLineEvery = 5 * time.Second
)

// transient wraps a temporary error, after which a retry may succeed.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// persist calls a build attempt again after each temporary error. The attempt's first result, named "began",
// reports whether a node had started to build.
func (d *imageBuilder) persist(ctx context.Context, attempt func() (began bool, err error)) error {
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
			d.warn(d.explain(err) + "; trying again")
		} else if time.Since(since) > buildOutage {
			return err
		}
		select {
		case <-time.After(500 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// buildError converts the error from a build request to an error that indicates whether the failure is
// temporary, so that the build can be retried.
func buildError(err error) error {
	if err == nil {
		return nil
	}
	refusal, answered := errors.AsType[*client.Error](err)
	if !answered {
		return transient{err}
	}
	switch refusal.Status {
	case http.StatusBadGateway, http.StatusServiceUnavailable:
		return transient{errors.New(refusal.Message)}
	}
	return errors.New(refusal.Message)
}

func (d *imageBuilder) askBuildPlan(ctx context.Context, q api.BuildQuestion) (plan api.BuildPlan, err error) {
	err = d.persist(ctx, func() (bool, error) {
		plan, err = d.cluster.PlanBuild(ctx, q)
		return false, buildError(err)
	})
	return plan, err
}

// runBuild has a node build one image. When the build is retried after an interruption, the node reuses the
// files that it has received and the build steps that it has completed.
func (d *imageBuilder) runBuild(ctx context.Context, r api.BuildRequest, files *buildcontext.Context) (result api.BuildResult, err error) {
	var first bytes.Buffer
	if err := api.WriteFrameJSON(&first, api.FrameOptions, r); err != nil {
		return result, fmt.Errorf("encode the Dockerfile, build arguments and secrets: %w", err)
	}
	err = d.persist(ctx, func() (bool, error) {
		a := &buildAttempt{deployment: d.deployment, request: r, files: files}
		result, err = a.run(ctx, first.Bytes())
		if err != nil && a.node != "" {
			err = fmt.Errorf("on node %s: %w", a.node, err)
		}
		return a.node != "", err
	})
	d.emit(BuildEnded{Service: r.Service, Platform: r.Platform, Err: err})
	return result, err
}

// buildAttempt is a single attempt to build an image.
type buildAttempt struct {
	*deployment
	request api.BuildRequest
	files   *buildcontext.Context
	node    string // node is empty until the leader has reported which node runs the build.
}

// run sends the build request as the first frame, and reads the build's output until the build ends.
func (a *buildAttempt) run(ctx context.Context, first []byte) (result api.BuildResult, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	body, to := io.Pipe()
	defer to.Close()
	// Close the pipe on cancellation, because an HTTP request does not return while its body is still being read.
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	silence := time.AfterFunc(2*buildSilence, func() { cancel(transient{errors.New("the cluster is not responding")}) })
	defer silence.Stop()
	answer, err := a.cluster.Build(ctx, io.MultiReader(bytes.NewReader(first), body))
	if err != nil {
		return result, causeOr(ctx, buildError(err))
	}
	defer answer.Body.Close()
	wanted, sent, done := make(chan []int, 1), make(chan int64, 1), make(chan struct{})
	go func() {
		defer close(done)
		// Close the request body. A manager that is still reading the request does not report that it has
		// lost its connection to the leader.
		defer to.Close()
		// Ignore a closed connection here, because the response explains why it was closed.
		if err := a.upload(ctx, to, wanted, sent); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			cancel(err)
		}
	}()
	defer func() { cancel(nil); <-done }()
	next := func() (api.FrameKind, []byte, error) {
		silence.Reset(buildSilence)
		defer silence.Stop() // Stop the timeout between reads, because printing the output may take a long time.
		kind, payload, err := api.ReadFrame(answer.Body)
		if err != nil {
			err = causeOr(ctx, transient{errors.New("the connection to the cluster was lost")})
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

// upload sends the list of files in the build context, and then the contents of the files that the node
// requests. The sent channel holds the latest count of uploaded bytes.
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

func (a *buildAttempt) outputf(text string, args ...any) {
	a.emit(BuildOutput{Service: a.request.Service, Text: fmt.Sprintf(text, args...)})
}

// follow reads the messages that a build node sends, and reports the build's progress and output until the
// final result arrives.
func (a *buildAttempt) follow(next func() (api.FrameKind, []byte, error), wanted chan<- []int, sent <-chan int64) (result api.BuildResult, err error) {
	var list []int
	var total int64
	// The variable told holds the time when upload progress was last printed. It is zero until the upload begins.
	var told time.Time
	for {
		kind, payload, err := next()
		if err != nil {
			return result, err
		}
		switch kind {
		case api.FrameNode:
			a.node = string(payload)
			a.emit(BuildStarted{Service: a.request.Service, Node: a.node, Platform: a.request.Platform})
		case api.FrameWanted:
			var some []int
			err = json.Unmarshal(payload, &some)
			list = append(list, some...)
		case api.FrameEOF:
			if total, err = a.files.Size(list); err == nil && told.IsZero() {
				wanted <- list
				told = time.Now()
				a.outputf("Sending %d changed %s: %s of %s\n", len(list),
					format.Plural(len(list), "file"), units.BytesSize(float64(total)), units.BytesSize(float64(a.files.Bytes)))
			}
		case api.FrameStderr:
			a.outputf("%s", payload)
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
				a.outputf("Sent %s of %s\n", units.BytesSize(float64(bytes)), units.BytesSize(float64(total)))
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

// withSecret returns registry credentials in X-Registry-Auth format if they contain a password or token. It
// returns "" for the empty credentials of a user who has not logged in, because they would override the
// cluster's credentials.
func withSecret(auth string) string {
	if login, err := registry.DecodeAuthConfig(auth); err != nil || login.Password == "" && login.IdentityToken == "" {
		return ""
	}
	return auth
}
