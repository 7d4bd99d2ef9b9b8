package logstore

import (
	"bufio"
	"context"
	"errors"
	"hash/fnv"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/gzip"
)

// maxJSONLine has room for the engine's largest message, 16 KiB, if every byte is escaped.
const maxJSONLine = 128 << 10

var errRotating = errors.New("the engine is rotating the log")

// logFile is an open file of the json-file driver. The hash of its first line, which has a timestamp, identifies it:
// the engine renames and compresses files, and file systems reuse inode numbers.
type logFile struct {
	*os.File
	id uint64
}

// from returns the uncompressed content from an offset on.
func (f logFile) from(offset int64) (io.Reader, error) {
	if !strings.HasSuffix(f.Name(), ".gz") {
		return io.NewSectionReader(f, offset, math.MaxInt64-offset), nil
	}
	r, err := gzip.NewReader(io.NewSectionReader(f, 0, math.MaxInt64))
	if err == nil {
		_, err = io.CopyN(io.Discard, r, offset)
	}
	return r, err
}

// identify returns the ID 0 for a file that has no complete line yet.
func identify(file *os.File) logFile {
	f := logFile{File: file}
	r, err := f.from(0)
	if err != nil {
		return f
	}
	if line, err := bufio.NewReader(io.LimitReader(r, maxJSONLine)).ReadBytes('\n'); err == nil || len(line) == maxJSONLine {
		h := fnv.New64a()
		_, _ = h.Write(line)
		f.id = h.Sum64()
	}
	return f
}

// openLogFiles opens a container's log files back to the file with the ID oldest, and returns them oldest first.
// It opens them in the direction in which a rotation renames them, so it may see a file twice, but misses none.
func openLogFiles(c Container, oldest uint64) (files []logFile, err error) {
	for i, missing := 0, 0; i < c.MaxFiles && missing < 2; i++ {
		name := c.LogPath
		if i > 0 {
			name += "." + strconv.Itoa(i)
		}
		file, err := os.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			file, err = os.Open(name + ".gz")
		}
		if errors.Is(err, fs.ErrNotExist) {
			missing++ // One name is unused during a rotation.
			continue
		}
		if err != nil {
			return files, err
		}
		missing = 0
		f := identify(file)
		if f.id == 0 {
			_ = f.Close()
			continue
		}
		isRepeated := slices.ContainsFunc(files, func(other logFile) bool { return other.id == f.id })
		files = slices.Insert(files, 0, f)
		if isRepeated {
			return files, errRotating
		}
		if f.id == oldest {
			break
		}
	}
	return files, nil
}

// copyFiles copies the new lines of a container's log files. If ctx ends, it stops after the next block.
// The file held may be nil. It is read if the engine has deleted it.
func (w *writer) copyFiles(ctx context.Context, held *os.File) error {
	start := w.draft.Cursor
	opened, err := openLogFiles(w.container, start.File)
	defer func() {
		for _, f := range opened {
			_ = f.Close()
		}
	}()
	if err != nil {
		return err
	}
	files := opened
	if len(files) == 0 && held != nil {
		files = []logFile{identify(held)}
	}
	if len(files) == 0 || files[0].id == 0 {
		return nil
	}
	if files[0].id != start.File {
		start.Offset = 0
		w.draft.Gap = start.File != 0 || len(files) > 1 && len(files) == w.container.MaxFiles
		w.skipping = start.Time != 0
	}
	for _, f := range files {
		if err := w.copyFile(ctx, f, start.Offset); err != nil {
			return err
		}
		start.Offset = 0
	}
	return w.flush()
}

func (w *writer) copyFile(ctx context.Context, f logFile, offset int64) error {
	content, err := f.from(offset)
	if err != nil {
		return err
	}
	lines := bufio.NewReaderSize(content, maxJSONLine)
	var parser lineParser
	for {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return nil // An incomplete line is read again later.
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		offset += int64(len(line))
		w.draft.Cursor.File, w.draft.Cursor.Offset = f.id, offset
		r, ok := parser.parse(line)
		if !ok {
			w.draft.Gap = true
			continue
		}
		w.add(r, parser.details)
		if w.draft.isFull() {
			if err := errors.Join(w.flush(), ctx.Err()); err != nil {
				return err
			}
		}
	}
}
