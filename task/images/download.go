package images

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/go-units"
	"github.com/klauspost/compress/zstd"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// resumeFor is how long an interrupted image download waits for a node from which it can resume. A daemon
	// needs a few seconds to restart.
	resumeFor = 30 * time.Second
	// retryMin and retryMax are the shortest and longest delay before an image is requested from the other
	// nodes again.
	retryMin, retryMax = 200 * time.Millisecond, 2 * time.Second
	// noteEvery is the interval between progress reports of an image download. Each report causes a write to
	// the raft log.
	noteEvery = 2 * time.Second
)

// errStalled is the error for an image download from a node that has stopped sending data.
var errStalled = fmt.Errorf("it sent nothing for %.0f s", stalledAfter.Seconds())

// download reads the blobs of an image from other nodes as one stream. If the transfer from a node is
// interrupted, the download resumes at the same position, from the same node or from another node.
type download struct {
	ctx   context.Context
	f     *Fetcher
	want  Wanted
	id    string
	parts []string // digests of the blobs; when the whole image is requested, empty until a node has responded
	note  func(string)

	converted bool // see Request.Converted

	blobs        []blob // set once a node has responded
	at, size     int64
	from         api.ImageSource // the node that most recently sent data
	used         map[string]bool // IDs of all nodes that have sent data
	body         *unpacking      // nil while there is no open connection to a node
	receivedData bool            // the current node has sent some data
	stalled      string          // error text that names the last node that stopped sending
	moved        time.Time       // when the last bytes arrived
	noted        time.Time
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (int, error) {
	for {
		if d.body == nil {
			if err := d.connect(); err != nil {
				return 0, err
			}
		}
		n, err := d.body.Read(p)
		if n > 0 {
			d.at, d.moved, d.receivedData = d.at+int64(n), time.Now(), true
			d.progress()
		}
		switch {
		case n > 0:
			return n, nil
		case err != nil && d.at >= d.size:
			return 0, io.EOF
		case err != nil:
			if d.body.stalled() {
				d.giveUp()
			}
			d.close()
			if !d.receivedData {
				if !notify.Sleep(d.ctx, retryMax) {
					return 0, d.ctx.Err()
				}
			}
		}
	}
}

// giveUp abandons the node that has stopped sending image data, so that the download can continue from
// another node. A node that sent no data at all is not asked again.
func (d *download) giveUp() {
	d.stalled = d.from.Name + ": " + errStalled.Error()
	d.moved, d.noted = time.Now(), time.Now() // restart the timeout, so that other nodes get the full time to respond
	d.note("gives up on " + d.stalled)
	d.f.log.Warn("a node stopped sending an image", zap.String("image", d.want.Name), zap.String("node", d.from.Name))
	if !d.receivedData {
		d.f.markBadSources(d.id, map[string]bool{d.from.NodeID: true})
	}
}

func (d *download) close() {
	if d.body != nil {
		_ = d.body.Close()
		d.body = nil
	}
}

// progress reports how much of the image has been downloaded, at most once per noteEvery.
func (d *download) progress() {
	if time.Since(d.noted) < noteEvery || d.size == 0 {
		return
	}
	d.noted = time.Now()
	d.note(fmt.Sprintf("%d%% of %s from %s", d.at*100/d.size, units.HumanSize(float64(d.size)), d.from.Name))
}

// connect finds a node that has the image and requests the rest of the stream from that node.
func (d *download) connect() error {
	backoff := reconcile.Backoff{Min: retryMin, Max: retryMax}
	for range backoff.Attempts(d.ctx) {
		sources, err := d.f.sources(d.ctx, d.want)
		var failed []string
		busy, busyNear := false, false
		for _, s := range d.order(sources) {
			if s.Far && busyNear {
				break
			}
			if s.After != "" {
				busy, failed = true, append(failed, s.After+": it is getting the image into this zone")
				break
			}
			err := d.open(s)
			if err == nil {
				return nil
			}
			if d.ctx.Err() != nil {
				return d.ctx.Err()
			}
			busy = busy || errdefs.IsResourceExhausted(err)
			busyNear = busyNear || busy && !s.Far
			failed = append(failed, s.Name+": "+reason(err))
		}
		why := "no node that can be reached has it"
		if len(failed) > 0 {
			why = strings.Join(failed, "; ")
		} else if err != nil {
			why = reason(err)
		} else if d.stalled != "" {
			why = d.stalled
		}
		if !busy && (d.from.NodeID == "" || time.Since(d.moved) > resumeFor) {
			return &noSource{why}
		}
		if time.Since(d.noted) >= noteEvery {
			d.noted = time.Now()
			d.note("waiting for a node that has the image: " + why)
		}
	}
	return d.ctx.Err()
}

// order returns the nodes to ask for the image, without those that have sent damaged data.
func (d *download) order(sources []api.ImageSource) []api.ImageSource {
	return slices.DeleteFunc(holders(sources, d.id, d.from.NodeID), func(s api.ImageSource) bool { return d.f.isBad(d.id, s.NodeID) })
}

// holders returns the nodes that have an image, in the order in which to try them. Nodes in this node's zone
// come first. Within each group the order is random, to spread the load, and the node that has just failed
// comes last.
func holders(sources []api.ImageSource, id, failedNodeID string) []api.ImageSource {
	out := slices.DeleteFunc(slices.Clone(sources), func(s api.ImageSource) bool { return !slices.Contains(s.IDs, id) })
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	rank := func(s api.ImageSource) (n int) {
		if s.Far {
			n += 2
		}
		if s.NodeID == failedNodeID {
			n++
		}
		return n
	}
	slices.SortStableFunc(out, func(a, b api.ImageSource) int {
		return rank(a) - rank(b)
	})
	return out
}

// open requests the rest of the image data from one node.
func (d *download) open(s api.ImageSource) error {
	packed, err := d.watch(s)
	if err != nil {
		return err
	}
	unpacked, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(64<<20))
	if err != nil {
		return errors.Join(err, packed.Close())
	}
	r := &unpacking{Reader: bufio.NewReaderSize(unpacked, 64<<10), packed: packed, unpacked: unpacked}
	var c contents
	line, err := r.line()
	if err == nil {
		err = json.Unmarshal(line, &c)
	}
	if err == nil {
		err = d.check(c.Blobs)
	}
	if r.stalled() {
		err = errStalled
	} else if err != nil {
		err = fmt.Errorf("unreadable answer: %w", err)
	}
	if err != nil {
		_ = r.Close()
		return err
	}
	d.body, d.from, d.receivedData, d.used[s.NodeID] = r, s, false, true
	return nil
}

