package buildcontext

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// chunkSize is how many bytes of file content or of the file list are sent in one frame.
const chunkSize = 256 << 10

// Upload sends a build context to a node. Call List first, and then Contents with the files that the node requests.
type Upload struct {
	context *Context
	out     *bufio.Writer // The output is buffered because the compressor makes many small writes.
	zip     *gzip.Writer
}

// NewUpload returns an Upload that writes to w.
func (c *Context) NewUpload(w io.Writer) *Upload {
	u := &Upload{context: c, out: bufio.NewWriterSize(w, 64<<10)}
	u.zip, _ = gzip.NewWriterLevel(u.out, gzip.BestSpeed) // This cannot fail because the compression level is valid.
	return u
}

// List sends the list of files.
func (u *Upload) List() error {
	var batch []json.RawMessage
	size := 0
	for i, f := range u.context.Files {
		raw, err := json.Marshal(f)
		if err != nil {
			return err
		}
		if batch, size = append(batch, raw), size+len(raw); size < chunkSize && i < len(u.context.Files)-1 {
			continue
		}
		if err := api.WriteFrameJSON(u.zip, api.FrameFiles, batch); err != nil {
			return err
		}
		batch, size = nil, 0
	}
	if err := api.WriteFrame(u.zip, api.FrameEOF, nil); err != nil {
		return err
	}
	return u.flush()
}

func (u *Upload) flush() error {
	if err := u.zip.Flush(); err != nil {
		return err
	}
	return u.out.Flush()
}

// Size returns the total size in bytes of the files with the given indexes.
func (c *Context) Size(wanted []int) (bytes int64, err error) {
	for _, i := range wanted {
		if i < 0 || i >= len(c.Files) || !c.Files[i].Mode.IsRegular() {
			return 0, fmt.Errorf("the node requested file number %d, which is not in the build context", i)
		}
		bytes += c.Files[i].Size
	}
	return bytes, nil
}

// Contents sends the files with the given indexes. It reports progress by calling sent with the number of
// bytes sent so far.
func (u *Upload) Contents(wanted []int, sent func(bytes int64)) error {
	if _, err := u.context.Size(wanted); err != nil {
		return err
	}
	w, buffer := &frameWriter{to: u.zip, sent: sent}, make([]byte, chunkSize)
	for _, i := range wanted {
		if err := u.context.copy(w, u.context.Files[i], buffer); err != nil {
			return err
		}
	}
	return u.flush()
}

// frameWriter is an io.Writer that sends the data of each Write call as one frame.
type frameWriter struct {
	to    io.Writer
	bytes int64
	sent  func(int64)
}

func (f *frameWriter) Write(p []byte) (int, error) {
	if err := api.WriteFrame(f.to, api.FrameStdin, p); err != nil {
		return 0, err
	}
	f.bytes += int64(len(p))
	f.sent(f.bytes)
	return len(p), nil
}
