package daemon

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// scaleWorkersEnv is the environment variable that makes the test binary run the simulated workers of
// TestScale instead of the tests.
const scaleWorkersEnv = "SHOAL_SCALE_WORKERS"

func TestMain(m *testing.M) {
	if os.Getenv(scaleWorkersEnv) == "" {
		os.Exit(m.Run())
	}
	if err := runScaleWorkers(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "workers:", err)
		os.Exit(1)
	}
}

// scaleSpec is the configuration of the process that simulates the workers. It is the first line of that
// process's input.
type scaleSpec struct {
	Addr, ManagerID string
	RootCert, Key   []byte
	IDs             []string
}

// scaleCommand is a command for the process that simulates the workers. Every input line after the first is
// one command, and the process replies to each with its counters.
type scaleCommand struct {
	Start   int           // number of workers that should run from now on
	Fail    string        // ID of a task that should fail
	Kill    []string      // IDs of workers to stop permanently
	Quiet   time.Duration // reply only after no frame was received for this long
	Profile string        // name of the scenario that is starting, used to name its CPU profile
	Records string        // address to which one connection per worker is opened; see readRecords
}

// scaleCounts holds counters summed over all simulated workers since the process started.
type scaleCounts struct {
	Bytes    int64 // bytes received
	Updates  int64 // state updates received, each of which ends with a commit
	Sessions int64 // sessions started
	Open     int64
	// Quiet is the time when the last frame was received.
	Quiet time.Time
}

type scaleWorkers struct {
	spec     scaleSpec
	counts   struct{ bytes, updates, sessions, open, last atomic.Int64 }
	mu       sync.Mutex
	workers  map[string]*scaleWorker
	tasks    map[string]*scaleWorker // the worker that runs each task, by task ID
	stopping context.Context
	frames   scaleFrames
	first    *scaleHas // shared state that the first worker has received
}

// scaleWorker is a simulated worker that speaks the node session protocol and reports every task as having
// reached its desired state. It parses only the frames about its own node, because thousands of simulated
// workers share a machine with the leader that is being measured.
type scaleWorker struct {
	all    *scaleWorkers
	id     string
	number int
	cancel context.CancelFunc
	out    chan any
	has    *scaleHas
	reads  bool // whether this worker tracks the shared state it receives; other workers assume that they have the same state
}

// maxScaleReaders is the maximum number of simulated workers for which each worker tracks the state it has
// received. With more workers that would need too much memory, so all workers use the first worker's state.
// That is correct as long as no large service publishes a port.
const maxScaleReaders = 2000

func runScaleWorkers(in io.Reader, out io.Writer) error {
	dec, enc := json.NewDecoder(in), json.NewEncoder(out)
	w := &scaleWorkers{workers: map[string]*scaleWorker{}, tasks: map[string]*scaleWorker{}}
	if err := dec.Decode(&w.spec); err != nil {
		return err
	}
	root, err := ca.ParseRoot(w.spec.RootCert, w.spec.Key)
	if err != nil {
		return err
	}
	var cancel context.CancelFunc
	w.stopping, cancel = context.WithCancel(context.Background())
	defer cancel()
	stop := func() {}
	defer func() { stop() }()
	for {
		var c scaleCommand
		if err := dec.Decode(&c); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if c.Profile != "" {
			stop()
			stop = profile("workers", c.Profile)
		}
		for len(w.workers) < c.Start {
			if err := w.start(root, len(w.workers)); err != nil {
				return err
			}
		}
		if c.Records != "" {
			if err := readRecords(c.Records, c.Start); err != nil {
				return err
			}
		}
		if c.Fail != "" {
			w.mu.Lock()
			owner := w.tasks[c.Fail]
			w.mu.Unlock()
			owner.report(c.Fail, swarm.TaskStateFailed)
		}
		for _, id := range c.Kill {
			w.workers[id].cancel()
		}
		for time.Since(time.Unix(0, w.counts.last.Load())) < c.Quiet {
			time.Sleep(10 * time.Millisecond)
		}
		n := &w.counts
		if err := enc.Encode(scaleCounts{n.bytes.Load(), n.updates.Load(), n.sessions.Load(), n.open.Load(), time.Unix(0, n.last.Load())}); err != nil {
			return err
		}
	}
}

// profile records a CPU profile of this process until stop is called, if SHOAL_SCALE_PROFILE names a directory.
func profile(who, scenario string) (stop func()) {
	dir := os.Getenv("SHOAL_SCALE_PROFILE")
	if dir == "" {
		return func() {}
	}
	f, err := os.Create(filepath.Join(dir, who+"-"+scenario+".prof"))
	if err == nil {
		err = pprof.StartCPUProfile(f)
	}
	if err != nil {
		panic(err)
	}
	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
	}
}

