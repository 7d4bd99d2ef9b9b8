package docker

import (
	"archive/tar"
	"cmp"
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
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
	"github.com/tonistiigi/fsutil"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/builder"
	"github.com/shoal-cluster/shoal/task/builder/buildkit"
	"github.com/shoal-cluster/shoal/task/builder/steplimit"
)

// Builds builds images, and manages the build cache.
type Builds struct {
	conn           *Connection
	images         *Images
	platformDigest func(ctx context.Context, image, platform string, logins []string) (string, error) // see Config.PlatformDigest
	log            *zap.Logger
	relays         builder.RelayServer // serves the ADD downloads of builds by callers with limited permissions
}

var _ builder.Engine = (*Builds)(nil)

// Build implements builder.Engine. It uses BuildKit, unless BuildKit is disabled in the engine's configuration.
func (bs *Builds) Build(ctx context.Context, job builder.Job, progress io.Writer) (id string, err error) {
	c, err := bs.conn.engine(ctx)
	if err != nil {
		return "", err
	}
	ping, err := c.Ping(ctx)
	if err != nil {
		return "", engineLost(err)
	}
	isClassic := ping.BuilderVersion == build.BuilderV1
	if err := bs.nameBases(ctx, c, job.BuildRequest); err != nil {
		return "", err
	}
	// With an outbound limit, buildLimited pins the base images itself, after it has checked their registries.
	isGuarded := job.Limit != nil && job.Limit.Outbound != nil
	if job.Pull && usesBuiltImages(job.BuildRequest) && !isGuarded {
		job.BuildRequest = api.Clone(job.BuildRequest)
		if job.Dockerfile, err = bs.withLatestImages(ctx, c, job.BuildRequest); err != nil {
			return "", err
		}
	}
	run := buildWith
	if job.Limit != nil {
		run = bs.buildLimited
	}
	if !isClassic {
		if err := bs.images.recordLocalBases(ctx, c, job.BuildRequest); err != nil {
			bs.log.Warn("cannot record which base images are in no registry", zap.Error(err))
		}
		stop := bs.limitSteps(ctx, job.Memory)
		defer stop()
	}
	id, err = run(ctx, c, job, isClassic, progress)
	// A build that changes nothing in its base may result in a converted image.
	return bs.images.received.clusterID(id, job.Image(), nil), explainKill(err, job.Memory)
}

// buildWith sends a build job to the engine without checking or rewriting its Dockerfile.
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
		// Unlike BuildKit, the classic builder honors these options.
		options.CPUShares, options.Memory = steplimit.CPUShares, thisHost.MemoryLimit(job.Memory, 0)
		if options.Memory > 0 {
			options.MemorySwap = -1
		}
		return runBuild(ctx, c, archive, options, progress)
	}
	session := newBuildSession(job, logins)
	serve, err := openSession(ctx, c, session, progress)
	if err != nil {
		return "", engineLost(err)
	}
	feeding.Go(serve)
	options.Version, options.SessionID, options.RemoteContext = build.BuilderBuildKit, session.ID, "client-session"
	// Without this namespace, all stacks would share the cache directories of RUN --mount=type=cache.
	options.BuildArgs["BUILDKIT_CACHE_MOUNT_NS"] = new(api.BuildRepository(job.Stack, ""))
	return runBuild(ctx, c, nil, options, progress)
}

// openSession connects a build session to the engine, and returns the function that serves it until ctx is canceled.
// Engines that no longer have the deprecated /session endpoint get the session by gRPC. The endpoint is tried first,
// because it also works through TLS and through proxies that only speak HTTP/1.
func openSession(ctx context.Context, c *client.Client, session *buildkit.Session, progress io.Writer) (serve func(), err error) {
	conn, err := c.DialHijack(ctx, "/session", "h2c", session.Headers())
	if err == nil {
		return func() { session.Serve(ctx, conn) }, nil
	}
	ping, pingErr := c.Ping(ctx)
	if pingErr != nil || versions.LessThan(ping.APIVersion, "1.53") {
		return nil, err
	}
	if conn, err = c.Dialer()(ctx); err != nil {
		return nil, err
	}
	return func() {
		if err := session.ServeOverGRPC(ctx, conn); ctx.Err() == nil && !errors.Is(err, io.EOF) {
			fmt.Fprintln(progress, "The build session with the engine has ended:", err)
		}
	}, nil
}

// CanBuild returns an error if the engine does not answer.
func (bs *Builds) CanBuild(ctx context.Context) error {
	return bs.conn.do(ctx, func(c *client.Client) error {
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
		NoCache: r.NoCache, PullParent: r.Pull && !usesBuiltImages(r), Remove: true, ForceRemove: true, BuildArgs: map[string]*string{},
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
	// The client has already left out the ignored files. An ignore file without patterns next to the
	// Dockerfile stops BuildKit from applying the build context's .dockerignore, which may not be the ignore
	// file that applies to this Dockerfile.
	beside := builder.Texts(map[string]string{"Dockerfile": job.Dockerfile, "Dockerfile.dockerignore": "# applied\n"}, time.Now())
	return &buildkit.Session{
		ID: api.NewID(), Key: job.Files.Key, Secrets: secret.MapValues(job.Secrets, secret.Bytes.Reveal), Logins: logins,
		Dirs: map[string]fsutil.FS{"context": job.Files, "dockerfile": beside},
	}
}

// classicDockerfile is the Dockerfile's name in the archive for the classic builder.
const classicDockerfile = ".shoal.Dockerfile"

// classicContext writes the build context as a tar archive for Docker's classic builder. It adds a
// .dockerignore that lists itself and the Dockerfile, so that the builder removes both files from the
// context.
func classicContext(w io.Writer, job builder.Job) error {
	own := builder.Texts(map[string]string{classicDockerfile: job.Dockerfile, ".dockerignore": classicDockerfile + "\n.dockerignore\n"}, time.Now())
	archive := tar.NewWriter(w)
	return errors.Join(job.Files.WriteArchive(archive, own), own.WriteArchive(archive, nil), archive.Close())
}

// byServer returns registry credentials keyed by server address, in the form that Docker's config.json uses.
func byServer(logins map[string]registry.AuthConfig) map[string]registry.AuthConfig {
	if hub, ok := logins["docker.io"]; ok {
		logins["https://index.docker.io/v1/"] = hub
	}
	return logins
}

// buildMessage is a line of the engine's answer to a build request. Error and Progress are deprecated since API version
// 1.48, in favor of ErrorDetail and ProgressDetail.
type buildMessage struct {
	Stream, Status, ID string
	Aux                json.RawMessage
	Error, Progress    string
	ErrorDetail        struct{ Message string }
	ProgressDetail     struct{ Current int64 }
}

// runBuild runs a build on the engine and prints the build's progress.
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
		var line buildMessage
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
		case line.Error != "" || line.ErrorDetail.Message != "":
			return "", errors.New(cmp.Or(line.ErrorDetail.Message, line.Error))
		case line.ID == "moby.buildkit.trace" && json.Unmarshal(line.Aux, &trace) == nil:
			steps.Show(trace)
		case line.Stream != "":
			fmt.Fprint(progress, line.Stream)
		case line.Status != "" && line.Progress == "" && line.ProgressDetail.Current == 0:
			fmt.Fprintln(progress, strings.TrimPrefix(line.ID+": "+line.Status, ": "))
		}
	}
}

// Image implements builder.Engine.
func (bs *Builds) Image(ctx context.Context, name string, ids []string) (api.NodeImage, error) {
	return bs.images.Image(ctx, name, ids)
}
