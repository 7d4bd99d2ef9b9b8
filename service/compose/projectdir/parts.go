package projectdir

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A part ends after the first file, or block of a large file, that brings it to partSize bytes before compression.
// A small edit thus rarely moves the ends of the parts, and the cluster stores only the part that changed.
const (
	partSize  = 3 << 19
	blockSize = 1 << 19
)

// maxCompressors limits the parts that are compressed at the same time, and thus the memory.
const maxCompressors = 4

// pack computes the archive's parts, and keeps as many of them in memory as the options allow.
func (p *packer) pack() (err error) {
	packed := 0
	p.archive.Summary, err = Summarize(func(w io.Writer) error {
		return p.eachPart(func(int) bool { return true }, func(j *partJob) error {
			packed += len(j.data)
			if p.options.Budget == nil || packed <= *p.options.Budget {
				p.archive.Parts = append(p.archive.Parts, j.data)
			}
			p.archive.Blobs = append(p.archive.Blobs, api.BlobOf(j.data))
			_, err := w.Write(j.plain)
			return err
		})
	})
	return err
}

// EachPart calls use for the given parts of the archive. It reads the files again for parts that are not in memory, and
// fails if those parts have changed.
func (a *Archive) EachPart(blobs []api.Blob, use func(blob api.Blob, data []byte) error) error {
	isWanted := map[api.Blob]bool{}
	for _, b := range blobs {
		isWanted[b] = true
	}
	toRead := map[int]bool{}
	for i, b := range a.Blobs {
		switch {
		case !isWanted[b]:
		case i >= len(a.Parts):
			toRead[i] = true
		default:
			if err := use(b, a.Parts[i]); err != nil {
				return err
			}
		}
		delete(isWanted, b)
	}
	if len(toRead) == 0 {
		return nil
	}
	return a.packer.eachPart(func(i int) bool { return toRead[i] }, func(j *partJob) error {
		if api.BlobOf(j.data) != a.Blobs[j.number] {
			return fmt.Errorf("%s changed while it was sent: try again", a.packer.root)
		}
		return use(a.Blobs[j.number], j.data)
	})
}

// partJob is a part on its way through compression.
type partJob struct {
	number      int
	plain, data []byte // the part before and after compression
}

// eachPart reads all files, compresses the wanted parts, and calls use for them in order.
func (p *packer) eachPart(wanted func(number int) bool, use func(*partJob) error) error {
	var batch []*partJob
	flush := func() error {
		var compressing sync.WaitGroup
		for _, j := range batch {
			compressing.Go(func() { j.data = compress(j.plain) })
		}
		compressing.Wait()
		for _, j := range batch {
			if err := use(j); err != nil {
				return err
			}
		}
		batch = nil
		return nil
	}
	next := 0
	err := p.writeTar(func(plain []byte) error {
		if wanted(next) {
			batch = append(batch, &partJob{number: next, plain: bytes.Clone(plain)})
		}
		next++
		if len(batch) < min(runtime.GOMAXPROCS(0), maxCompressors) {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

func compress(plain []byte) []byte {
	var part bytes.Buffer
	z := gzip.NewWriter(&part)
	_, _ = z.Write(plain) // Writing to a buffer cannot fail.
	_ = z.Close()
	return bytes.Clone(part.Bytes()) // The buffer may be twice as large.
}

// writeTar passes the tar archive to a function, one uncompressed part at a time. The data is valid only during the call.
func (p *packer) writeTar(endPart func(plain []byte) error) error {
	var plain bytes.Buffer
	endPartIfFull := func() error {
		if plain.Len() < partSize {
			return nil
		}
		defer plain.Reset()
		return endPart(plain.Bytes())
	}
	w := tar.NewWriter(&plain)
	for _, e := range p.entries {
		if err := w.WriteHeader(e.header); err != nil {
			return fmt.Errorf("%s: %w", e.path, err)
		}
		if err := copyFile(w, e, endPartIfFull); err != nil {
			return err
		}
		if err := endPartIfFull(); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	return endPart(plain.Bytes())
}

func copyFile(w io.Writer, e entry, afterBlock func() error) error {
	if e.header.Size == 0 {
		return nil
	}
	f, err := os.Open(e.path)
	if err != nil {
		return err
	}
	defer f.Close()
	for left := e.header.Size; left > 0; left -= blockSize {
		_, err := io.CopyN(w, f, min(left, blockSize))
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s changed while it was read: try again", e.path)
		}
		if err != nil {
			return err
		}
		if err := afterBlock(); err != nil {
			return err
		}
	}
	return nil
}