// heapProfile writes a heap profile of this process, if SHOAL_SCALE_PROFILE names a directory.
func heapProfile(who, scenario string) {
	dir := os.Getenv("SHOAL_SCALE_PROFILE")
	if dir == "" {
		return
	}
	f, err := os.Create(filepath.Join(dir, who+"-"+scenario+".heap"))
	if err == nil {
		err = errors.Join(pprof.WriteHeapProfile(f), f.Close())
	}
	if err != nil {
		panic(err)
	}
}

func (w *scaleWorkers) start(root *ca.Root, number int) error {
	id := w.spec.IDs[number]
	csr, key, err := ca.NewRequest()
	if err != nil {
		return err
	}
	cert, err := root.Sign(csr, ca.Identity{NodeID: id, Role: ca.RoleWorker, ClusterID: "c1"}, ca.DefaultNodeValidity, time.Now())
	if err != nil {
		return err
	}
	creds, err := ca.NewCredentials(ca.Bundle{CAPEM: root.CertPEM(), CertPEM: cert, KeyPEM: secret.NewBytes(key)})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(w.stopping)
	n := &scaleWorker{all: w, id: id, number: number, cancel: cancel, out: make(chan any, 4096), reads: number == 0 || len(w.spec.IDs) <= maxScaleReaders}
	n.has = w.first
	if n.reads {
		n.has = &scaleHas{}
	}
	if number == 0 {
		w.first = n.has
	}
	w.workers[id] = n
	config := creds.ClientConfig(cluster.ProtocolUpgrade, ca.Peer{NodeID: w.spec.ManagerID, Role: ca.RoleManager})
	go func() {
		for wait := 50 * time.Millisecond; ctx.Err() == nil; wait = min(2*wait, 2*time.Second) {
			if n.session(ctx, config) {
				wait = 50 * time.Millisecond
			}
			time.Sleep(time.Duration(rand.Int64N(int64(wait))))
		}
	}()
	return nil
}

// scaleConn is a connection that counts the bytes that a simulated worker receives.
type scaleConn struct {
	net.Conn
	n *atomic.Int64
}

func (c scaleConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.n.Add(int64(n))
	return n, err
}

// session runs one session with the leader until the session ends. It reports whether the session was established.
func (n *scaleWorker) session(ctx context.Context, config *tls.Config) (began bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The cluster port limits the connections per source IP address, so each worker uses its own loopback address.
	own := net.IPv4(127, byte(1+n.number/62500), byte(n.number/250%250), byte(1+n.number%250))
	raw, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: own}}).DialContext(ctx, "tcp", n.all.spec.Addr)
	if err != nil {
		return false
	}
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	defer raw.Close()
	conn := tls.Client(scaleConn{raw, &n.all.counts.bytes}, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return false
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+n.all.spec.Addr+session.PathSession, http.NoBody)
	if err != nil {
		return false
	}
	req.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"shoal-session"}, "Shoal-Machine": {"{}"}}
	lines := bufio.NewReaderSize(conn, 16<<10)
	if req.Write(conn) != nil {
		return false
	}
	resp, err := http.ReadResponse(lines, req)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		return false
	}
	n.all.counts.sessions.Add(1)
	n.all.counts.open.Add(1)
	defer n.all.counts.open.Add(-1)
	go n.write(ctx, conn, own, n.has.digest())
	n.read(lines)
	return true
}

// beats is the heartbeat timing that the leader requests, and the frame that confirms it. An Interval of 0 means a
// tenth of the period.
type beats struct{ Period, Interval time.Duration }

const usualBeat = 500 * time.Millisecond

// answers is a batch of replies to the leader. Like a real node, the simulated worker sends them together.
type answers []any

func (n *scaleWorker) write(ctx context.Context, w io.Writer, own net.IP, has *scaleSum) {
	buffer := bufio.NewWriter(w)
	enc := json.NewEncoder(buffer)
	hello := session.Hello{Addr: own.String() + ":2377", DataPath: own.String(), Features: api.Features()}
	hello.Description = swarm.NodeDescription{
		Hostname: fmt.Sprintf("host-%05d", n.number), Platform: swarm.Platform{Architecture: "x86_64", OS: "linux"},
		Resources: swarm.Resources{NanoCPUs: 64e9, MemoryBytes: 256 << 30}, Engine: swarm.EngineDescription{EngineVersion: "28.2.2"},
	}
	held := api.HeldPorts{Ports: map[string][]uint16{"tcp": {22, 2377, 7946}, "udp": {68, 4789, 7946}}, Passing: api.PortRange{First: 32768, Last: 60999}}
	beat := time.NewTicker(usualBeat)
	defer beat.Stop()
	err := errors.Join(enc.Encode(map[string]any{"Hello": hello, "Has": has}), enc.Encode(map[string]any{"HeldPorts": held}))
	for err == nil {
		if err = buffer.Flush(); err != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-beat.C:
			err = enc.Encode(map[string]any{"Beat": true})
		case f := <-n.out:
			if every, ok := f.(beats); ok {
				beat.Reset(max(every.Interval, every.Period/10))
			}
			if several, ok := f.(answers); ok {
				for _, a := range several {
					err = errors.Join(err, enc.Encode(a))
				}
				continue
			}
			err = enc.Encode(f)
		}
	}
}

