package images

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// stuck is a response body that stalls after its first part.
type stuck struct {
	io.Reader
	ctx context.Context
}

func (s stuck) Read(p []byte) (int, error) {
	if n, _ := s.Reader.Read(p); n > 0 {
		return n, nil
	}
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

func (stuck) Close() error { return nil }

// response records what a Source sends.
type response struct{ bytes.Buffer }

func (*response) Header() http.Header              { return http.Header{} }
func (*response) WriteHeader(int)                  {}
func (*response) SetWriteDeadline(time.Time) error { return nil }

// TestStalledNode checks that a download gives up on a node that stops sending, and continues from another node.
func TestStalledNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent response
		here, there := newFakeEngine(), newFakeEngine(next)
		source := newSource(t, there, nil)
		send := func(req Request) []byte {
			sent.Reset()
			blobs, _ := there.Blobs(t.Context(), req.ID, req.Want)
			if err := source.send(&sent, (&http.Request{}).WithContext(t.Context()), req, blobs); err != nil {
				t.Fatal(err)
			}
			return bytes.Clone(sent.Bytes())
		}
		var mu sync.Mutex
		var notes []string
		var opened []string
		f := New(Config{
			Engine: here, Log: zap.NewNop(),
			Find: func(context.Context, Wanted) (out []api.ImageSource, err error) {
				out = append(out, api.ImageSource{NodeID: "stuck", Name: "stuck", IDs: []string{next.id()}})
				if len(opened) > 0 { // offer the good node only later, or it might be tried first
					out = append(out, api.ImageSource{NodeID: "good", Name: "good", IDs: []string{next.id()}})
				}
				return out, nil
			},
			Describe: func(ctx context.Context, _ api.ImageSource, _ Request) (api.ImageInfo, error) {
				return there.ImageInfo(ctx, next.id())
			},
			Open: func(ctx context.Context, s api.ImageSource, in Request) (io.ReadCloser, error) {
				opened = append(opened, s.Name)
				all := send(in)
				if s.Name == "stuck" {
					return stuck{bytes.NewReader(all[:len(all)/2]), ctx}, nil
				}
				return io.NopCloser(bytes.NewReader(all)), nil
			},
		})
		start := time.Now()
		err := f.Fetch(t.Context(), want(next), func(text string) {
			mu.Lock()
			defer mu.Unlock()
			notes = append(notes, text)
		})
		if took := time.Since(start); err != nil || took < stalledAfter || took > stalledAfter+5*time.Second {
			t.Errorf("%v after %s", err, took)
		}
		if text := strings.Join(notes, "\n"); !strings.Contains(text, "gives up on stuck: it sent nothing for 60 s") || strings.Join(opened, " ") != "stuck good" {
			t.Errorf("%v: %s", opened, text)
		}
	})
}
