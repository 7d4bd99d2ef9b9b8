package bulk

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

// recorder remembers the size of each write.
type recorder struct {
	data  []byte
	sizes []int
}

func (r *recorder) Write(p []byte) (int, error) {
	r.data = append(r.data, p...)
	r.sizes = append(r.sizes, len(p))
	return len(p), nil
}

func pattern(size int) []byte { return bytes.Repeat([]byte("0123456"), size/7+1)[:size] }

func TestCopyGrowsItsBuffer(t *testing.T) {
	want := []int{firstBuffer, 2 * firstBuffer, 4 * firstBuffer, BlockSize, BlockSize, 1}
	sent := pattern(7*firstBuffer + 2*BlockSize + 1)
	var got recorder
	if err := Copy(&got, bytes.NewReader(sent)); err != nil || !bytes.Equal(got.data, sent) || !slices.Equal(got.sizes, want) {
		t.Errorf("wrote %v, want %v: %v", got.sizes, want, err)
	}
	if err := Copy(&got, iotest.ErrReader(io.ErrUnexpectedEOF)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a failed read gives %v", err)
	}
}

func TestPipeJoinsQueuedWrites(t *testing.T) {
	r, w := Pipe(2 * BlockSize)
	sent := pattern(BlockSize + 10)
	for piece := range slices.Chunk(sent, 1000) {
		if _, err := w.Write(piece); err != nil {
			t.Fatal(err)
		}
	}
	failure := errors.New("the disk has failed")
	_ = w.CloseWithError(failure)
	var got recorder
	_, err := r.WriteTo(&got)
	if !errors.Is(err, failure) || !bytes.Equal(got.data, sent) || !slices.Equal(got.sizes, []int{BlockSize, 10}) {
		t.Errorf("wrote %v: %v", got.sizes, err)
	}
}

func TestPipeKeepsTheOrder(t *testing.T) {
	r, w := Pipe(1000)
	sent := pattern(3 * BlockSize)
	go func() { _ = w.CloseWithError(Copy(w, bytes.NewReader(sent))) }()
	if err := iotest.TestReader(r, sent); err != nil {
		t.Error(err)
	}
}

func TestPipeIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := Pipe(100)
		queued := make(chan error, 1000)
		go func() {
			for err := error(nil); err == nil; {
				_, err = w.Write(make([]byte, 10))
				queued <- err
			}
		}()
		synctest.Wait()
		if len(queued) != 10 {
			t.Fatalf("%d writes of 10 bytes fit into 100 bytes", len(queued))
		}
		for range 10 {
			if err := <-queued; err != nil {
				t.Errorf("a write that fits got %v", err)
			}
		}
		_ = r.Close()
		if err := <-queued; !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the waiting write got %v", err)
		}
		if _, err := r.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("a read after Close got %v", err)
		}
	})
}