func (n *scaleWorker) report(task string, state swarm.TaskState) {
	r := api.TaskReport{TaskID: task, Status: swarm.TaskStatus{Timestamp: time.Now(), State: state, Message: string(state)}}
	r.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: task + task + task[:14], PID: 1}
	n.out <- map[string]any{"Report": r}
}

// scaleImage is the image that every simulated worker reports for any image name.
var scaleImage = api.NodeImage{ID: "sha256:" + strings.Repeat("0123456789abcdef", 4), Created: time.Unix(1e9, 0), Tagged: time.Unix(1e9, 0), Platform: "linux/amd64", Ports: []uint16{80}}

// scaleFrame holds the fields of a frame from the leader that a simulated worker acts on.
type scaleFrame struct {
	Task *struct {
		Task struct {
			ID           string
			DesiredState swarm.TaskState
			Status       swarm.TaskStatus
		}
	}
	Commit *struct {
		Number uint64
		Quiet  bool
	}
	Call      *struct{ ID, Method string }
	Welcome   *struct{ Heartbeat, Interval time.Duration }
	Heartbeat time.Duration
	Interval  time.Duration
}

var beatFrame = []byte(`{"Beat"`)

// line returns the next frame from the leader. It may return an empty result for a long frame, because
// simulated workers do not act on long frames.
func (n *scaleWorker) line(from *bufio.Reader) (line []byte, err error) {
	if n.reads {
		if line, err = from.ReadBytes('\n'); err != nil || bytes.HasPrefix(line, beatFrame) {
			return line, err
		}
		changes, err := n.all.frames.changes(line)
		n.has.apply(changes)
		return line, err
	}
	line, err = from.ReadSlice('\n')
	for errors.Is(err, bufio.ErrBufferFull) {
		_, err = from.ReadSlice('\n')
		line = nil
	}
	return line, err
}

func (n *scaleWorker) read(lines *bufio.Reader) {
	states := map[string]swarm.TaskState{}
	var asked answers
	for {
		if len(asked) > 0 && lines.Buffered() == 0 {
			n.out <- asked
			asked = nil
		}
		line, err := n.line(lines)
		if err != nil {
			return
		}
		if bytes.HasPrefix(line, beatFrame) {
			continue
		}
		n.all.counts.last.Store(time.Now().UnixNano())
		if !slices.ContainsFunc([]string{`{"Task"`, `{"C`, `{"W`, `{"H`}, func(s string) bool { return bytes.HasPrefix(line, []byte(s)) }) {
			continue
		}
		var f scaleFrame
		if json.Unmarshal(line, &f) != nil {
			return
		}
		switch {
		case f.Commit != nil:
			n.all.counts.updates.Add(1)
			if !f.Commit.Quiet {
				n.out <- map[string]any{"Applied": f.Commit.Number}
			}
		case f.Welcome != nil:
			n.out <- beats{f.Welcome.Heartbeat, f.Welcome.Interval}
		case f.Heartbeat > 0:
			n.out <- beats{f.Heartbeat, f.Interval}
		case f.Call != nil:
			a := map[string]any{"ID": f.Call.ID, "Value": nil} // A nil value tells the leader that no process is using a port.
			if f.Call.Method == "image" {
				a["Value"] = scaleImage
			}
			asked = append(asked, map[string]any{"Answer": a})
		case f.Task != nil:
			t := &f.Task.Task
			n.all.mu.Lock()
			n.all.tasks[t.ID] = n
			n.all.mu.Unlock()
			want := t.DesiredState
			if want == swarm.TaskStateRemove {
				want = swarm.TaskStateShutdown
			}
			if had, ok := states[t.ID]; !ok || api.Before(had, want) {
				states[t.ID] = want
				if !api.Terminal(t.Status.State) && api.Before(t.Status.State, want) {
					n.report(t.ID, want)
				}
			}
		}
	}
}
