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

	"shoal/internal/api"
)

const (
	// resumeFor is how long a download waits for a node to continue from. A daemon that
	// restarts needs a few seconds.
	resumeFor = 30 * time.Second
	// retryMin and retryMax bound the delay before the nodes are asked again.
	retryMin, retryMax = 200 * time.Millisecond, 2 * time.Second
	// noteEvery is how often the progress is reported. Each report is a write to raft.
	noteEvery = 2 * time.Second
)

// errStalled is the reason for the end of a connection on which nothing moves.
var errStalled = fmt.Errorf("it sent nothing for %.0f s", stalledAfter.Seconds())

// download reads blobs of an image as one stream. If a node does not send all of it,
// another one, or the same, continues where it ended.
type download struct {
	ctx   context.Context
	f     *Fetcher
	want  Wanted
	id    string
	parts []string // digests of the blobs; none for all of the image until a node has answered
	note  func(string)

	blobs    []blob // known once a node has answered
	at, size int64
	from     api.ImageSource // the last node that sent something
	used     map[string]bool // all that did
	body     *unpacking      // nil while no node sends
	fruitful bool            // the current node has sent something
	stalled  string          // the last node that stopped sending
	moved    time.Time       // when the last bytes arrived
	noted    time.Time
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
			d.at, d.moved, d.fruitful = d.at+int64(n), time.Now(), true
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
			if !d.fruitful {
				if err := d.pause(retryMax); err != nil {
					return 0, err
				}
			}
		}
	}
}

// giveUp continues without the node that has stopped sending. One that sent nothing at all is not
// asked again.
func (d *download) giveUp() {
	d.stalled = d.from.Name + ": " + errStalled.Error()
	d.moved, d.noted = time.Now(), time.Now() // others get their time to answer
	d.note("gives up on " + d.stalled)
	d.f.log.Warn("a node does not go on sending an image", zap.String("image", d.want.Name), zap.String("node", d.from.Name))
	if !d.fruitful {
		d.f.blame(d.id, map[string]bool{d.from.NodeID: true})
	}
}

func (d *download) close() {
	if d.body != nil {
		_ = d.body.Close()
		d.body = nil
	}
}

// progress reports how much has arrived, now and then.
func (d *download) progress() {
	if time.Since(d.noted) < noteEvery || d.size == 0 {
		return
	}
	d.noted = time.Now()
	d.note(fmt.Sprintf("%d%% of %s from %s", d.at*100/d.size, units.HumanSize(float64(d.size)), d.from.Name))
}

// connect finds a node that sends the rest.
func (d *download) connect() error {
	for wait := retryMin; ; wait = min(2*wait, retryMax) {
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
			d.note("waits for a node that has it: " + why)
		}
		if err := d.pause(wait); err != nil {
			return err
		}
	}
}

func (d *download) pause(wait time.Duration) error {
	select {
	case <-time.After(wait):
		return nil
	case <-d.ctx.Done():
		return d.ctx.Err()
	}
}

// order returns the nodes that have the image in the order in which to try them: those of
// this node's zone first; then at random, so that they share the work, and the one that has just
// failed last.
func (d *download) order(sources []api.ImageSource) []api.ImageSource {
	out := slices.DeleteFunc(slices.Clone(sources), func(s api.ImageSource) bool {
		return !slices.Contains(s.IDs, d.id) || d.f.isBad(d.id, s.NodeID)
	})
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	rank := func(s api.ImageSource) (n int) {
		if s.Far {
			n += 2
		}
		if s.NodeID == d.from.NodeID {
			n++
		}
		return n
	}
	slices.SortStableFunc(out, func(a, b api.ImageSource) int {
		return rank(a) - rank(b)
	})
	return out
}

// open requests the rest of the stream from one node.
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
	d.body, d.from, d.fruitful, d.used[s.NodeID] = r, s, false, true
	return nil
}

// check compares what a node sends with what was requested.
func (d *download) check(blobs []blob) error {
	if d.blobs != nil {
		if !slices.Equal(d.blobs, blobs) {
			return errors.New("it has other parts of the image")
		}
		return nil
	}
	var digests []string
	for _, b := range blobs {
		if !isDigest(b.Digest) || b.Size < 0 {
			return fmt.Errorf("%q with %d bytes is no part of an image", b.Digest, b.Size)
		}
		digests = append(digests, b.Digest)
	}
	if len(d.parts) > 0 && !slices.Equal(d.parts, digests) {
		return errors.New("it sends other parts than requested")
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

// noSource means that no node gives the image.
type noSource struct{ why string }

func (e *noSource) Error() string { return e.why }

// reason returns an error's last line, without the URL of the request.
func reason(err error) string {
	text := strings.TrimSpace(err.Error())
	return text[strings.LastIndexByte(text, '\n')+1:]
}
