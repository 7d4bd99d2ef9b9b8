package buildcontext

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"

	"shoal/internal/api"
)

// chunkSize is how much of the files or their list goes into one frame.
const chunkSize = 256 << 10

// Upload sends a context to a node: first List, then the Contents that the node wants.
type Upload struct {
	context *Context
	out     *bufio.Writer // the compressor writes small pieces
	zip     *gzip.Writer
}

// NewUpload returns an Upload that writes to w.
func (c *Context) NewUpload(w io.Writer) *Upload {
	u := &Upload{context: c, out: bufio.NewWriterSize(w, 64<<10)}
	u.zip, _ = gzip.NewWriterLevel(u.out, gzip.BestSpeed) // the level is valid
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

// Size returns the bytes of the files with these indexes.
func (c *Context) Size(wanted []int) (bytes int64, err error) {
	for _, i := range wanted {
		if i < 0 || i >= len(c.Files) || !c.Files[i].Mode.IsRegular() {
			return 0, fmt.Errorf("the node asks for file %d, which the context does not have", i)
		}
		bytes += c.Files[i].Size
	}
	return bytes, nil
}

// Contents sends the files with these indexes, and tells sent how many bytes that were so far.
func (u *Upload) Contents(wanted []int, sent func(bytes int64)) error {
	if _, err := u.context.Size(wanted); err != nil {
		return err
	}
	w, buffer := &frames{to: u.zip, sent: sent}, make([]byte, chunkSize)
	for _, i := range wanted {
		if err := u.context.copy(w, u.context.Files[i], buffer); err != nil {
			return err
		}
	}
	return u.flush()
}

// frames makes a frame of each write.
type frames struct {
	to    io.Writer
	bytes int64
	sent  func(int64)
}

func (f *frames) Write(p []byte) (int, error) {
	if err := api.WriteFrame(f.to, api.FrameStdin, p); err != nil {
		return 0, err
	}
	f.bytes += int64(len(p))
	f.sent(f.bytes)
	return len(p), nil
}