// check verifies that the list of blobs that a node is about to send matches the requested blobs.
func (d *download) check(blobs []blob) error {
	if d.blobs != nil {
		if !slices.Equal(d.blobs, blobs) {
			return errors.New("the node has different layers of the image")
		}
		return nil
	}
	var digests []string
	for _, b := range blobs {
		if !isDigest(b.Digest) || b.Size < 0 {
			return fmt.Errorf("%q with %d bytes is not a valid part of an image", b.Digest, b.Size)
		}
		digests = append(digests, b.Digest)
	}
	if len(d.parts) > 0 && !slices.Equal(d.parts, digests) {
		return errors.New("the node sent different layers than requested")
	}
	d.blobs, d.parts, d.size = blobs, digests, total(blobs)
	return nil
}

// unpacking reads a compressed response.
type unpacking struct {
	*bufio.Reader
	packed   *watched
	unpacked *zstd.Decoder
}

func (u *unpacking) stalled() bool { return errors.Is(context.Cause(u.packed.ctx), errStalled) }

func (u *unpacking) line() ([]byte, error) {
	var line []byte
	for {
		part, err := u.ReadSlice('\n')
		if line = append(line, part...); err == nil || !errors.Is(err, bufio.ErrBufferFull) || len(line) > maxConfig {
			return line, err
		}
	}
}

func (u *unpacking) Close() error {
	err := u.packed.Close()
	u.unpacked.Close()
	return err
}

// noSource is the error for an image that no other node can provide.
type noSource struct{ why string }

func (e *noSource) Error() string { return e.why }

// reason returns an error's last line, without the URL of the request.
func reason(err error) string {
	text := strings.TrimSpace(err.Error())
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// watched wraps the response body of an image download, and fails with errStalled if the node sends no data
// for too long. Only the time spent in Read counts, because the local engine may be slow to consume the
// received data.
type watched struct {
	io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

// watch requests the rest of the image data from a node, and returns a response body that detects stalls.
func (d *download) watch(s api.ImageSource) (*watched, error) {
	w := &watched{}
	w.ctx, w.cancel = context.WithCancelCause(d.ctx)
	w.timer = time.AfterFunc(stalledAfter, func() { w.cancel(errStalled) })
	body, err := d.f.open(w.ctx, s, Request{ID: d.id, Want: d.parts, Skip: d.at, Converted: d.converted})
	w.timer.Stop()
	if err != nil {
		if cause := context.Cause(w.ctx); cause != nil {
			err = cause
		}
		w.cancel(nil)
		return nil, err
	}
	w.ReadCloser = body
	return w, nil
}

func (w *watched) Read(p []byte) (int, error) {
	w.timer.Reset(stalledAfter)
	defer w.timer.Stop()
	return w.ReadCloser.Read(p)
}

func (w *watched) Close() error {
	w.timer.Stop()
	w.cancel(nil)
	return w.ReadCloser.Close()
}
