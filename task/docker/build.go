package docker

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/build"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/client"
	"github.com/tonistiigi/fsutil"

	"shoal/internal/api"
	"shoal/internal/secret"
	"shoal/task/builder"
	"shoal/task/builder/buildkit"
)

var _ builder.Engine = (*Executor)(nil)

// Build implements builder.Engine. It uses BuildKit, unless the engine's configuration turns that off.
func (e *Executor) Build(ctx context.Context, job builder.Job, progress io.Writer) (id string, err error) {
	c, err := e.engine(ctx)
	if err != nil {
		return "", err
	}
	ping, err := c.Ping(ctx)
	if err != nil {
		return "", engineLost(err)
	}
	isClassic := ping.BuilderVersion == build.BuilderV1
	if job.Limit != nil {
		return e.buildLimited(ctx, c, job, isClassic, progress)
	}
	return buildWith(ctx, c, job, isClassic, progress)
}

// buildWith gives a job to the engine as it is.
func buildWith(ctx context.Context, c *client.Client, job builder.Job, isClassic bool, progress io.Writer) (id string, err error) {
	logins := map[string]registry.AuthConfig{}
	for host, encoded := range job.Logins {
		login, err := registry.DecodeAuthConfig(encoded.Reveal())
		if err != nil {
			return "", fmt.Errorf("the credentials for %s are unreadable", host)
		}
		logins[host] = *login
	}
	ctx, cancel := context.WithCancel(ctx)
	var feeding sync.WaitGroup
	defer feeding.Wait()
	defer cancel()
	options := buildOptions(job.BuildRequest)
	if isClassic {
		if len(job.Secrets) > 0 {
			return "", errors.New("secrets need BuildKit, which features.buildkit in the engine's daemon.json turns off")
		}
		archive, w := io.Pipe()
		defer archive.Close()
		feeding.Go(func() { w.CloseWithError(classicContext(w, job)) })
		options.Version, options.Dockerfile, options.AuthConfigs = build.BuilderV1, classicDockerfile, byServer(logins)
		return runBuild(ctx, c, archive, options, progress)
	}
	session := newBuildSession(job, logins)
	conn, err := c.DialHijack(ctx, "/session", "h2c", session.Headers())
	if err != nil {
		return "", engineLost(err)
	}
	feeding.Go(func() { session.Serve(ctx, conn) })
	options.Version, options.SessionID, options.RemoteContext = build.BuilderBuildKit, session.ID, "client-session"
	// Without it, RUN --mount=type=cache has the same directories for all stacks.
	options.BuildArgs["BUILDKIT_CACHE_MOUNT_NS"] = new(api.BuildRepository(job.Stack, ""))
	return runBuild(ctx, c, nil, options, progress)
}

// CanBuild returns an error if the engine does not answer.
func (e *Executor) CanBuild(ctx context.Context) error {
	return e.do(ctx, func(c *client.Client) error {
		_, err := c.Ping(ctx)
		return err
	})
}

func engineLost(err error) error {
	return errdefs.ErrUnavailable.WithMessage("the engine does not answer: " + oneLine(err.Error()))
}

func buildOptions(r *api.BuildRequest) build.ImageBuildOptions {
	o := build.ImageBuildOptions{
		Tags: []string{r.Image()}, Target: r.Target, Labels: r.Labels, ExtraHosts: r.ExtraHosts, ShmSize: r.ShmSize, Platform: r.Platform,
		NoCache: r.NoCache, PullParent: r.Pull, Remove: true, ForceRemove: true, BuildArgs: map[string]*string{},
	}
	for name, value := range r.Args {
		o.BuildArgs[name] = &value
	}
	if r.NoNetwork {
		o.NetworkMode = "none"
	}
	return o
}

func newBuildSession(job builder.Job, logins map[string]registry.AuthConfig) *buildkit.Session {
	// The client has left out what is ignored. An ignore file beside the Dockerfile keeps BuildKit from
	// applying the context's, which may not be the one that counts.
	beside := builder.Texts(map[string]string{"Dockerfile": job.Dockerfile, "Dockerfile.dockerignore": "# applied\n"}, time.Now())
	return &buildkit.Session{
		ID: api.NewID(), Key: job.Files.Key, Secrets: secret.MapValues(job.Secrets, secret.Bytes.Reveal), Logins: logins,
		Dirs: map[string]fsutil.FS{"context": job.Files, "dockerfile": beside},
	}
}

// classicDockerfile is the Dockerfile's name in the archive for the classic builder.
const classicDockerfile = ".shoal.Dockerfile"

// classicContext writes the archive for the classic builder. That removes the Dockerfile and .dockerignore
// from the context if the latter lists them.
func classicContext(w io.Writer, job builder.Job) error {
	own := builder.Texts(map[string]string{classicDockerfile: job.Dockerfile, ".dockerignore": classicDockerfile + "\n.dockerignore\n"}, time.Now())
	archive := tar.NewWriter(w)
	return errors.Join(job.Files.WriteArchive(archive, own), own.WriteArchive(archive, nil), archive.Close())
}

// byServer returns logins by the keys of Docker's config.json.
func byServer(logins map[string]registry.AuthConfig) map[string]registry.AuthConfig {
	if hub, ok := logins["docker.io"]; ok {
		logins["https://index.docker.io/v1/"] = hub
	}
	return logins
}

// runBuild has the engine build, and prints its progress.
func runBuild(ctx context.Context, c *client.Client, archive io.Reader, options build.ImageBuildOptions, progress io.Writer) (string, error) {
	response, err := c.ImageBuild(ctx, archive, options)
	if err != nil && lostEngine(err) {
		return "", engineLost(err)
	}
	if err != nil {
		return "", errors.New(strings.TrimPrefix(err.Error(), "Error response from daemon: "))
	}
	defer response.Body.Close()
	steps := buildkit.NewProgress(progress)
	for lines := json.NewDecoder(response.Body); ; {
		var line struct {
			Stream, Status, Progress, ID, Error string
			Aux                                 json.RawMessage
		}
		var trace []byte
		switch err := lines.Decode(&line); {
		case errors.Is(err, io.EOF):
			built, err := c.ImageInspect(ctx, options.Tags[0])
			if err != nil {
				return "", engineLost(err)
			}
			return built.ID, nil
		case err != nil:
			return "", engineLost(err)
		case line.Error != "":
			return "", errors.New(line.Error)
		case line.ID == "moby.buildkit.trace" && json.Unmarshal(line.Aux, &trace) == nil:
			steps.Show(trace)
		case line.Stream != "":
			fmt.Fprint(progress, line.Stream)
		case line.Status != "" && line.Progress == "":
			fmt.Fprintln(progress, strings.TrimPrefix(line.ID+": "+line.Status, ": "))
		}
	}
}
