package nodeadd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/client"
)

// host is one argument of the command.
type host struct {
	destination
	shell   *shell
	account account
	facts   facts
	plan    hostPlan
	staged  string // the temporary directory on the host that has the release
	nodeID  string // set once the host is a node
}

const (
	// requestSeconds is the timeout of a small request.
	requestSeconds = 120
	// minUploadRate, in bytes per second, extends the timeout for the upload of a release.
	minUploadRate = 10 << 10
)

// api returns a client of the host's own daemon.
func (h *host) api() *client.Client { return client.New("http://shoal", h) }

// RoundTrip sends a request through the shell. Unlike a remote command, it keeps tokens and keys out of process lists.
func (h *host) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Close = true
	var request bytes.Buffer
	if err := r.Write(&request); err != nil {
		return nil, err
	}
	seconds := requestSeconds + request.Len()/minUploadRate
	response, err := h.shell.runWithInput(request.Bytes(), requestScript, h.facts.binaryPath(), strconv.Itoa(seconds))
	if err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(io.LimitReader(strings.NewReader(response), maxReply)), r)
}

// inspect collects the host's facts.
func (h *host) inspect(ctx context.Context) error {
	output, err := h.shell.run(inspectScript)
	if err != nil {
		return fmt.Errorf("inspect the host: %w", err)
	}
	h.facts = parseFacts(output)
	h.facts.publicAddr = h.findPublicAddr(ctx)
	if h.facts.clockAhead, err = h.measureClock(); err != nil {
		return fmt.Errorf("read the clock: %w", err)
	}
	if h.facts.binary == "" {
		return nil
	}
	h.facts.running, err = daemonVersion(ctx, h.api())
	if err != nil && !h.facts.unitActive {
		return nil // The daemon is stopped.
	}
	if err == nil {
		h.facts.swarm, err = swarmInfo(ctx, h.api())
	}
	h.nodeID = h.facts.swarm.NodeID
	return err
}

func (h *host) measureClock() (time.Duration, error) {
	before := time.Now()
	output, err := h.shell.run("date +%s")
	if err != nil {
		return 0, err
	}
	seconds, err := strconv.ParseInt(strings.TrimSpace(output), 10, 64)
	return clockOffset(before, time.Unix(seconds, 0), time.Now()), err
}

func daemonVersion(ctx context.Context, daemon *client.Client) (string, error) {
	version, err := client.GetDocker[types.Version](ctx, daemon, "/version")
	if err != nil {
		return "", err
	}
	for _, component := range version.Components {
		if component.Name == "shoal" {
			return component.Version, nil
		}
	}
	return "", errors.New("the daemon is not shoal")
}

func swarmInfo(ctx context.Context, daemon *client.Client) (swarm.Info, error) {
	info, err := client.GetDocker[struct{ Swarm swarm.Info }](ctx, daemon, "/info")
	return info.Swarm, err
}

// maxParallel stays below the ten unauthenticated connections that the sshd of a jump host accepts by default.
const maxParallel = 8

// eachHost calls do for all hosts, up to limit at a time. It returns the hosts for which do has succeeded, in their
// order, and the errors of the others.
func eachHost(hosts []*host, limit int, do func(*host) error) (succeeded []*host, err error) {
	failures := make([]error, len(hosts))
	var group errgroup.Group
	group.SetLimit(limit)
	for i, h := range hosts {
		group.Go(func() error {
			failures[i] = h.wrap(do(h))
			return nil
		})
	}
	_ = group.Wait() // The errors are in failures.
	for i, h := range hosts {
		if failures[i] == nil {
			succeeded = append(succeeded, h)
		}
	}
	return succeeded, errors.Join(failures...)
}

// wrap puts the host's name before an error. It returns nil for nil.
func (h *host) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", h, err)
}

func filter(hosts []*host, keep func(*host) bool) (kept []*host) {
	for _, h := range hosts {
		if keep(h) {
			kept = append(kept, h)
		}
	}
	return kept
}

// lockedWriter lets the goroutines of several hosts print to one stream.
type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
